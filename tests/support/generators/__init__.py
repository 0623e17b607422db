"""Builders of test inputs: random methods and apps, transactions, keys and files."""
