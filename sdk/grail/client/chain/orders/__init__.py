"""Finds the order desks of a chain, and reads their orders."""
