"""Clears the orders of a batch exchange. Any number of machines may run it.

grail keep clearing.py market=SWAPS --wallet dora
"""

from contextlib import suppress

import grail
from grail.apps.batch.book import book, find_clearings
from grail.apps.batch.rules import Exchange
from grail.errors import Incorrect, InsufficientFunds, InvalidInput, LimitMissed, Unsatisfied

LEAST_REWARD = 500
"""Sats that an order must bring. Its part of the fee is about 200 vB: raise this with the fees."""

REJECTED = (Incorrect, InvalidInput, LimitMissed, Unsatisfied)
"""Errors of one set of orders. Nothing was paid, and another set may work."""


def setup(keeper: grail.Keeper, net: grail.Connection, market: str) -> None:
    """Clear the exchange with the name or id `market`."""
    exchange = net.app(market, Exchange)

    def send_clearing() -> bool:
        """Send the first clearing that pays its fee. Returns whether the book has changed."""
        before = book(exchange, least_reward=LEAST_REWARD).fitting
        fees: dict[int, int] = {}  # by the number of orders
        errors = []
        for orders in find_clearings(exchange, least_reward=LEAST_REWARD):
            reward = sum(order.holds["sats"] for order in orders)
            if any(len(orders) >= count and reward < fee for count, fee in fees.items()):
                continue
            call = exchange.clear(orders)
            try:
                keeper.wallet.use(call, fee_limit=reward)  # never at a loss
            except InsufficientFunds:
                raise
            except REJECTED as error:
                errors.append(error)
            else:
                return True
            if book(exchange, least_reward=LEAST_REWARD).fitting != before:
                return True  # another keeper was faster
            with suppress(*REJECTED):
                fees[len(orders)] = exchange.preview(keeper.wallet, call).fee
        if errors:
            raise errors[0]
        return False

    @keeper.on_block
    def clear() -> None:
        while send_clearing():
            pass
