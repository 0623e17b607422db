"""Reads any transaction of a chain as users see it: its parties, its events and its effect."""
