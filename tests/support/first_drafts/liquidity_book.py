"""A Liquidity Book: liquidity lies in bins, each with one price, and a swap walks through them."""

from typing import Annotated, NamedTuple

import pytest

from grail import I64, U64, Call, Length, Map, Owner, PooledApp, Token, action, ceil_div
from grail.errors import Unsatisfied

ONE = 10**12
STEP = 100  # basis points from one bin to the next
REACH = 32  # bins on each side of the price 1
PRICES = {n: round(ONE * (1 + STEP / 10_000) ** n) for n in range(-REACH, REACH + 1)}


class Bin(NamedTuple):
    x: U64
    y: U64
    supply: U64

    def worth(self, price):
        return self.x * price // ONE + self.y


class Deposit(NamedTuple):
    bin: I64
    x: U64
    y: U64


class LiquidityBook(PooledApp):
    token_x: Token
    token_y: Token
    active: I64 = 0
    bins: Map[I64, Bin] = Map(capacity=2 * REACH + 1)
    owned: Map[tuple[Owner, I64], U64] = Map()

    @property
    def price(self) -> U64:
        return PRICES[self.active]

    @action
    def add(self, tx: Call, deposits: Annotated[list[Deposit], Length(1, 3)]):
        for each in deposits:
            assert each.x == 0 or each.bin >= self.active, "X goes above the price"
            assert each.y == 0 or each.bin <= self.active, "Y goes below the price"
            old, price = self.bins[each.bin], PRICES[each.bin]
            worth = each.x * price // ONE + each.y
            minted = worth * old.supply // old.worth(price) if old.supply else worth
            self.bins[each.bin] = Bin(old.x + each.x, old.y + each.y, old.supply + minted)
            self.owned[tx.sender, each.bin] += minted
        tx.pay_in(self.token_x, sum(each.x for each in deposits))
        tx.pay_in(self.token_y, sum(each.y for each in deposits))

    @action
    def remove(self, tx: Call, number: I64, part: U64):
        x, y, supply = self.bins[number]
        self.owned[tx.sender, number] -= part
        x_out, y_out = x * part // supply, y * part // supply
        self.bins[number] = Bin(x - x_out, y - y_out, supply - part)
        tx.pay_out(self.token_x, x_out, allow_zero=True)
        tx.pay_out(self.token_y, y_out, allow_zero=True)

    @action
    def swap(self, tx: Call, sells_x: bool, amount: U64) -> U64:
        left, out = amount, 0
        for _ in range(4):
            here, price = self.bins[self.active], self.price
            stock, up, down = (here.y, price, ONE) if sells_x else (here.x, ONE, price)
            paid = min(left, ceil_div(stock * down, up))
            got = min(stock, paid * up // down)
            if sells_x:
                self.bins[self.active] = here._replace(x=here.x + paid, y=here.y - got)
            else:
                self.bins[self.active] = here._replace(x=here.x - got, y=here.y + paid)
            left, out = left - paid, out + got
            if not left:
                break
            self.active += -1 if sells_x else 1
        else:
            raise ValueError("too little liquidity in four bins")
        tx.pay_in(self.token_x if sells_x else self.token_y, amount)
        tx.pay_out(self.token_y if sells_x else self.token_x, out)
        return out


def story(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    x, y = (alice.issue(10**9, name).token for name in "XY")
    alice.transfer(y, 10**6, bob)
    book = alice.deploy(LiquidityBook(token_x=x, token_y=y), name="BOOK")
    deposits = [Deposit(0, 10_000, 10_000), Deposit(1, 10_000, 0), Deposit(2, 20_000, 0)]
    assert alice.use(book.add(deposits)).gets == {"X": -40_000, "Y": -10_000}
    # 10,000 X at each of the prices 1, 1.01 and 1.0201
    assert bob.use(book.swap(False, 30_301)).gets == {"X": 30_000, "Y": -30_301}
    assert (book.state.active, book.price) == (2, 1_020_100_000_000)
    with pytest.raises(Unsatisfied, match="too little liquidity"):
        bob.use(book.swap(False, 20_000))
    assert bob.use(book.swap(True, 15_000)).gets == {"X": -15_000, "Y": 10_201 + 5_050}
    assert alice.use(book.remove(1, 5_050)).gets == {"X": 2_500, "Y": 2_525}  # half of that bin
