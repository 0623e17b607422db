"""Serializes circuits, and limits the memory and the work of running them."""
