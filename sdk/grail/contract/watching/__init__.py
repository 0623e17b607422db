"""Watches a method while it runs, for code that would mean something else in a circuit."""
