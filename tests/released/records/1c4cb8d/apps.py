"""Apps with what is new in 0.14.0: an exchange that declares its liquidity actions."""

from typing import Annotated

from grail import U64, AmountOf, Call, LiquidityActions, PooledApp, Token, Trades, action, ceil_div

Euros = Annotated[U64, AmountOf("eur")]
Dollars = Annotated[U64, AmountOf("usd")]


class SharedExchange(PooledApp):
    """A constant product with a fee of 0.3 %, and shares for its liquidity providers."""

    eur: Token
    usd: Token
    trades = Trades("eur", "usd", "sell")
    liquidity_actions = LiquidityActions(add="add", remove="remove")

    def start(self, tx: Call, euros: Euros, dollars: Dollars):
        tx.pay_in(self.eur, euros)
        tx.pay_in(self.usd, dollars)
        tx.mint(10**9)

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        other = self.usd if token == self.eur else self.eur
        net = amount * 997 // 1000
        tx.pay_out(other, self.holds(other) * net // (self.holds(token) + net))
        tx.pay_in(token, amount)

    @action
    def add(self, tx: Call, shares: U64):
        for token in self.eur, self.usd:
            tx.pay_in(token, ceil_div(shares * self.holds(token), self.shares))
        tx.mint(shares)

    @action
    def remove(self, tx: Call, shares: U64):
        for token in self.eur, self.usd:
            tx.pay_out(token, shares * self.holds(token) // self.shares)
        tx.burn(shares)
