"""Checks of a whole app class: its limits, its pitfalls, and that circuits and Python agree."""
