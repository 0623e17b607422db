"""A batch exchange: a pool that fills up to 32 orders at once, all at one price.

Each order is a separate output, so users place orders without waiting for the pool. Anybody can
fill ("clear") orders. To get the price, add the orders' tokens to the pool's reserves, and divide
one total by the other. Trades at this price leave the product of the reserves the same.

- Each order gets the value of its tokens at this price, less the pool's fee and rounded down.
- No order gets less than its limit, the minimum that its owner accepts.
- An order is filled completely or not at all, and only its owner is paid.
- The product of the reserves never decreases.

The user who clears chooses the orders and the time, but not the price. He can place orders and
swaps of his own before, among and after them. So an order's only protection is its limit, the
minimum that its owner accepts.
"""

from __future__ import annotations

from grail.apps.pool.rules import SCALE, Pool
from grail.contract.app_class.call import Call
from grail.contract.app_class.escrow import Escrow
from grail.contract.audit.invariant import Step
from grail.contract.datatypes.values import U64, ceil_div, mul_div, where
from grail.contract.pooled_app import SATS, action, invariant


class Exchange(Pool):
    """A pool that also fills orders, many at one price."""

    # The vk of other deployed exchanges that `net.app(name, Exchange)` opens.
    _earlier = ("d048585f74f62d872398babd06410b554295a8785f0ca43339f8ad1e2b1de866",)

    class Order(Escrow):
        """Sells one token for at least `least` units of the other.

        Its sats go to the user who clears it.
        """

        least: U64

    @action
    def swap(self, tx: Call, amount: U64, a_to_b: bool) -> None:
        """Pay in at most `amount` units of one token, and get units of the other."""
        a, b = self.holds(self.asset_a), self.holds(self.asset_b)
        mine, others = where(a_to_b, a, b), where(a_to_b, b, a)
        less_fee = SCALE - self.fee
        taken = mul_div(others, amount * less_fee, mine * SCALE + amount * less_fee)
        tx.require(taken != 0, "too little to buy anything")
        # If the other token has few units, a smaller amount may buy just as much. If that amount is
        # smaller by more than a tenth, the user keeps the difference.
        enough = ceil_div(ceil_div(taken * mine * SCALE, others - taken), less_fee)
        paid = where(enough * 10 < amount * 9, enough, amount)
        tx.leave(self.asset_a, where(a_to_b, a + paid, a - where(a_to_b, 0, taken)))
        tx.leave(self.asset_b, where(a_to_b, b - where(a_to_b, taken, 0), b + paid))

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

    # The invariants of an exchange, besides those of a pool.

    @invariant
    def nobody_pays_for_nothing(self, step: Step) -> bool:
        """A user who pays gets something in return, and an order gets at least its limit."""
        flows = step.flows(step.sender)
        if step.action != "clear":
            return min(flows) >= 0 or max(flows) > 0
        assets = (self.asset_a, self.asset_b)
        return all(
            order.gets(bought) >= order.least
            for order in step.args.orders
            for sold, bought in (assets, assets[::-1])
            if order.holds(sold)
        )

    @invariant
    def swaps_pay_for_what_they_buy(self, step: Step) -> bool:
        """A swap buys something, and four fifths of the payment would have bought less."""
        if step.action != "swap":
            return True
        assets = (self.asset_a, self.asset_b)
        sold, bought = assets if step.args.a_to_b else assets[::-1]
        before, got = step.before, step.gets(step.sender, bought)
        paid = -step.gets(step.sender, sold) * 4 // 5 * (SCALE - self.fee)
        less = before.holds(bought) * paid // (before.holds(sold) * SCALE + paid)
        return got > 0 and bool(less < got)

    @invariant
    def orders_have_one_price(self, step: Step) -> bool:
        """All orders that sell the same token in one clearing get the same price."""
        for sold, bought in ((self.asset_a, self.asset_b), (self.asset_b, self.asset_a)):
            orders = getattr(step.args, "orders", ())
            sides = [(o.holds(sold), o.gets(bought)) for o in orders if o.holds(sold)]
            if any(abs(x * b - y * a) >= max(x, y) for x, a in sides for y, b in sides if x and y):
                return False
        return True

    @invariant
    def sats_are_for_who_clears(self, step: Step) -> bool:
        """The sats of an order go to the user who clears it."""
        return not any(order.gets(SATS) for order in getattr(step.args, "orders", ()))

    @invariant
    def only_owners_take_orders_back(self, step: Step) -> bool:
        """Only the owner of an order cancels it."""
        return step.action != "cancel" or step.args.order.owner == step.sender
