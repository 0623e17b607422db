"""Apps with what is new in 0.10.0: declared amounts, and math helpers outside a method."""

from typing import Annotated

from grail import U64, AmountOf, Call, Map, Owner, PooledApp, Token, action, ceil_div

Dollars = Annotated[U64, AmountOf("usd")]
Shares = Annotated[U64, AmountOf("own_token")]

TOO_FEW = f"at least {ceil_div(7, 2)} votes"


class Savings(PooledApp):
    usd: Token
    cap: Dollars
    joined: Map[Owner, Dollars] = Map(capacity=7)

    @action
    def join(self, tx: Call, amount: Dollars):
        tx.require(amount <= self.cap, "above the cap")
        tx.pay_in(self.usd, amount)
        tx.mint(amount)
        self.joined[tx.sender] += amount

    @action
    def leave(self, tx: Call, shares: Shares):
        tx.burn(shares)
        tx.pay_out(self.usd, shares)

    @action
    def set_cap(self, tx: Call, cap: Dollars):
        self.cap = cap


class Ballot(PooledApp):
    votes: U64 = 0

    @action
    def close(self, tx: Call, votes: Annotated[U64, AmountOf(None)]):
        tx.require(votes >= 4, TOO_FEW)
        self.votes = votes
