"""An app with the kinds of numbers that a search for Max must tell apart."""

from typing import Annotated

import grail
from grail import I64, U64, Bytes32, Call, Map, Owner, Private, Token, action

Dollars = Annotated[U64, grail.AmountOf("usd")]


class Credit(grail.PooledApp):
    """Lends up to `ceiling`, for one cent of interest in each block."""

    usd: Token
    ceiling: Dollars
    debt: Dollars = 0
    points: Map[Owner, U64] = Map(capacity=7)

    def before(self, tx: Call):
        self.debt += grail.where(self.debt > 0, tx.blocks_since_last, 0)

    @action
    def set_ceiling(self, tx: Call, ceiling: Dollars):
        self.ceiling = ceiling
        tx.emit("Changed", ceiling=ceiling)

    @action
    def supply(self, tx: Call, amount: Dollars):
        tx.pay_in(self.usd, amount)

    @action
    def borrow(self, tx: Call, amount: Dollars):
        print("borrowing", amount)
        tx.require(self.debt + amount <= self.ceiling, "over the ceiling")
        self.debt += amount
        tx.pay_out(self.usd, amount)

    @action
    def repay(self, tx: Call, amount: Dollars):
        paid = min(amount, self.debt)
        self.debt -= paid
        tx.pay_in(self.usd, paid)

    @action
    def sell(self, tx: Call, sats: U64, min_out: Dollars = 0):
        tx.require(sats // 1_000 >= min_out, "too little")
        tx.pay_in(grail.SATS, sats)
        tx.pay_out(self.usd, sats // 1_000)

    @action
    def buy(self, tx: Call, count: U64, max_in: Dollars):
        tx.require(count * 70 <= max_in, "too dear")
        tx.pay_in(self.usd, count * 70)
        self.points[tx.sender] += count

    @action
    def give(self, tx: Call, to: Owner, memo: str, count: U64):
        self.points[tx.sender] -= count
        self.points[to] += count
        tx.emit("Gave", memo=memo)

    @action
    def adjust(self, tx: Call, change: I64):
        tx.require(change > 0, "only deposits")
        tx.pay_in(self.usd, change)

    @action
    def bid(self, tx: Call, amount: Private[U64]):
        tx.require(amount <= 5, "too high")


class Savings(grail.PooledApp):
    """Has the rules that have misled the search."""

    usd: Token
    balance: U64 = 0
    last_limit: U64 = 0
    points: Map[Owner, U64] = Map(capacity=7)

    @action
    def deposit(self, tx: Call, amount: U64):
        tx.pay_in(self.usd, amount)
        self.balance += amount
        self.points[tx.sender] += amount

    @action
    def withdraw(self, tx: Call, amount: U64):
        tx.require(amount <= self.balance, "too much")
        self.balance -= amount
        tx.require(not 0 < self.balance < 100_000, "leave nothing, or the minimum")
        tx.pay_out(self.usd, amount)

    @action
    def drain(self, tx: Call, amount: U64):
        tx.pay_out(self.usd, min(amount, self.balance))
        self.balance -= min(amount, self.balance)
        tx.emit("Drained", asked=amount)

    @action
    def ticket(self, tx: Call, amount: U64):
        tx.require(amount == 12_345, "wrong price")
        tx.pay_in(self.usd, amount)

    @action
    def buy_lots(self, tx: Call, amount: U64):
        tx.require(amount % 144 == 0, "whole lots only")
        tx.pay_in(self.usd, amount)

    @action
    def sell(self, tx: Call, points: U64):
        self.points[tx.sender] -= points
        tx.pay_out(self.usd, points * self.holds(self.usd) // (1_000 + points))

    @action
    def spend(self, tx: Call, points: U64):
        self.points[tx.sender] -= min(points, self.points[tx.sender])

    @action
    def trade(self, tx: Call, min_out: U64, deadline: U64, blocks: U64):
        tx.require(0 < min_out <= 500, "too little")
        tx.require(tx.height <= deadline, "too late")
        tx.require(blocks > 0, "no duration")
        tx.pay_out(self.usd, 500)
        self.last_limit = min_out
        self.points[tx.sender] = blocks
        tx.emit("Traded", min_out=min_out, deadline=deadline)

    @action
    def pay_invoice(self, tx: Call, invoice: Bytes32, amount: U64):
        tx.pay_in(self.usd, amount)
        tx.emit("Paid", invoice=invoice)

    @action
    def loan(self, tx: Call, amount: U64, income: Private[U64]):
        tx.require(amount * 2 <= income, "too little income")
        tx.pay_out(self.usd, amount)


def deploy_savings(net):
    """Carol has saved 100,005 EUR in SAVINGS, and keeps 77,777."""
    carol = net.wallet("carol")
    app = carol.deploy(Savings(usd=carol.issue(177_782, "EUR").token), name="SAVINGS")
    carol.use(app.deposit(100_005))
    return app


def deploy_credit(net):
    """CREDIT holds 1,000 USD and lends 123.45. Bob has 77.77 USD."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    usd = alice.issue("5000 USD", "USD", decimals=2).token
    app = alice.deploy(Credit(usd=usd, ceiling="123.45 USD"), name="CREDIT")
    alice.use(app.supply("1000 USD"))
    alice.transfer(usd, "77.77 USD", bob)
    return app
