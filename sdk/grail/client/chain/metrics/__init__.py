"""Reads an app on a chain for its metrics."""
