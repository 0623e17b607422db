"""Dishonest provers and deployers, tampered documents, and searches for leaked secrets."""
