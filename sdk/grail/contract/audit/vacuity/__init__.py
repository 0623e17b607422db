"""Finds vacuous invariants: those that check less than they seem to, or nothing.

- `results`: a result that is true by its type, such as `condition, "message"`.
- `names`: the names of actions and events that an invariant uses.
- `definitions`: invariants that never run.
- `deploys`: a `start` that does what an invariant forbids to actions.
- `monitor`: runs an invariant with these checks, and with those of `evaluation.operands`.
- `checker`: monitors sample calls for the audit and for `grail.verify`, and warns.
"""
