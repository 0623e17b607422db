"""Stores a notebook's classes and functions as source, and loads them without changing any class.

Start at `files`, which has `grail.dump` and `grail.load`. Pickles name functions and classes of the
other modules.
"""
