"""The orders of an order desk (docs/how-to/orders.md).

Start at `reader`, which each kind of network subclasses.
"""
