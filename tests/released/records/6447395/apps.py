"""Apps with what is new in 0.16.0: `tx.swap`, an exchange that needs no adapter, and a claim."""

from typing import Annotated

from grail import U64, AmountOf, Call, Exchange, Map, Owner, PooledApp, Token, action, metric


class Router(PooledApp):
    """Buys gold for its user on any exchange. It keeps the dollars that the exchange leaves."""

    usd: Token
    gold: Token
    exchange: Exchange

    @action
    def buy(self, tx: Call, dollars: U64, min_out: U64) -> U64:
        tx.pay_in(self.usd, dollars)
        bought = tx.swap(self.exchange, self.usd, dollars, get=self.gold, min_out=min_out)
        tx.pay_out(self.gold, bought)
        return bought


class Kiosk(PooledApp, Exchange):
    """Sells lots of 50 gold for 100 dollars, so it may take less than it is offered."""

    usd: Token
    gold: Token

    def start(self, tx: Call, stock: U64):
        tx.pay_in(self.gold, stock)

    @action
    def trade(self, tx: Call, give: Token, amount: U64, get: Token):
        tx.require(give == self.usd, "it takes only dollars")
        tx.require(get == self.gold, "it sells only gold")
        lots = amount // 100
        tx.pay_in(self.usd, lots * 100)
        tx.pay_out(self.gold, lots * 50)


class Safe(PooledApp):
    """Keeps its users' gold, and declares what it owes them."""

    gold: Token
    balances: Map[Owner, U64] = Map(capacity=7)

    @action
    def put(self, tx: Call, amount: U64):
        tx.pay_in(self.gold, amount)
        self.balances[tx.sender] += amount

    @action
    def take(self, tx: Call, amount: U64):
        self.balances[tx.sender] -= amount
        tx.pay_out(self.gold, amount)

    @metric(claim=True)
    def owed(self, who: Owner) -> Annotated[U64, AmountOf("gold")]:
        return self.balances[who]
