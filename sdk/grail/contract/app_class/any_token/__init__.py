"""Coins of any token: a guarded coin holds the tokens that its own fields name.

The operators count a token only if a field of a coin in the transaction names it. They let anybody
take the other tokens of a spent coin. So every call keeps this invariant: a coin holds only the
tokens that the pool's fields or its own fields name. Whichever action spends it then counts them.
"""
