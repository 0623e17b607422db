"""The types of an app's fields, parameters and results.

- `values`: `U64`, `Owner`, `Token` and the other scalars. `bytes32`: bytes and strings.
- `list_fields`, `maps`, `composites`: lists; maps and events; enums and records.
- `own_tokens`, `signed`: an app's additional tokens; signed messages.
- `abi`, `field_classes`: each type's encoding, and the class that a method sees for it.
- `declarations`: annotations, and `AppCode`, the functions that belong to an app.
"""
