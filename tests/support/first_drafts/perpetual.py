"""Perpetual futures on a virtual AMM, with funding and liquidation, after Perpetual Protocol v1."""

from dataclasses import dataclass
from enum import IntEnum

import pytest

import grail
from grail import I64, U64, Call, Map, OracleKey, Owner, Price, Token, action, invariant

UNIT = 10**8
MAX_LEVERAGE = 10
MAINTENANCE_BPS = 625
FUNDING_PERIOD = 6


class Side(IntEnum):
    LONG = 1
    SHORT = -1


@dataclass
class Position:
    size: I64 = 0
    notional: U64 = 0
    margin: U64 = 0
    funding: I64 = 0

    @property
    def side(self) -> Side:
        return Side.LONG if self.size > 0 else Side.SHORT


class Perpetual(grail.PooledApp):
    usd: Token
    oracle: OracleKey
    base: U64
    quote: U64
    funding: I64 = 0
    next_funding: U64 = 0
    net_size: I64 = 0
    positions: Map[Owner, Position] = Map()

    def start(self, tx: Call, insurance: U64):
        tx.pay_in(self.usd, insurance)

    @property
    def mark(self) -> U64:
        return self.quote * UNIT // self.base

    def _exit_value(self, position: Position) -> int:
        return abs(self.quote * self.base // (self.base + position.size) - self.quote)

    def equity(self, trader: Owner) -> I64:
        position = self.positions[trader]
        pnl = position.side * (self._exit_value(position) - position.notional)
        owed = position.size * (self.funding - position.funding) // UNIT
        return position.margin + pnl - owed

    def _unwind(self, trader: Owner) -> None:
        position = self.positions.pop(trader)
        self.quote -= position.side * self._exit_value(position)
        self.base += position.size
        self.net_size -= position.size

    @action
    def open(self, tx: Call, side: Side, margin: U64, leverage: U64):
        tx.require(1 <= leverage <= MAX_LEVERAGE, "bad leverage")
        tx.require(tx.sender not in self.positions, "close your position first")
        notional = margin * leverage
        quote = self.quote + side * notional
        base = self.base * self.quote // quote
        size = self.base - base
        self.base, self.quote = base, quote
        self.net_size += size
        self.positions[tx.sender] = Position(size, notional, margin, self.funding)
        tx.pay_in(self.usd, margin)
        tx.emit("Opened", trader=tx.sender, side=side, size=size)

    @action
    def close(self, tx: Call):
        equity = self.equity(tx.sender)
        self._unwind(tx.sender)
        if equity > 0:
            tx.pay_out(self.usd, equity)

    @action
    def pay_funding(self, tx: Call, index: Price):
        index.require_signed(self.oracle, within=3)
        tx.require(tx.height >= self.next_funding, "too early")
        premium = I64(self.mark) - index.value
        self.funding += premium // 24
        self.next_funding = tx.height + FUNDING_PERIOD

    @action
    def liquidate(self, tx: Call, trader: Owner):
        notional = self.positions[trader].notional
        tx.require(self.equity(trader) * 10_000 < notional * MAINTENANCE_BPS, "it is healthy")
        self._unwind(trader)
        tx.pay_out(self.usd, notional // 80)

    @invariant
    def sizes_add_up(self, step) -> bool:
        return self.net_size == sum(position.size for position in self.positions.values())

    @invariant
    def leverage_is_capped(self, step) -> bool:
        return all(p.notional <= MAX_LEVERAGE * p.margin for p in self.positions.values())


def story(net):
    alice, bob, carol = (net.wallet(name) for name in ("alice", "bob", "carol"))
    usd, oracle = alice.issue(10**9, "USD").token, grail.Oracle()
    alice.transfer(usd, 10**6, bob)
    app = alice.deploy(
        Perpetual(usd=usd, oracle=oracle, base=100_000, quote=1_000_000), insurance=500_000
    )
    alice.use(app.open(Side.LONG, 25_000, 10))  # the reserves go to 80,000 and 1,250,000
    assert app.state.positions[alice].size == 20_000
    with pytest.raises(grail.GrailError, match="healthy"):
        carol.use(app.liquidate(alice))
    bob.use(app.open(Side.SHORT, 50_000, 5))  # and back
    assert app.state.positions[bob].size == -20_000
    carol.use(app.pay_funding(oracle.sign(app, 1_024_000_000)))  # 10.00 against 10.24
    assert app.state.funding == -1_000_000
    assert app.equity(alice) == 25_000 + (166_667 - 250_000) + 200
    assert carol.use(app.liquidate(alice)).gets["USD"] == 3_125
    assert bob.use(app.close()).gets["USD"] == 50_000 + (250_000 - 166_666) - 200
