"""How the cost of calls grows: CPU time in a small network, and in one ten times as large.

    python benchmarks/growth.py                 everything
    python benchmarks/growth.py coins apps      some of it
    python benchmarks/growth.py --calls         count calls of functions in place of seconds

The last column is how many times longer the larger network takes. Ten is in proportion; more is a
fault. Proofs are off: their cost does not depend on the size of the network. Counts are almost
the same in each run, while times vary with the machine's load and with its processor's caches.

Both networks must do the same kinds of work. So the operators audit each block's uses of apps at
once (`mine`), and a connection begins with empty caches, as in a new process (`empty_caches`).
"""

from __future__ import annotations

import argparse
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import lru_cache

from lockers import Lockers

import grail
from grail_devnet.bootstrap.faucet import Faucet
from grail_devnet.local.connection import LocalConnection

Timed = Callable[[str], AbstractContextManager[None]]

OUTPUTS = 1_000
"""Coins that one transaction makes."""

BEFORE_A_BLOCK = 10
"""Transactions that may wait for the same block."""

CACHE = type(lru_cache(int))
"""The class of functions with a cache."""


def mine(net: LocalConnection) -> None:
    """Mine a block, and let the operators audit the histories that it confirms.

    Hosts do that every few seconds. A small network would end before its first audit.
    """
    net.mine()
    for operator in net.network.operators:
        assert operator.host is not None
        service = operator.host.service
        assert service.auditor is not None
        net.portal.call(service.follower.sync)  # the enclave needs the block's header first
        net.portal.call(service.auditor.audit_queued_anchors)


def empty_caches() -> None:
    """Empty the SDK's caches of limited size, such as that of valid proofs.

    They would hold all of a small network, but only the end of a large one.
    """
    modules = [module for name, module in sys.modules.copy().items() if name.startswith("grail.")]
    for module in modules:
        for each in list(vars(module).values()):
            if isinstance(each, CACHE) and each.cache_parameters()["maxsize"]:
                each.cache_clear()


def coins(net: LocalConnection, many: int, timed: Timed) -> None:
    """Measures a wallet that was paid so many times."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    faucet = Faucet(net.network.node, net.session.load_faucet())
    with timed("receive all"):
        for first in range(0, many, OUTPUTS):
            paid = [(alice.address, 20_000)] * min(OUTPUTS, many - first)
            net.portal.call(faucet.pay, paid)
        alice.balance()
    with timed("balance"):
        alice.balance()
    with timed("coins"):
        alice.coins()
    with timed("pay"):
        alice.pay(50_000, bob)
    with timed("merge"):
        alice.merge()
        alice.balance()  # a merge reads its transactions from the mempool, except the last one
    with timed("balance after a block"):
        net.mine()
        alice.balance()


def blocks(net: LocalConnection, many: int, timed: Timed) -> None:
    """Measures a chain of so many blocks."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    with timed("travel, and issue"):
        net.travel(many)
        alice.issue(1_000, "GOLD")
        mine(net)  # hosts read new headers once a second; a short journey would end before that
    with timed("mine one"):
        net.mine()
    with timed("pay"):
        alice.pay(50_000, bob)
    with timed("issue"):
        alice.issue(1_000, "MORE")
    with timed("undo"), net.undo():
        net.mine()
    empty_caches()
    with timed("connect"):
        net.connect()


def users(net: LocalConnection, many: int, timed: Timed) -> None:
    """Measures so many wallets, each of which is paid and pays."""
    with timed("begin"):
        wallets = [net.wallet(f"user{number}") for number in range(many)]
    with timed("each pays the next"):
        for number, wallet in enumerate(wallets):
            wallet.pay(50_000, wallets[number - 1])
            if not number % BEFORE_A_BLOCK:
                net.mine()
    net.mine()
    with timed("ten on one coin"):
        for _ in range(10):
            wallets[0].pay(1_000, wallets[1])
    with timed("all balances"):
        net.balances()


def apps(net: LocalConnection, many: int, timed: Timed) -> None:
    """Measures so many apps, each used once."""
    alice = net.wallet("alice")
    gold = alice.issue(1_000_000, "GOLD").token
    net.mine()
    with timed("deploy all"):
        found = []
        for number in range(many):
            found.append(alice.deploy(Lockers, token=gold, name=f"LOCK{number}"))
            net.mine()
    with timed("use each"):
        for app in found:
            alice.use(app.lock, 10)
            mine(net)
    empty_caches()
    with timed("connect and use one"):
        net.connect().wallet("alice").use(found[0].lock, 10)


def guarded(net: LocalConnection, many: int, timed: Timed) -> None:
    """Measures an app with so many guarded coins."""
    alice = net.wallet("alice")
    gold = alice.issue(1_000_000, "GOLD").token
    net.mine()
    app = alice.deploy(Lockers, token=gold, name="LOCK")
    net.mine()
    with timed("open all"):
        for number in range(many):
            alice.use(app.lock, 10)
            if not number % BEFORE_A_BLOCK:
                mine(net)
        mine(net)
    with timed("positions"):
        found = app.positions
    with timed("close one"):
        alice.use(app.unlock, found[0])
    with timed("history"):
        app.history()
    empty_caches()
    with timed("connect"):
        net.connect()


SMALL = {coins: 1_000, blocks: 10_000, users: 20, apps: 5, guarded: 100}
"""What is measured, and the smaller size of each."""


def count_calls() -> Callable[[], float]:
    """Count calls of Python and C functions, here and in new threads. Returns the counter."""
    calls = 0

    def count(_frame: object, event: str, _argument: object) -> None:
        nonlocal calls
        calls += event in ("call", "c_call")

    threading.setprofile(count)
    sys.setprofile(count)
    return lambda: calls


def measured(
    what: Callable[[LocalConnection, int, Timed], None], many: int, clock: Callable[[], float]
) -> dict[str, float]:
    """How far the clock advances in each step, in a network of its own."""
    spent: dict[str, float] = {}

    @contextmanager
    def timed(name: str) -> Iterator[None]:
        before = clock()
        yield
        spent[name] = clock() - before

    with grail.local(proofs=False) as net:
        what(net, many, timed)
    return spent


def main() -> None:
    """Print a line for each step, at both sizes."""
    names = {what.__name__: what for what in SMALL}
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("what", nargs="*", metavar=f"{{{','.join(names)}}}")
    parser.add_argument("--calls", action="store_true", help="count calls in place of seconds")
    given = parser.parse_args()
    chosen = given.what or list(names)
    for name in chosen:
        if name not in names:
            parser.error(f"got {name!r}, expected {', '.join(names)}")
    with grail.local(proofs=False) as net:  # load all modules first: that is not measured
        guarded(net, 1, lambda _: contextmanager(lambda: (yield))())
    clock = count_calls() if given.calls else time.process_time
    shown = "{:12,}" if given.calls else "{:11.3f}s"
    for name in chosen:
        few = SMALL[names[name]]
        small, large = (measured(names[name], many, clock) for many in (few, 10 * few))
        print(f"\n{name:24}{few:>12,}{10 * few:>12,}     times")
        for step, before in small.items():
            after = large[step]
            both = shown.format(before) + shown.format(after)
            print(f"  {step:22}{both}{after / before:10.1f}", flush=True)


if __name__ == "__main__":
    main()
