"""What an app's class is made of: its UTXOs, their layout, its parameters, and `tx`.

Start at `utxo_classes`, which reads the fields and methods that a class declares. `call` is `tx`.
"""
