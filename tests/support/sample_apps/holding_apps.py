"""Apps that are owners, that hold their own token, and that pass any token to and from callees."""

# ruff: noqa: ARG002, PLR0917

import grail
from grail import U64, Guarded, Map, Owner, PooledApp, Token, action, invariant
from sample_apps.any_token_apps import Baskets


class Collection(PooledApp):
    owners: Map[U64, Owner] = Map(capacity=7)
    count: U64 = 0

    @action
    def mint(self, tx, to: Owner):
        self.count += 1
        self.owners[self.count] = to

    @action
    def move(self, tx, item: U64, owner: Owner, to: Owner):
        tx.require(owner == self.owners[item], "another owner")
        tx.require((tx.sender == owner) | (tx.sender == to), "only these two may")
        self.owners[item] = to


class Market(PooledApp):
    art: Collection

    @action
    def offer(self, tx, item: U64):
        tx.call(self.art.move(item, tx.sender, self))

    @action
    def buy(self, tx, item: U64):
        tx.require(self.art.owners[item] == self, "not listed")
        tx.call(self.art.move(item, self, tx.sender))


class Treasury(PooledApp):
    """Sells and buys its own token for one dollar."""

    usd: Token
    keeper: Owner = grail.NOBODY

    class Grant(Guarded):
        owner: Owner

    def start(self, tx):
        tx.mint(1_000, to=self)
        self.keeper = self

    @action
    def sell(self, tx, token: Token, n: U64):
        tx.pay_in(token, n)
        tx.pay_out(self.usd if token == self.token else self.token, n)

    @action
    def grant(self, tx, n: U64, to: Owner):
        tx.pay_in(self.token, 2 * n)
        tx.open(self.Grant(owner=self), {self.token: n})
        tx.pay_out(self.token, n, to=to)

    @action
    def revoke(self, tx, grant: Grant):
        tx.require(self == grant.owner, "another's grant")
        tx.pay_out(self.token, grant.holds(self.token), to=self, out_of=grant)
        tx.close(grant)
        tx.emit("Revoked", by=self, token=self.token, seal=grail.hash(self))

    @action
    def gather(self, tx):
        return tx.collect(self.token)

    def stock(self) -> U64:
        return self.holds(self.token)

    def is_me(self, who: Owner) -> bool:
        return who in (grail.NOBODY, self)

    @invariant
    def keeps_itself(self, _):
        """The app is its own keeper, and has no more of its token than exists."""
        return self.keeper == self and self.holds(self.token) <= self.shares


class Router(PooledApp, any_token=True):
    """Uses baskets for its sender. `kept` is what it tries to keep for itself."""

    baskets: Baskets
    fee: Token

    @action
    def make(self, tx, a: Token, b: Token, x: U64, y: U64, kept: U64):
        tx.pay_in(a, x + kept)
        tx.pay_in(b, y)
        tx.pay_in(self.fee, 1)
        tx.call(self.baskets.make(a, b, x, 5))
        tx.pay_out(b, self.holds(b) - kept, allow_zero=True)

    @action
    def renew(self, tx, basket: Baskets.Basket, token: Token, n: U64):
        tx.call(self.baskets.renew(basket, token, n))
        for each in (basket.a, basket.b):
            tx.pay_out(each, self.holds(each), allow_zero=True)

    @action
    def send(self, tx, basket: Baskets.Basket, token: Token, n: U64, to: Owner):
        tx.call(self.baskets.send(basket, token, n, to))


class Fund(PooledApp):
    """An app with fixed tokens, whose callees take any."""

    router: Router
    fee: Token
    gold: Token

    @action
    def make(self, tx, b: Token, y: U64):
        tx.pay_in(self.gold, 20)
        tx.pay_in(self.fee, 1)
        tx.call(self.router.make(self.gold, b, 3, y, 0))
