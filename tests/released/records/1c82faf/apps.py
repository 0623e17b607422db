"""Apps with what is new in 0.12.0: "max", numbers that are prices, metrics with a maximum, and printed rules."""

from typing import Annotated

from grail import U64, AmountOf, Call, Map, Owner, PooledApp, PriceOf, Token, action, metric

Dollars = Annotated[U64, AmountOf("usd")]
Strike = Annotated[U64, PriceOf("eth", "usd")]


class Vault(PooledApp):
    """Deposits up to a cap, and a number that is read as a price."""

    usd: Token
    eth: Token
    cap: Dollars
    strike: Strike = 0
    deposits: Map[Owner, Dollars] = Map(capacity=7)

    @action
    def put(self, tx: Call, amount: Dollars):
        assert self.deposits[tx.sender] + amount <= self.cap, "above the cap"
        tx.pay_in(self.usd, amount)
        self.deposits[tx.sender] += amount
        tx.emit("Put", who=tx.sender, amount=amount)

    @action
    def take(self, tx: Call, amount: Dollars):
        amount = min(amount, self.deposits[tx.sender])
        self.deposits[tx.sender] -= amount
        tx.pay_out(self.usd, amount)

    @action
    def set_strike(self, tx: Call, strike: Strike):
        self.strike = strike

    @metric(maximum=0.9)
    def used(self, who: Owner) -> float:
        return self.deposits[who] / self.cap


def check_step(step):
    assert step < 10, "too large a step"
    return step


class Printer(PooledApp):
    """Its only rule is in a helper that a `print` calls."""

    count: U64 = 0

    @action
    def add(self, tx: Call, step: U64):
        print(check_step(step))
        self.count += step
