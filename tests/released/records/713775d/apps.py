"""Apps with what is new in 0.15.0: an exchange whose trade takes a signed price."""

from typing import Annotated

from grail import U64, Call, OracleKey, PooledApp, Price, PriceOf, Token, Trades, action

Rate = Annotated[Price, PriceOf("gold", "usd")]


class Booth(PooledApp):
    """Trades at the oracle's price, less 0.2 %."""

    gold: Token
    usd: Token
    oracle: OracleKey
    trades = Trades("gold", "usd", "sell", fee=0.002)

    def start(self, tx: Call, ounces: U64, dollars: U64):
        tx.pay_in(self.gold, ounces)
        tx.pay_in(self.usd, dollars)

    @action
    def sell(self, tx: Call, token: Token, amount: U64, price: Rate):
        price.require_signed(self.oracle, within=2)
        net = amount * 998 // 1_000
        tx.pay_in(token, amount)
        if token == self.gold:
            tx.pay_out(self.usd, price.of(net))
        else:
            tx.pay_out(self.gold, price.buys(net))
