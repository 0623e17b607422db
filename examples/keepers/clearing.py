"""Clears the orders of a batch exchange. Any number of machines may run it.

grail keep clearing.py market=SWAPS --wallet dora
"""

import grail
from grail.apps.batch.book import book
from grail.errors import InvalidInput, LimitMissed, Unsatisfied


def setup(keeper: grail.Keeper, net: grail.Connection, market: str) -> None:
    """Clear the exchange with the name or id `market`."""
    exchange = net.app(market)

    @keeper.on_block
    def clear() -> None:
        while orders := book(exchange).fitting:
            try:
                keeper.wallet.use(exchange.clear(orders))
            except (InvalidInput, LimitMissed, Unsatisfied):
                # If a rival was faster, nothing was paid: go on with the orders that are left.
                if book(exchange).fitting == orders:
                    raise
