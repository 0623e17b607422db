"""Apps whose actions are explicit constraints, and their circuits, keys and proofs.

- `zkapp`, `action_spec`, `view`: `ZkApp`, its actions, and the transaction that they see.
- `compiler`, `simulator`: a `ZkApp`'s circuits, keys and proofs; proofs that need no proving key.
- `key_cache`, `keys`, `ceremony`: the cache of keys, their files, and the trusted setup.
- `circuit_bytes`, `sliced_bytes`, `compact`: the representations of a circuit.
- `memory`, `work`: the limits of circuits' caches, and of running a third party's circuit.
"""
