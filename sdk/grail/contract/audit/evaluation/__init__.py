"""Runs an author's invariant, so that its conditions mean what they mean in an action.

An invariant computes with Python's own `int` and `bool`, whose operators cannot be overridden. So
it runs as a copy whose bytecode calls hooks. The author's functions are never changed.
`reflection.bytecode_hooks` inserts them without the source, so also at a prompt and under pytest.

- `evaluator`: the hooks that give `~` and the SDK's functions their meaning, also in helpers.
- `kinds`, `operands`: the hooks that only warn, such as of an owner that is compared with a string.
- `asserts`: which invariants may return None.
"""
