"""A network with a pool and a small app, and its page, for tests of the page and its API."""

from __future__ import annotations

import httpx

from grail import U64, Call, Guarded, Map, Owner, PooledApp, Token, Trades, action, isqrt
from grail.page.views import ACTIONS, VIEWS
from grail.web.server import Page


class Fund(PooledApp):
    """Collects pledges towards a goal. Until then, everybody can take a pledge back."""

    money: Token
    goal: U64
    raised: U64 = 0
    given: Map[Owner, U64] = Map(capacity=63)

    class Pledge(Guarded):
        owner: Owner

    @action
    def pledge(self, tx: Call, amount: U64) -> None:
        """Pay into the fund."""
        tx.require(self.raised + amount <= self.goal, "more than the goal")
        self.raised += amount
        self.given[tx.sender] += amount
        tx.emit("Pledged", who=tx.sender, amount=amount)
        tx.open(self.Pledge(owner=tx.sender), {self.money: amount})

    @action
    def withdraw(self, tx: Call, pledge: Pledge) -> None:
        """Take your pledge back."""
        tx.require(pledge.owner == tx.sender, "not your pledge")
        self.raised -= pledge.holds(self.money)
        self.given[tx.sender] -= pledge.holds(self.money)
        tx.close(pledge)

    def missing(self) -> U64:
        """What the fund still needs."""
        return self.goal - self.raised


class Amm(PooledApp):
    """An exchange of `token0` and `token1`, as a user writes one."""

    token0: Token
    token1: Token
    trades = Trades("token0", "token1", "sell")

    def start(self, tx: Call, amount0: U64, amount1: U64) -> None:
        tx.pay_in(self.token0, amount0)
        tx.pay_in(self.token1, amount1)
        tx.mint(isqrt(amount0 * amount1))

    @action
    def sell(self, tx: Call, token: Token, paid: U64) -> None:
        """Sell exactly `paid` units, for a fee of 1 %."""
        other = self.token1 if token == self.token0 else self.token0
        x, y = self.holds(token), self.holds(other)
        tx.pay_in(token, paid)
        tx.pay_out(other, paid * 99 * y // (x * 100 + paid * 99))

    @action
    def buy(self, tx: Call, token: Token, amount: U64) -> None:
        """Buy exactly `amount` units."""
        other = self.token1 if token == self.token0 else self.token0
        x, y = self.holds(other), self.holds(token)
        tx.pay_in(other, x * amount * 100 // ((y - amount) * 99))
        tx.pay_out(token, amount)

    @action
    def add(self, tx: Call, most0: U64, most1: U64) -> None:
        x, y, total = self.holds(self.token0), self.holds(self.token1), self.shares
        shares = min(most0 * total // x, most1 * total // y)
        tx.pay_in(self.token0, shares * x // total)
        tx.pay_in(self.token1, shares * y // total)
        tx.mint(shares)

    @action
    def remove(self, tx: Call, part: U64) -> None:
        for token in (self.token0, self.token1):
            tx.pay_out(token, part * self.holds(token) // self.shares)
        tx.burn(part)


def with_amm(net):
    """Alice also has the exchange AMM of TOK and GOLD. Its two reserves are equal."""
    terms = {"token0": "TOK", "token1": "GOLD", "amount0": 2_000_000, "amount1": 2_000_000}
    net.wallet("alice").deploy(Amm, name="AMM", **terms)
    net.mine()


def furnish(net):
    """Alice has TOK and GOLD, their pool POOL, and a fund FUND. Bob has only sats."""
    alice, _ = net.wallet("alice"), net.wallet("bob")
    alice.issue(10_000_000, "TOK")
    alice.issue(10_000_000, "GOLD")
    net.mine()
    alice.create_pool("TOK", 1_000_000, "GOLD", 200_000, name="POOL")
    net.mine()
    alice.deploy(Fund, name="FUND", money="TOK", goal=5_000)
    net.mine()


class Served:
    """A page, and a client of its API."""

    def __init__(self, net, **options):
        self.net = net
        self.page = Page(lambda: net, VIEWS, ACTIONS, **options)
        self.url = self.page.url
        self.http = httpx.Client(base_url=self.url + "api/", timeout=120, verify=False)

    def get(self, path, status=200, **query):
        return self._checked(self.http.get(path, params=query), status)

    def post(self, path, status=200, key=None, **body):
        headers = {} if key is None else {"Idempotency-Key": key}
        return self._checked(self.http.post(path, json=body, headers=headers), status)

    def units(self, wallet, token):
        held = self.get(f"wallets/{wallet}")["tokens"]
        return sum(int(each["amount"]) for each in held if each["name"] == token)

    @staticmethod
    def _checked(answer, status):
        assert answer.status_code == status, answer.text
        return answer.json()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.http.close()
        self.page.close()
