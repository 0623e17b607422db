"""`grail.compare()` and `grail.study()`: play many markets on copies of a simulation.

Both take their prices and seeds from `paths`, and their processes from `workers`.
"""
