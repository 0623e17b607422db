"""An exchange that trades at its oracle's signed price."""

from typing import Annotated

import grail
from grail import U64, Call, OracleKey, Price, Token, action

Quote = Annotated[Price, grail.PriceOf("coin", "cash")]


class Booth(grail.PooledApp):
    """Trades at the oracle's price, less 0.2 %."""

    coin: Token
    cash: Token
    oracle: OracleKey
    trades = grail.Trades("coin", "cash", "sell", fee=0.002)

    def start(self, tx: Call, coins: U64, dollars: U64):
        tx.pay_in(self.coin, coins)
        tx.pay_in(self.cash, dollars)

    @action
    def sell(self, tx: Call, token: Token, amount: U64, price: Quote):
        price.require_signed(self.oracle, within=2)
        net = amount * 998 // 1_000
        tx.pay_in(token, amount)
        if token == self.coin:
            tx.pay_out(self.cash, price.of(net))
        else:
            tx.pay_out(self.coin, price.buys(net))


def open_booth(net):
    alice, olga = net.wallet("alice"), net.wallet("olga")
    eth = alice.issue("9_000 ETH", "ETH", decimals=8).token
    usd = alice.issue("9_000_000 USD", "USD", decimals=6).token
    booth = Booth(coin=eth, cash=usd, oracle=olga)
    return alice, olga, eth, usd, alice.deploy(booth, coins=10**10, dollars=2 * 10**11, name="B")
