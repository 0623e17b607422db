"""Runs one method: on a circuit's wires, with merged branches, or as plain Python.

- `syntax`: rejects Python that cannot work in a circuit. `function_syntax` has its rules.
- `message_flow`: shows that a formatted text ends only in messages.
- `traced`: runs a method on a circuit's wires. `branches`: once for each execution path.
- `merging`: both sides of a branch in one circuit, if the paths would be too many.
- `tracer_checks`: finds code that would mean something else in a circuit.
- `plain`: runs a method on concrete values, for simulations and audits.
- `debug`: prints, traces and explanations.
- `functions`, `price`: `sha256`, `len` and the like, and oracle prices, in each kind of run.
- `app_cache`: the cache of traced paths.
"""
