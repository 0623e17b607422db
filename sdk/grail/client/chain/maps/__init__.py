"""Reads an app's maps from a chain, and what the chain reveals about a private caller."""
