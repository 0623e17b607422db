"""Kinds of fields and parameters that a class declares, and the reading of its annotations."""
