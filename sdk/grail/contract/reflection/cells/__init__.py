"""Tells whether a notebook's variables are those that "Restart and Run All" would give.

- `reads` and `statements` parse a cell: which globals each statement reads and writes.
- `history` links each statement that ran to the statements whose results it read.
- `edits` finds the statements that have since replaced those.
- `staleness` compares the two, and lists the cells to run again.
- `recorder` feeds the history from IPython's events. The other modules do not know IPython.

Nothing here runs a cell, or any other code of the author.
"""
