"""What an app's class is made of: its UTXOs, their layout, its parameters, and `tx`.

- `utxo_classes`: `Guarded`, and the fields and methods that a class declares.
- `call`: the parameter `tx`. `parameters`: the other parameters of a method.
- `layout`: the fields and tokens of each UTXO. `key_removal`: which maps remove their keys.
- `escrow`, `secret`: orders, and commitments.
- `supply`, `any_token`: the supply of an own token, and UTXOs that hold any token.
- `other_apps`, `interfaces`: calls, reads and deploys of other apps.
- `method_cache`: lets `sim.check()` skip the methods that no edit has changed.
"""
