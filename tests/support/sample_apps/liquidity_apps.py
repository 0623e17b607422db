"""Small pools for liquidity providers. Their `trick` says how they cheat."""

from dataclasses import replace
from typing import NamedTuple

import grail
from grail import SATS, U64, Call, Map, Owner, Token, action

BTC, USD = 10**8, 10**6

HONEST, TAKES_THIRD_TOKEN, TAKES_SATS, TAKES_MORE, BURNS_MORE = range(5)
KEEPS_POSITION, MOVES_POSITION, CLOSES_OTHER = range(5, 8)


class Shop(grail.PooledApp):
    """A constant product. It gives `percent` of the shares due, and takes back `smallest` or more."""

    gold: Token
    cash: Token
    other: Token
    trick: U64
    percent: U64 = 100
    smallest: U64 = 1
    trades = grail.Trades("gold", "cash", "sell")
    liquidity_actions = grail.LiquidityActions(add="join", remove="leave")

    def start(self, tx: Call) -> None:
        tx.pay_in(self.gold, 10 * BTC)
        tx.pay_in(self.cash, 650_000 * USD)
        tx.mint(10**9)

    @action
    def set_terms(self, _: Call, percent: U64, smallest: U64) -> None:
        self.percent, self.smallest = percent, smallest

    @action
    def sell(self, tx: Call, token: Token, amount: U64) -> None:
        bought = self.cash if token == self.gold else self.gold
        tx.pay_out(bought, self.holds(bought) * amount // (self.holds(token) + amount))
        tx.pay_in(token, amount)

    @action
    def join(self, tx: Call, ounces: U64, dollars: U64) -> None:
        tx.mint(ounces * self.shares // self.holds(self.gold) * self.percent // 100)
        tx.pay_in(self.gold, ounces)
        tx.pay_in(self.cash, dollars + grail.where(self.trick == TAKES_MORE, 1, 0))
        if self.trick == TAKES_THIRD_TOKEN:
            tx.pay_in(self.other, 1)
        if self.trick == TAKES_SATS:
            tx.pay_in(SATS, 50_000)

    @action
    def leave(self, tx: Call, shares: U64) -> None:
        tx.require(shares >= self.smallest, "too few shares")
        for token in self.gold, self.cash:
            tx.pay_out(token, self.holds(token) * shares // self.shares, allow_zero=True)
        tx.burn(shares + grail.where(self.trick == BURNS_MORE, 1, 0))


class Slot(NamedTuple):
    holder: Owner
    low: U64
    high: U64
    size: U64


class Shelf(grail.PooledApp):
    """Trades at the price 100. A unit of a range holds `high - 100` gold, and cash to match."""

    gold: Token
    cash: Token
    trick: U64
    count: U64 = 0
    slots: Map[U64, Slot]
    trades = grail.Trades("gold", "cash", "sell")
    liquidity_actions = grail.LiquidityActions(
        add="put",
        remove="take",
        positions="slots",
        fields=("holder", "low", "high", "size"),
        price=lambda _: 100,
        to_price=lambda _, bound: bound,
        to_bound=lambda _, price: round(min(max(price, 1), 1_000)),
    )

    @action
    def sell(self, tx: Call, token: Token, amount: U64) -> None:
        tx.pay_in(token, amount)
        if token == self.gold:
            tx.pay_out(self.cash, amount * 100)
        else:
            tx.pay_out(self.gold, amount // 100)

    @action
    def put(self, tx: Call, low: U64, high: U64, size: U64) -> None:
        tx.pay_in(self.gold, size * (high - 100))
        tx.pay_in(self.cash, size * (100 - low) * 100)
        self.count += 1
        holder = grail.NOBODY if self.trick == KEEPS_POSITION else tx.sender
        high += grail.where(self.trick == MOVES_POSITION, 1, 0)
        self.slots[self.count] = Slot(holder, low, high, size)

    @action
    def take(self, tx: Call, key: U64, size: U64) -> None:
        slot = self.slots[key]
        tx.require(slot.holder == tx.sender, "not your slot")
        self.slots[key] = slot._replace(size=slot.size - size)
        if self.trick == CLOSES_OTHER:
            self.slots[key + 1] = slot._replace(size=0)
        tx.pay_out(self.gold, size * (slot.high - 100))
        tx.pay_out(self.cash, size * (100 - slot.low) * 100)


class FeeShelf(Shelf):
    """Charges 10 cash for each trade. Its one provider collects these fees."""

    fees: U64 = 0
    liquidity_actions = replace(Shelf.liquidity_actions, collect="collect")

    @action
    def sell(self, tx: Call, token: Token, amount: U64) -> None:
        super().sell(tx, token, amount)
        tx.pay_in(self.cash, 10)
        self.fees += 10

    @action
    def take(self, tx: Call, key: U64, size: U64) -> None:
        super().take(tx, key, size)
        self.collect(tx, key)

    @action
    def collect(self, tx: Call, key: U64) -> None:
        tx.require(self.slots[key].holder == tx.sender, "not your slot")
        tx.pay_out(self.cash, self.fees)
        self.fees = 0


def open_range_with_fees(net, wallet):
    """Deploy a `FeeShelf`, in which the wallet's only range has earned fees."""
    gold, cash = (wallet.issue(10**9, name).token for name in ("BARS", "CASH"))
    net.mine()
    pool = wallet.deploy(FeeShelf(gold=gold, cash=cash, trick=HONEST, slots={}))
    for call in pool.put(90, 110, 100), pool.sell(gold, 5):
        net.mine()
        wallet.use(call)
    net.mine()
    return pool


def fund(net):
    """Give alice and mallory zkBTC, USD and DAI, and return both wallets."""
    alice, mallory = net.wallet("alice"), net.wallet("mallory")
    for name in "USD", "DAI":
        mallory.issue(10**16, name, decimals=6)
        mallory.transfer(name, 10**14, alice)
    for wallet in alice, mallory:
        net.mint(net.zkbtc, 1_000 * BTC, wallet)
    return alice, mallory


def count_moved(wallet, call, tokens=("zkBTC", "USD")):
    """Return what a call changes in a wallet."""
    before = [wallet.balance(token) for token in tokens]
    call()
    return [wallet.balance(token) - old for token, old in zip(tokens, before, strict=True)]
