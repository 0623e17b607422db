"""The batch exchange as released versions deployed it: such exchanges go on by these rules.

Nothing here may change, not even a message: a deployed app is known by the hash of its rules. New
ones are made of `grail.apps.batch.rules`, where a swap pays for no units that it does not get.
"""

from __future__ import annotations

from grail.apps.pool.rules import SCALE, Pool
from grail.contract.app_class.call import Call
from grail.contract.app_class.escrow import Escrow
from grail.contract.datatypes.values import U64, mul_div, where
from grail.contract.pooled_app import SATS, action


class Exchange(Pool):
    """A pool that also fills orders, many at one price."""

    class Order(Escrow):
        """Units of one token for at least so many of the other; its sats are for who clears it."""

        least: U64

    @action
    def clear(self, tx: Call, orders: list[Order]) -> None:
        """Fill orders at one price."""
        sold = [(order.holds(self.asset_a), order.holds(self.asset_b)) for order in orders]
        a = self.holds(self.asset_a) + sum(a for a, _ in sold)
        b = self.holds(self.asset_b) + sum(b for _, b in sold)
        less_fee = SCALE - self.fee
        for_b, for_a = a * less_fee // SCALE, b * less_fee // SCALE
        paid_a, paid_b = 0, 0
        for order, (of_a, of_b) in zip(orders, sold, strict=True):
            tx.require(of_a * of_b == 0, "an order that sells both tokens")
            sells_a = of_b == 0
            got = mul_div(of_a + of_b, where(sells_a, for_a, for_b), where(sells_a, a, b))
            tx.require(got >= order.least, "an order gets less than its limit")
            got_a, got_b = where(sells_a, 0, got), where(sells_a, got, 0)
            tx.leave(self.asset_a, got_a, order)
            tx.leave(self.asset_b, got_b, order)
            tx.leave(SATS, 0, order)
            paid_a, paid_b = paid_a + got_a, paid_b + got_b
        tx.leave(self.asset_a, a - paid_a)
        tx.leave(self.asset_b, b - paid_b)

    @action
    def cancel(self, tx: Call, order: Order) -> None:
        """Give an order back to its owner, who asks for it."""
        tx.require(order.belongs_to(tx.sender), "only its owner cancels an order")
