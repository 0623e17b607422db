"""Finds the number that "max" stands for on a chain."""
