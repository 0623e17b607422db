"""Finds the exchanges of a chain, reads their prices, and sends swaps along routes."""
