"""Turns Python's enums, records and containers into the scalars and keys of circuits.

- `enums`: a member is one number.
- `packed`: a record or an `X | None` is one value of several words, as a `Bytes32` is.
- `references`: a stored dataclass is a reference, as in a dict.
- `containers`: the fields, lists and nested maps through which a method sees all these.

Traced and plain runs share this code. `runs` has what differs between them.
"""
