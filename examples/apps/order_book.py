"""A limit order book with bids and asks. A taker gets the best price first, then the oldest order.

An order is a guarded coin, and a map says how much of it is open. A trade changes only the map,
and the maker collects later. So no maker can block a trade, or make it dearer with many addresses.

An order never trades when it is placed, and stays open until its maker closes it. Choose a lot
that is worth more than a transaction's fee, or small orders can slow down the takers.
"""

from typing import Annotated

import grail
from grail import U64, Call, Map, Owner, Step, Token, action, invariant

FILLS = 4
"""A call of `take` fills at most so many orders."""

TOP = 2**31 - 1
"""The highest price of a lot."""

BID, END = 1 << 63, 2**64 - 1
"""The bit that marks the key of a bid, and a key that no order has."""

Money = Annotated[U64, grail.AmountOf("money")]
Base = Annotated[U64, grail.AmountOf("base")]
Lots = Annotated[U64, grail.AmountOf(None)]


class Book(grail.PooledApp):
    """Trades lots of `base` for `money`."""

    base: Token
    money: Token
    lot: Base  # units of `base`
    open_lots: Map[U64, U64] = Map()

    class Order(grail.Guarded):
        """A maker's claim to his open lots, and to what the others have brought."""

        owner: Owner
        is_bid: bool
        price: U64
        lots: U64

    @staticmethod
    def _key(order: Order) -> U64:
        """Sort by side, then the best price, then age. 2^32 serials last for 3,000 years."""
        side = BID | (order.price ^ TOP) << 32 if order.is_bid else order.price << 32
        return side | order.serial

    def _best(self, is_bid: bool) -> tuple[U64, U64]:
        """The key and the price of the first order of a side. The price is 0 if there is none."""
        key = self.open_lots.after(BID if is_bid else 0, END)
        if key == END or (key >= BID) != is_bid:
            return key, 0
        return key, (key >> 32 & TOP) ^ (TOP if is_bid else 0)

    def spread(self) -> tuple[U64, U64]:
        """The highest bid and the lowest ask, or 0 for an empty side."""
        return self._best(is_bid=True)[1], self._best(is_bid=False)[1]

    @action
    def place(self, tx: Call, is_bid: bool, price: Money, lots: Lots) -> U64:
        """Offer to buy or to sell lots at this price each. Returns the order's number."""
        tx.require(0 < price <= TOP, "a price is from 1 to 2^31 - 1")
        tx.require(lots * self.lot > 0, "an order is for at least one unit")
        _, other = self._best(not is_bid)
        crosses = price >= other if is_bid else price <= other
        tx.require(other == 0 or not crosses, "another order offers this price: take it")
        order = tx.open(self.Order(owner=tx.sender, is_bid=is_bid, price=price, lots=lots))
        self.open_lots[self._key(order)] = lots
        if is_bid:
            tx.pay_in(self.money, lots * price)
        else:
            tx.pay_in(self.base, lots * self.lot)
        return order.serial

    @action
    def take(self, tx: Call, selling: bool, limit: Money, lots: Lots) -> tuple[U64, U64]:
        """Buy or sell up to so many lots at `limit` or better. Returns the lots and their cost."""
        filled = cost = 0
        for _ in range(FILLS):
            key, price = self._best(selling)
            if filled == lots or price == 0 or (price < limit if selling else price > limit):
                break
            fill = min(lots - filled, self.open_lots[key])
            filled, cost = filled + fill, cost + fill * price
            self.open_lots[key] -= fill
            if self.open_lots[key] == 0:
                del self.open_lots[key]
        if selling:
            tx.pay_in(self.base, filled * self.lot)
            tx.pay_out(self.money, cost)
        else:
            tx.pay_in(self.money, cost)
            tx.pay_out(self.base, filled * self.lot)
        return filled, cost

    @action
    def close(self, tx: Call, order: Order) -> None:
        """Cancel what is open of an order, and collect what the rest has brought."""
        tx.require(tx.sender == order.owner, "this is somebody else's order")
        left = self.open_lots.pop(self._key(order), 0)
        in_base = order.lots - left if order.is_bid else left
        tx.pay_out(self.base, in_base * self.lot, allow_zero=True)
        tx.pay_out(self.money, (order.lots - in_base) * order.price, allow_zero=True)
        tx.close(order)

    @invariant
    def orders_are_covered(self, step: Step) -> bool:
        """The pool holds exactly what closing all orders would pay."""
        base = money = 0
        for order, left in _left(self, step.coins(self.Order)):
            in_base = order.lots - left if order.is_bid else left
            base, money = base + in_base * self.lot, money + (order.lots - in_base) * order.price
        return (self.holds(self.base), self.holds(self.money)) == (base, money)

    @invariant
    def the_book_is_in_order(self, step: Step) -> bool:
        """Each key is an order with open lots, no order is for nothing, and no bid meets an ask."""
        orders = step.coins(self.Order)
        live = [order for order, left in _left(self, orders) if left]
        bids, asks = ([o.price for o in live if o.is_bid == side] for side in (True, False))
        return (
            len(live) == len(self.open_lots)
            and all(order.lots * self.lot and 0 < order.price <= TOP for order in orders)
            and max(bids, default=0) < min(asks, default=END)
        )

    @invariant
    def takers_get_the_best_orders(self, step: Step) -> bool:
        """A taker fills the best orders within his limit, the oldest first."""
        if step.action != "take":
            return True
        args, was = step.args, _left(step.before, step.coins(self.Order))
        sign, wanted, cost = -1 if args.selling else 1, args.lots, 0
        offers = sorted(
            (sign * order.price, order.serial, left)
            for order, left in was
            if left and order.is_bid == args.selling and sign * order.price <= sign * args.limit
        )
        expected = {order.serial: left for order, left in was}
        for price, serial, left in offers[:FILLS]:
            fill = min(wanted, left)
            wanted, cost, expected[serial] = wanted - fill, cost + fill * price, left - fill
        now = {order.serial: left for order, left in _left(self, step.coins(self.Order))}
        return bool(now == expected and step.gets(step.sender, self.money) == -cost)

    @invariant
    def owners_keep_their_coins(self, step: Step) -> bool:
        """Only its maker closes an order."""
        return all(order.owner == step.sender for order in step.closed(self.Order))


def _left(book: Book, orders: list[Book.Order]) -> list[tuple[Book.Order, int]]:
    """Each order with its open lots, which are found by the serial in their key."""
    by_serial = {key % 2**32: lots for key, lots in book.open_lots.items()}
    return [(order, by_serial.get(order.serial, 0)) for order in orders]


def main(net: grail.Connection) -> Book:
    """Alice quotes both sides. Bob buys through two of her asks, and she collects."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    gold, usd = (alice.issue(10**9, name).token for name in ("GOLD", "USD"))
    net.mine()
    alice.transfer(usd, 10**6, to=bob)
    book = alice.deploy(Book(base=gold, money=usd, lot=1_000), name="BOOK")
    net.mine()
    asks = [alice.use(book.place(False, price, lots=10)).returned for price in (1_200, 1_100)]
    alice.use(book.place(True, 900, lots=10))
    print("the best bid and ask:", book.spread())
    print("bob buys:", bob.use(book.take(selling=False, limit=1_200, lots=15)).gets)
    for order in asks:
        print("alice closes:", alice.use(book.close(order)).gets)
    return book


if __name__ == "__main__":
    with grail.local() as network:
        main(network)
