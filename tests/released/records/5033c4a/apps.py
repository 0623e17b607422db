"""Apps with what is new in 0.13.0: an exchange for a desk, and code that earlier compilers rejected."""

from typing import Annotated, NamedTuple

from grail import U64, AmountOf, Call, Map, Owner, PooledApp, Token, Trades, action

Bitcoins = Annotated[U64, AmountOf("btc")]
Dollars = Annotated[U64, AmountOf("usd")]


class Exchange(PooledApp):
    """A constant product with a fee of 0.3 %."""

    btc: Token
    usd: Token
    trades = Trades("btc", "usd", "sell")

    def start(self, tx: Call, coins: Bitcoins, dollars: Dollars):
        tx.pay_in(self.btc, coins)
        tx.pay_in(self.usd, dollars)

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        other = self.usd if token == self.btc else self.btc
        net = amount * 997 // 1000
        tx.pay_out(other, self.holds(other) * net // (self.holds(token) + net))
        tx.pay_in(token, amount)


class Score(NamedTuple):
    points: U64
    bonus: U64


class Board(PooledApp):
    """It matches a record with `case`, builds a message in a variable, and ignores a helper's result."""

    total: U64 = 0
    scores: Map[Owner, U64] = Map(capacity=7)

    def _check(self, points):
        message = "too many points"
        assert points <= 100, message

    def _add(self, points):
        self._check(points)
        return self.total + points

    @action
    def enter(self, tx: Call, score: Score):
        match score:
            case Score(points, bonus):
                self._add(points)
                self.scores[tx.sender] += points + bonus
                self.total += points + bonus
