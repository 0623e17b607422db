"""Watches a method while it runs, for code that would mean something else in a circuit.

A traced method gets placeholders instead of values. Code that notices the difference takes one
branch for all calls, and leaves no mark in the trace. Start at `watched_code`.
"""
