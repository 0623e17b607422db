"""`grail.simulate(invariants=True)`: checks the authors' invariants before each change is applied.

`checker` decides which steps a transaction consists of. `chain` and `steps` present a simulation's
states and calls as the audit's views and `Step`. `explaining` finds the line and the values for
the error.
"""
