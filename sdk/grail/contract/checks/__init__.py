"""Checks of a whole class: its limits, its pitfalls, and that its circuits mean its Python."""
