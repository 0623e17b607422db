"""Isolated lending markets like Morpho Blue's: anybody opens one for any two tokens."""

from dataclasses import dataclass

import pytest

import grail
from grail import (
    U64,
    U128,
    Call,
    Guarded,
    Map,
    OracleKey,
    Owner,
    PooledApp,
    Price,
    Token,
    action,
    ceil_div,
)
from grail.errors import Unsatisfied

BPS = 10_000
VIRTUAL = 10**6  # virtual shares, against the inflation attack
RATE = 10  # basis points for each block
BONUS = 10_500


@dataclass(frozen=True)
class Params:
    loan: Token
    collateral: Token
    oracle: OracleKey
    lltv: U64


@dataclass
class Position:
    supply_shares: U128 = 0
    borrow_shares: U128 = 0
    collateral: U64 = 0


class Morpho(PooledApp, any_token=True):
    accounts: Map[U64, Map[Owner, Position]] = Map()

    class Market(Guarded):
        params: Params
        supplied: U64 = 0
        supply_shares: U128 = 0
        borrowed: U64 = 0
        borrow_shares: U128 = 0
        updated: U64 = 0

        def debt(self, shares):
            return ceil_div(shares * (self.borrowed + 1), self.borrow_shares + VIRTUAL)

    @action
    def create(self, tx: Call, params: Params) -> U64:
        assert params.lltv < BPS, "the limit is too high"
        return tx.open(self.Market(params=params, updated=tx.height)).serial

    def _accrue(self, tx, market):
        now = max(tx.height, market.updated)
        interest = market.borrowed * RATE * (now - market.updated) // BPS
        market.borrowed += interest
        market.supplied += interest
        market.updated = now
        return market.params

    def _healthy(self, params, market, position, price):
        price.require_signed(params.oracle, within=6)
        return (
            market.debt(position.borrow_shares) * BPS <= price.of(position.collateral) * params.lltv
        )

    @action
    def supply(self, tx: Call, market: Market, amount: U64):
        params = self._accrue(tx, market)
        shares = amount * (market.supply_shares + VIRTUAL) // (market.supplied + 1)
        self.accounts[market.serial][tx.sender].supply_shares += shares
        market.supply_shares += shares
        market.supplied += amount
        tx.pay_in(params.loan, amount, to=market)

    @action
    def withdraw(self, tx: Call, market: Market, shares: U128):
        params = self._accrue(tx, market)
        amount = shares * (market.supplied + 1) // (market.supply_shares + VIRTUAL)
        self.accounts[market.serial][tx.sender].supply_shares -= shares
        market.supply_shares -= shares
        market.supplied -= amount
        assert market.borrowed <= market.supplied, "too little liquidity"
        tx.pay_out(params.loan, amount, out_of=market)

    @action
    def borrow(self, tx: Call, market: Market, pledge: U64, amount: U64, price: Price):
        params = self._accrue(tx, market)
        position = self.accounts[market.serial][tx.sender]
        shares = ceil_div(amount * (market.borrow_shares + VIRTUAL), market.borrowed + 1)
        position.collateral += pledge
        position.borrow_shares += shares
        market.borrow_shares += shares
        market.borrowed += amount
        assert self._healthy(params, market, position, price), "too little collateral"
        assert market.borrowed <= market.supplied, "too little liquidity"
        tx.pay_in(params.collateral, pledge, to=market)
        tx.pay_out(params.loan, amount, out_of=market)

    def _clear(self, market, position):
        debt = market.debt(position.borrow_shares)
        market.borrowed -= min(debt, market.borrowed)
        market.borrow_shares -= position.borrow_shares
        position.borrow_shares = 0
        return debt

    @action
    def repay(self, tx: Call, market: Market):
        params = self._accrue(tx, market)
        position = self.accounts[market.serial][tx.sender]
        tx.pay_in(params.loan, self._clear(market, position), to=market)
        tx.pay_out(params.collateral, position.collateral, out_of=market)
        position.collateral = 0

    @action
    def liquidate(self, tx: Call, market: Market, borrower: Owner, price: Price):
        params = self._accrue(tx, market)
        position = self.accounts[market.serial][borrower]
        assert not self._healthy(params, market, position, price), "the position is healthy"
        debt = self._clear(market, position)
        repaid = min(debt, ceil_div(price.of(position.collateral) * BPS, BONUS))
        seized = min(position.collateral, price.buys(repaid * BONUS // BPS))
        market.supplied -= debt - repaid  # bad debt stays in this market
        position.collateral -= seized
        tx.pay_in(params.loan, repaid, to=market)
        tx.pay_out(params.collateral, seized, out_of=market)


def story(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    usd, gold, oil = (alice.issue(10**9, name).token for name in ("USD", "GOLD", "OIL"))
    alice.transfer(gold, 10_000, bob)
    oracle, other = grail.Oracle(), grail.Oracle()
    app = alice.deploy(Morpho(), name="MORPHO")
    first = alice.use(app.create(Params(usd, gold, oracle, 8_000))).returned
    second = alice.use(app.create(Params(usd, oil, other, 5_000))).returned
    alice.use(app.supply(first, 100_000))
    alice.use(app.supply(second, 50_000))
    net.mine(200 - net.height)
    price = oracle.sign(app, 10 * 10**8)
    with pytest.raises(Unsatisfied, match="too little collateral"):
        bob.use(app.borrow(first, 10_000, 80_001, price))
    assert bob.use(app.borrow(first, 10_000, 80_000, price)).gets == {
        "GOLD": -10_000,
        "USD": 80_000,
    }
    net.mine(300 - net.height)  # the debt is 88,000, and the gold falls to 84,000
    receipt = alice.use(app.liquidate(first, bob, oracle.sign(app, 84 * 10**7)))
    assert receipt.gets == {"USD": -80_000, "GOLD": 10_000}
    assert alice.use(app.withdraw(first, 100_000 * VIRTUAL)).gets == {"USD": 100_000}
    assert alice.use(app.withdraw(second, 50_000 * VIRTUAL)).gets == {"USD": 50_000}
