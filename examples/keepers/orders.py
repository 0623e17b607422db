"""Fills and refunds the orders of an order desk. Any number of machines may run it.

grail keep orders.py desk=POOL.orders --wallet dora
"""

import grail


def setup(keeper: grail.Keeper, net: grail.Connection, desk: str) -> None:
    """Serve the desk with the name or id `desk`."""
    grail.OrderDesk(net, desk).serve(keeper)
