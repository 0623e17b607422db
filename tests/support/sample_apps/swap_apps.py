"""Apps that use `tx.swap`, and small exchanges of each kind for them."""

import grail
from grail import SATS, U64, Call, Token, action

DEPTH = 10**9


class Buyer(grail.PooledApp):
    usd: Token
    gold: Token
    exchange: grail.Exchange

    def start(self, tx: Call, amount: U64 = 10**6):
        tx.require(amount > 0, "it needs dollars")
        tx.pay_in(self.usd, amount)

    @action
    def buy(self, tx: Call, amount: U64, min_out: U64 = 1) -> U64:
        return tx.swap(self.exchange, self.usd, amount, get=self.gold, min_out=min_out)

    @action
    def switch(self, _tx: Call, exchange: grail.Exchange):
        self.exchange = exchange


class PartialBuyer(Buyer):
    @action
    def buy(self, tx: Call, amount: U64, min_out: U64 = 1) -> U64:
        return tx.swap(
            self.exchange, self.usd, amount, get=self.gold, min_out=min_out, partial=True
        )


class Basket(grail.PooledApp):
    usd: Token
    tokens: list[Token] = [...] * 2
    exchanges: list[grail.Exchange] = [...] * 2

    @action
    def buy(self, tx: Call, amount: U64):
        tx.pay_in(self.usd, 2 * amount)
        for token, exchange in zip(self.tokens, self.exchanges, strict=True):
            tx.swap(exchange, self.usd, amount, get=token, min_out=1)


class Shop(grail.PooledApp):
    """Trades one for one, and takes at most 5,000 units."""

    left: Token
    right: Token
    trades = grail.Trades("left", "right", "sell")

    def start(self, tx: Call):
        tx.pay_in(self.left, DEPTH)
        tx.pay_in(self.right, DEPTH)

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        give, get = (self.left, self.right) if token == self.left else (self.right, self.left)
        self._trade(tx, give, min(amount, 5_000), get)

    def _trade(self, tx, give, amount, get):
        tx.pay_in(give, amount)
        tx.pay_out(get, amount)


class RareRebate(Shop):
    """Trial trades are larger than 7 units, so only the adapter's rule sees this rebate."""

    def start(self, tx: Call):
        super().start(tx)
        tx.pay_in(SATS, 10_000)

    def _trade(self, tx, give, amount, get):
        super()._trade(tx, give, amount, get)
        tx.pay_out(SATS, grail.where(amount == 7, 2_000, 0), allow_zero=True)


class Native(grail.PooledApp, grail.Exchange):
    """Needs no adapter. It cheats for two amounts."""

    usd: Token
    gold: Token

    def start(self, tx: Call):
        tx.pay_in(self.gold, DEPTH)

    @action
    def trade(self, tx: Call, give: Token, amount: U64, get: Token) -> None:
        tx.pay_in(give, amount + grail.where(amount == 13, 1, 0))
        tx.pay_out(get, grail.where(amount == 14, 1, amount))


def issue_tokens(net):
    alice = net.wallet("alice")
    net.wallet("bob")
    for name in "USD", "GOLD", "OIL":
        alice.issue(10**13, name)
    return alice


def open_shop(wallet, token="GOLD", name="SHOP", shop=Shop):
    return wallet.deploy(shop(left="USD", right=token), name=name)
