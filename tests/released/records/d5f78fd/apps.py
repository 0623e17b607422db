"""Apps with what is new in 0.8.0: `match`, optional values in conditions, comparisons of records, and signed records."""

import math
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

from grail import U64, Call, Map, Owner, PooledApp, PublicKey, Signed, Step, Token, action, invariant


class Side(Enum):
    BUY = 0
    SELL = 1


class Offer(NamedTuple):
    side: Side
    size: U64


class Permit(NamedTuple):
    offer: Offer
    nonce: U64


@dataclass
class Position:
    bought: U64 = 0
    sold: U64 = 0


class Desk(PooledApp):
    best: U64 | None = None
    positions_of: Map[Owner, Position] = Map(capacity=7)

    @action
    def trade(self, tx: Call, offer: Offer) -> U64:
        position = self.positions_of.setdefault(tx.sender, Position())
        match offer.side:
            case Side.BUY:
                position.bought += offer.size
            case Side.SELL:
                position.sold += offer.size
        tx.emit("Traded", size=offer.size)
        return math.isqrt(offer.size)

    @action
    def bid(self, tx: Call, price: U64):
        tx.require(self.best is None or price > self.best, "bid more")
        self.best = price


class Permits(PooledApp):
    signer: PublicKey
    last: Offer = Offer(Side.BUY, 0)
    nonce: U64 = 0

    @action
    def submit(self, tx: Call, permit: Signed[Permit]):
        permit.require_signed(self.signer)
        tx.require(permit.nonce == self.nonce, "another nonce")
        tx.require(permit.offer != self.last, "the same offer")
        self.last = permit.offer
        self.nonce += 1


class Capped(PooledApp):
    """Nothing enforces its invariant."""

    asset: Token
    cap: U64 = 100

    @action
    def deposit(self, tx: Call, amount: U64):
        tx.pay_in(self.asset, amount)

    @invariant
    def stays_below_the_cap(self, step: Step):
        return self.holds(self.asset) <= self.cap
