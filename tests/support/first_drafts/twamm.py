"""A TWAMM: a constant-product pool whose long-term orders sell a little in each block."""

from dataclasses import dataclass

import pytest

from grail import U64, U128, Call, Map, Owner, PooledApp, Token, action
from grail.errors import Unsatisfied

INTERVAL = 100  # orders end at multiples of this height
SCALE = 10**18


@dataclass
class Side:
    """One token's reserve, and all orders that sell it."""

    reserve: U64 = 0
    rate: U64 = 0
    earned: U128 = 0  # of the other token, for a rate of SCALE


@dataclass
class Order:
    owner: Owner
    sells_x: bool
    rate: U64
    expiry: U64
    earned: U128


@dataclass
class Expiry:
    x_rate: U64 = 0
    y_rate: U64 = 0
    x_earned: U128 = 0
    y_earned: U128 = 0


class Twamm(PooledApp):
    token_x: Token
    token_y: Token
    x: Side = Side()
    y: Side = Side()
    done: U64 = 0
    next_id: U64 = 1
    orders: Map[U64, Order] = Map()
    expiries: Map[U64, Expiry] = Map()

    def start(self, tx: Call, x: U64, y: U64):
        tx.pay_in(self.token_x, x)
        tx.pay_in(self.token_y, y)
        self.x.reserve, self.y.reserve, self.done = x, y, tx.height

    def _trade_until(self, height):
        x, y = self.x, self.y
        x_in, y_in = (side.rate * (height - self.done) for side in (x, y))
        x_sum, y_sum = x.reserve + x_in, y.reserve + y_in
        x_out, y_out = x_sum * y_in // y_sum, y_sum * x_in // x_sum
        x.reserve, y.reserve = x_sum - x_out, y_sum - y_out
        for side, out in ((x, y_out), (y, x_out)):
            if side.rate:
                side.earned += out * SCALE // side.rate
        self.done = height

    @action
    def execute(self, tx: Call) -> bool:
        """Run the orders past at most two expiries. Returns whether the pool is up to date."""
        now = max(tx.height, self.done)
        for _ in range(2):
            height = self.expiries.after(self.done, now + 1)
            if height > now:
                self._trade_until(now)
                break
            self._trade_until(height)
            ending = self.expiries[height]
            self.x.rate -= ending.x_rate
            self.y.rate -= ending.y_rate
            ending.x_earned, ending.y_earned = self.x.earned, self.y.earned
        return self.done == now

    @action
    def swap(self, tx: Call, sells_x: bool, amount: U64):
        assert self.execute(tx), "call execute first"
        sold, bought = (self.x, self.y) if sells_x else (self.y, self.x)
        out = bought.reserve * amount // (sold.reserve + amount)
        sold.reserve += amount
        bought.reserve -= out
        tx.pay_in(self.token_x if sells_x else self.token_y, amount)
        tx.pay_out(self.token_y if sells_x else self.token_x, out)

    @action
    def submit(self, tx: Call, sells_x: bool, rate: U64, expiry: U64) -> U64:
        assert self.execute(tx), "call execute first"
        assert expiry > self.done and expiry % INTERVAL == 0, "no valid expiry"
        side = self.x if sells_x else self.y
        side.rate += rate
        if sells_x:
            self.expiries[expiry].x_rate += rate
        else:
            self.expiries[expiry].y_rate += rate
        number, self.next_id = self.next_id, self.next_id + 1
        self.orders[number] = Order(tx.sender, sells_x, rate, expiry, side.earned)
        tx.pay_in(self.token_x if sells_x else self.token_y, rate * (expiry - self.done))
        return number

    @action
    def close(self, tx: Call, number: U64):
        """Pay an order's proceeds, and what it has not sold."""
        assert self.execute(tx), "call execute first"
        order = self.orders.pop(number)
        assert order.owner == tx.sender, "not your order"
        side, ending = self.x if order.sells_x else self.y, self.expiries[order.expiry]
        if order.expiry <= self.done:
            earned = ending.x_earned if order.sells_x else ending.y_earned
        else:
            earned = side.earned
            side.rate -= order.rate
            if order.sells_x:
                ending.x_rate -= order.rate
            else:
                ending.y_rate -= order.rate
            unsold = order.rate * (order.expiry - self.done)
            tx.pay_out(self.token_x if order.sells_x else self.token_y, unsold)
        proceeds = (earned - order.earned) * order.rate // SCALE
        tx.pay_out(self.token_y if order.sells_x else self.token_x, proceeds, allow_zero=True)


def story(net):
    alice, bob, carol = (net.wallet(name) for name in ("alice", "bob", "carol"))
    x, y = (alice.issue(10**9, name).token for name in "XY")
    alice.transfer(x, 10**6, bob)
    alice.transfer(y, 10**6, carol)
    pool = alice.deploy(Twamm(token_x=x, token_y=y), x=10**6, y=10**6, name="TWAMM")
    net.mine(200 - net.height)
    assert bob.use(pool.submit(True, 5_000, 300)).gets == {"X": -500_000}
    net.mine(250 - net.height)  # 250,000 X bought 200,000 Y: the pool has 1,250,000 and 800,000
    assert carol.use(pool.submit(False, 4_000, 400)).gets == {"Y": -600_000}
    net.mine(350 - net.height)
    # To 300: 200,000 Y buy 300,000 X, and 250,000 X buy 166,666 Y.
    # That leaves 1,200,000 and 833,334.
    # To 350: 200,000 Y buy 1,200,000 * 200,000 // 1,033,334 = 232,257 X.
    with pytest.raises(Unsatisfied, match="not your order"):
        bob.use(pool.close(2))
    assert carol.use(pool.close(2)).gets == {"X": 532_257, "Y": 200_000}
    assert bob.use(pool.close(1)).gets == {"Y": 366_666}
    assert bob.use(pool.swap(True, 32_257)).gets["Y"] == 1_033_334 * 32_257 // 10**6
