"""Runs both sides of a branch in one circuit.

docs/reference/limits.md states the rule, under "Branches".

- `rewrite` turns a function's control flow into calls of `hooks`.
- `conditions`, `comparisons`, `lookups` and `attributes` have the operations behind those hooks.
- `flow` runs each side under a guard from `guards`, and joins the sides again.
- `states` saves and restores what a side can change, and `selection` merges two such states.
- `leaks` finds the changes that `states` cannot restore.
- `numbers`, `bools` and `copies` keep Python's meaning for merged values, quotients and lists.
- `by_value` turns lookups in tables, and bools in arithmetic, into branches.
- `optionals` tests fields that may be None.
- `plan` has the branches that fork after all.
"""
