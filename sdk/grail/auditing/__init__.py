"""`App.audit()`: searches an app for broken invariants, losses, locked funds and needless rules.

The audit is a fuzzer that runs an app on plain numbers. Start at `report`, which runs its stages:

- `search` makes random calls, and `violations` checks the invariants after each.
- `losses`, `thief` and `locked_funds` look for calls that take or lock other users' money.
- `evidence` records what these stages have tried, and `scope` tells it in the report.
- `mutants` removes each rule, which shows the rules that no invariant covers.

`grail.contract.audit` has the model that these run on, the invariants, and the result.
"""
