"""What a call from one app to another costs, beside the same effects as two separate calls.

    python benchmarks/between_apps.py

Proofs are real. CPU time is the median of seven rounds, for the wallet and four operators together.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable
from typing import Any

import grail
from grail import U64, Call, Pool, Token, action

ROUNDS = 7


class Vault(grail.PooledApp):
    """Trades its holdings in a pool, or with its sender."""

    usd: Token
    gold: Token
    pool: Pool

    def start(self, tx: Call) -> None:
        """Take the first dollars."""
        tx.pay_in(self.usd, 10**8)

    @action
    def buy(self, tx: Call, amount: U64) -> None:
        """Buy gold from the pool."""
        tx.call(self.pool.swap(amount, a_to_b=True))

    @action
    def trade(self, tx: Call, gold: U64) -> None:
        """Buy gold from the sender, for two dollars each."""
        tx.pay_in(self.gold, gold)
        tx.pay_out(self.usd, 2 * gold)

    @action
    def trade_at_price(self, tx: Call, gold: U64) -> None:
        """Buy gold from the sender, at the pool's price."""
        tx.pay_in(self.gold, gold)
        tx.pay_out(self.usd, gold * self.pool.holds(self.usd) // self.pool.holds(self.gold))


class Exchange(grail.Interface):
    """Any app that sells gold for dollars."""

    @action
    def sell(self, tx: Call, amount: U64) -> None:
        """Take dollars, and give gold."""


class Shop(grail.PooledApp, Exchange):
    """Sells gold at a constant product."""

    usd: Token
    gold: Token

    def start(self, tx: Call) -> None:
        """Take the reserves."""
        tx.pay_in(self.usd, 2 * 10**9)
        tx.pay_in(self.gold, 10**9)

    @action
    def sell(self, tx: Call, amount: U64) -> None:
        """Take dollars, and give gold."""
        tx.pay_in(self.usd, amount)
        tx.pay_out(self.gold, amount * self.holds(self.gold) // self.holds(self.usd))


class Buyer(grail.PooledApp):
    """Calls a shop whose class it knows."""

    usd: Token
    gold: Token
    shop: Shop

    @action
    def buy(self, tx: Call, amount: U64) -> None:
        """Buy gold with the sender's dollars, and keep it."""
        tx.pay_in(self.usd, amount)
        tx.call(self.shop.sell(amount))


class OpenBuyer(grail.PooledApp):
    """Calls any exchange."""

    usd: Token
    gold: Token
    shop: Exchange

    @action
    def buy(self, tx: Call, amount: U64) -> None:
        """Buy gold with the sender's dollars, and keep it."""
        tx.pay_in(self.usd, amount)
        tx.call(self.shop.sell(amount), pay={self.usd: amount}, get={self.gold: 1})


class Factory(grail.PooledApp):
    """Deploys shops."""

    @action
    def create(self, tx: Call, usd: Token, gold: Token) -> None:
        """Deploy a shop with the sender's tokens."""
        tx.pay_in(usd, 2 * 10**9)
        tx.pay_in(gold, 10**9)
        tx.deploy(Shop(usd=usd, gold=gold))


def main(net: grail.Connection) -> None:
    """Print a row for each way."""
    alice = net.wallet("alice")
    for name in ("USD", "GOLD"):
        alice.issue(10**12, name)
    net.mine()
    alice.create_pool("USD", 2 * 10**9, "GOLD", 10**9, name="POOL")
    net.mine()
    pool = net.app("POOL", Pool)
    vault = alice.deploy(Vault(usd="USD", gold="GOLD", pool=pool))
    net.mine()
    shop = alice.deploy(Shop(usd="USD", gold="GOLD"))
    net.mine()
    known, open_ = (alice.deploy(c(usd="USD", gold="GOLD", shop=shop)) for c in (Buyer, OpenBuyer))
    factory = alice.deploy(Factory())
    net.mine()

    def deploy() -> list[Any]:
        alice.deploy(Shop(usd="USD", gold="GOLD"))
        return [net.receipts[-1]]

    def together() -> list[Any]:
        with alice.together() as steps:
            gold = steps.use(pool.swap(10**6, True)).gets["GOLD"]
            steps.use(vault.trade(gold))
        return [steps.receipt]

    ways: dict[str, Callable[[], list[Any]]] = {
        "the vault calls swap": lambda: [alice.use(vault.buy(10**6))],
        "two calls with together": together,
        "two transactions": lambda: [
            alice.use(pool.swap(10**6, True)),
            alice.use(vault.trade(490_000)),
        ],
        "the vault reads the pool": lambda: [alice.use(vault.trade_at_price(490_000))],
        "the same without a read": lambda: [alice.use(vault.trade(490_000))],
        "a call of a known shop": lambda: [alice.use(known.buy(10**6))],
        "the same by an interface": lambda: [alice.use(open_.buy(10**6))],
        "a wallet deploys a shop": deploy,
        "a factory deploys it": lambda: [alice.use(factory.create("USD", "GOLD"))],
    }
    seconds: dict[str, list[float]] = {name: [] for name in ways}
    receipts = {}
    for _ in range(1 + ROUNDS):  # the first round makes the proving keys
        for name, send in ways.items():
            with net.undo():
                before = time.process_time()
                receipts[name] = send()
                seconds[name].append(time.process_time() - before)
    for name, sent in receipts.items():
        constraints, vbytes = sum(r.constraints for r in sent), sum(r.vsize for r in sent)
        cpu = 1_000 * statistics.median(seconds[name][1:])
        print(f"{name:26} {constraints:6,} constraints {vbytes:6,} vB {cpu:6.0f} ms")


if __name__ == "__main__":
    with grail.local(4, 3) as network:
        main(network)
