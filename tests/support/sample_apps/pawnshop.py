"""An app whose price is declared with `PriceOf`."""

from typing import Annotated

import grail
from grail import U64, OracleKey, Price, Token, action

Dollars = Annotated[U64, grail.AmountOf("usd")]
Gold = Annotated[U64, grail.AmountOf("gold")]
Quote = Annotated[Price, grail.PriceOf("gold", "usd")]


class Pawnshop(grail.PooledApp):
    """Pays dollars for gold that is worth at least as much. It takes only the tip's price."""

    gold: Token
    usd: Token
    oracle: OracleKey
    last: U64 = 0

    def start(self, tx):
        tx.pay_in(self.usd, 1_000_000)

    def value(self, amount: Gold, price: Quote) -> Dollars:
        price.require_signed(self.oracle, within=0)
        return price.of(amount)

    @action
    def borrow(self, tx, amount: Dollars, pledge: Gold, price: Quote):
        tx.require(amount <= self.value(pledge, price), "too little gold")
        self.last = price.of(1)
        tx.pay_in(self.gold, pledge)
        tx.pay_out(self.usd, amount)

    @action
    def sell(self, tx, amount: Gold, price: Quote):
        tx.pay_in(self.gold, amount)
        tx.pay_out(self.usd, self.value(amount, price))


def open_pawnshop(net):
    """Deploy SHOP, whose oracle olga has set 20 USD per GOLD. Its `last` counts cents."""
    alice, olga = net.wallet("alice"), net.wallet("olga")
    usd = alice.issue("1000000 USD", "USD", decimals=2).token
    gold = alice.issue(1_000, "GOLD").token
    net.mine()
    shop = alice.deploy(Pawnshop(gold=gold, usd=usd, oracle=olga), name="SHOP")
    olga.set_price(shop, "20 USD per GOLD")
    return shop
