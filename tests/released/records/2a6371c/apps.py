"""Apps with what is new in 0.9.0: runtime exponents, records' defaults, and `assert` in invariants."""

from typing import NamedTuple

from grail import SATS, U64, Call, Map, Owner, PooledApp, Step, Token, action, invariant


class Terms(NamedTuple):
    size: U64
    digits: U64 = 2


class Grants(PooledApp):
    asset: Token
    owed: Map[Owner, U64] = Map(capacity=7)

    @action
    def grant(self, tx: Call, to: Owner, terms: Terms) -> U64:
        tx.require(terms.digits <= 6, "too many digits")
        amount = U64(terms.size * 10**terms.digits)
        tx.pay_in(self.asset, amount)
        self.owed[to] += amount
        return amount

    @action
    def claim(self, tx: Call):
        tx.pay_out(self.asset, self.owed[tx.sender])
        self.owed[tx.sender] = 0

    @invariant
    def is_funded(self, step: Step):
        assert self.holds(self.asset) == sum(self.owed.values())


class Listed(PooledApp):
    asset: Token
    owed: Map[Owner, U64]

    @action
    def forgo(self, tx: Call):
        self.owed[tx.sender] = 0


class Leaky(PooledApp):
    """Anybody can take what others have paid."""

    @action
    def give(self, tx: Call, sats: U64):
        tx.pay_in(SATS, sats)

    @action
    def take(self, tx: Call, sats: U64):
        tx.pay_out(SATS, sats)
