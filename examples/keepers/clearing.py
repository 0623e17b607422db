"""Clears the orders of a batch exchange. Any number of machines may run it.

grail keep clearing.py market=SWAPS --wallet dora
"""

import grail
from grail.apps.batch.book import book
from grail.errors import InvalidInput, LimitMissed, Unsatisfied

LEAST_REWARD = 500
"""Sats that an order must bring. Its part of the fee is about 200 vB: raise this with the fees."""


def setup(keeper: grail.Keeper, net: grail.Connection, market: str) -> None:
    """Clear the exchange with the name or id `market`."""
    exchange = net.app(market)

    @keeper.on_block
    def clear() -> None:
        while orders := book(exchange, least_reward=LEAST_REWARD).fitting:
            reward = sum(order.holds["sats"] for order in orders)
            try:
                keeper.wallet.use(exchange.clear(orders), fee_limit=reward)  # never at a loss
            except (InvalidInput, LimitMissed, Unsatisfied):
                # If a rival was faster, nothing was paid: go on with the orders that are left.
                if book(exchange, least_reward=LEAST_REWARD).fitting == orders:
                    raise
