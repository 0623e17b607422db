"""Two keepers clear an exchange while one is killed again and again; and what an idle round costs.

    python benchmarks/keeper.py orders 500        a devnet of 4 operators, with real proofs
    python benchmarks/keeper.py idle 100 10000    an idle round after so many earlier calls

Each keeper is a `grail keep` process with a state folder of its own, as on two machines. A block is
mined when the steady keeper has nothing more to send. The books are then computed again in plain
Python, and compared with every balance. An idle round is measured beside `app.history()`, which a
bot without a keeper would call after each block.
"""

from __future__ import annotations

import argparse
import os
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import grail
from grail import SATS, U64, Call, action
from grail.apps.batch.rules import Exchange
from grail.storage.network_file import ELSEWHERE
from grail_devnet.devnet import Devnet

CLEARING = Path(__file__).resolve().parents[1] / "examples" / "keepers" / "clearing.py"

RESERVE, FEE, TIP, FUNDS = 10**10, 30, 1_500, 10**7

EACH = 20
"""The orders of one user, who places them within one block."""

PATIENCE = 900
"""Seconds after which a run without a new block fails."""


class Machine:
    """A state folder with one wallet, and the `grail keep` process that uses it."""

    def __init__(self, home: Path, devnet: Devnet, market: Any) -> None:
        self.home, self.log, self.market = home, home / "log", market
        self.folder = home / devnet.file.folder.relative_to(os.environ["XDG_STATE_HOME"])
        for folder in reversed([self.folder, *self.folder.parents]):
            if folder.is_relative_to(home):
                folder.mkdir(mode=0o700)
        policy = Path(shutil.copy(devnet.file.configuration, self.folder))
        file = replace(devnet.file, folder=self.folder, configuration=policy, manager=ELSEWHERE)
        file.save()
        with grail.connect(file, progress=False) as net:
            self.address, self.script = net.wallet("bot").address, net.wallet("bot").script

    def start(self) -> None:
        """Start the keeper."""
        main = [sys.executable, "-P", "-c", "from grail.cli import main; main()"]
        command = [*main, "keep", str(CLEARING), f"market={self.market.contract}", "-w", "bot"]
        environment = os.environ | {"XDG_STATE_HOME": str(self.home)}
        with self.log.open("a") as log:
            self.process = subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    def kill(self) -> None:
        """End the keeper by SIGKILL."""
        self.process.kill()
        self.process.wait()

    def files(self, step: str) -> set[str]:
        """What the wallet has stored at a step of its calls."""
        if step != "proving":
            return {path.name for path in (self.folder / FOLDERS[step]).glob("?" * 64)}
        with suppress(FileNotFoundError):
            return {(self.folder / "claims.json").read_text()}
        return set()

    def lines(self, text: str) -> int:
        """Count the lines of the log with this text. Raises if the keeper has ended by itself."""
        assert self.process.poll() is None, self.log.read_text()
        return self.log.read_text().count(text)


FOLDERS = {"stored": "unfinished", "broadcast": "sent"}
STEPS = ("stored", "broadcast", "proving")


def place(net: Any, count: int) -> tuple[Any, dict[Any, tuple[Any, str, int]]]:
    """Open an exchange. Returns it, and each order's owner, token and units by its txid."""
    rng, alice, orders = random.Random(1), net.wallet("alice"), {}  # noqa: S311 -- sizes of orders
    usd, eur = (alice.issue(10**12, name).token for name in ("USD", "EUR"))
    net.mine()
    market = alice.deploy(Exchange, asset_a=usd, asset_b=eur, fee=FEE, a=RESERVE, b=RESERVE)
    for number, first in enumerate(range(0, count, EACH)):
        user, token = net.wallet(f"user{number}"), ("USD", "EUR")[number % 2]
        sizes = rng.sample(range(5_000, 50_000), min(EACH, count - first))
        alice.transfer(token, sum(sizes), user)
        for units in sizes:
            receipt = user.place(market, {token: units, SATS: TIP}, least=units * 9 // 10)
            orders[receipt.txid] = user, token, units
        print(f"{len(orders)} orders placed", file=sys.stderr)
    net.mine()
    return market, orders


def clear(net: Any, market: Any, steady: Machine, victim: Machine) -> Counter[str]:
    """Mine until no order is left. Returns the kills of the victim, by the step of its call."""
    kills, full, looked, mined = Counter[str](), 0, 0.0, time.monotonic()
    step, before = STEPS[0], set[str]()
    while True:
        if victim.files(step) - before:
            victim.kill()
            kills[step] += 1
            step = STEPS[kills.total() % len(STEPS)]
            before = victim.files(step)
            victim.start()
        if (now := time.monotonic()) > looked + 2:
            looked, waits = now, steady.lines("waiting for a block")
            assert now < mined + PATIENCE, steady.log.read_text()
            if not market.positions:
                net.mine()
                return kills
            if waits > full:
                full, mined = waits, now
                print(f"block {net.mine()}, after {kills.total()} kills", file=sys.stderr)
        time.sleep(0.01)


def check_books(net: Any, market: Any, orders: dict[Any, Any], machines: Sequence[Machine]) -> None:
    """Print the clearings of each block. Raises unless every balance is exactly as computed."""
    ledger, other = net.session.ledger, {"USD": "EUR", "EUR": "USD"}
    pool, owed, earned = Counter(USD=RESERVE, EUR=RESERVE), Counter[Any](), Counter[str]()
    blocks, waiting = dict[int, list[tuple[int, int]]](), dict(orders)
    for clearing in market.history()[1:]:
        tx = ledger.get_seen_tx(clearing.txid)
        spent = [txin.outpoint for txin in tx.inputs]
        filled = [waiting.pop(at.txid) for at in spent if at.txid in orders]
        for _, token, units in filled:
            pool[token] += units
        total = pool.copy()
        for user, token, units in filled:
            gets = units * (total[other[token]] * (10_000 - FEE) // 10_000) // total[token]
            pool[other[token]] -= gets
            owed[user, other[token]] += gets
        fee = sum(ledger.get_seen_tx(at.txid).outputs[at.vout].sats for at in spent)
        fee -= sum(output.sats for output in tx.outputs)
        [sender] = [each for each in machines if each.script in {o.script for o in tx.outputs}]
        earned[sender.address] += TIP * len(filled) - fee
        blocks.setdefault(clearing.height, []).append((len(filled), tx.vsize))
    assert not waiting
    assert all(market.state.holds[token] == units for token, units in pool.items())
    for (user, token), units in owed.items():
        assert (user.balance().units(token), user.balance().units(other[token])) == (units, 0)
    for each in machines:
        assert (
            sum(coin.sats for coin in ledger.list_coins(each.script))
            == FUNDS + earned[each.address]
        )
        print(f"the {each.home.name} keeper has earned {earned[each.address]:,} sats")
    for height, rows in blocks.items():
        count, size = map(sum, zip(*rows, strict=True))
        print(f"block {height}: {count} orders in {len(rows)} clearings of {size:,} vB in all")
    print("all books are exact")


def run_orders(count: int, operators: int) -> None:
    """Start a devnet, and let two keepers clear so many orders."""
    with ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        os.environ["XDG_STATE_HOME"] = str(home)  # so that the user's own devnets are left alone
        devnet = stack.enter_context(Devnet(operators=operators, quorum=operators * 2 // 3 + 1))
        net = stack.enter_context(grail.connect(devnet.file, progress=False, funds=FUNDS))
        market, orders = place(net, count)
        machines = [Machine(home / name, devnet, market) for name in ("steady", "killed")]
        for each in machines:
            net.faucet(each.address, FUNDS)
        begun = time.monotonic()
        for each in machines:
            each.start()
            stack.callback(each.kill)
        kills = clear(net, market, *machines)
        print(f"{count} orders in {time.monotonic() - begun:.0f} s; kills: {dict(kills)}")
        for each in machines:
            print(f"the {each.home.name} keeper:\n{each.log.read_text()}", file=sys.stderr)
        print(f"errors of handlers: {sum(each.lines(' failed: ') for each in machines)}")
        check_books(net, market, orders, machines)


class Bell(grail.PooledApp):
    """The smallest app with an event."""

    @action
    def ring(self, tx: Call, n: U64) -> None:
        """Emit an event."""
        tx.emit("Rang", n=n)


def milliseconds(call: Callable[[], object], runs: int) -> float:
    """The median CPU time of a call."""
    times = []
    for _ in range(runs):
        begun = time.process_time()
        call()
        times.append(1_000 * (time.process_time() - begun))
    return statistics.median(times)


def run_idle(net: Any, counts: Sequence[int]) -> None:
    """Print the cost of a round without new events, after each of these numbers of calls."""
    fred, keeper = net.wallet("fred"), net.wallet("erin").keep()
    bell, heard = fred.deploy(Bell), list[int]()
    keeper.on_event(bell, "Rang")(lambda event: heard.append(event.n))
    for count in counts:
        for n in range(len(heard), count):
            if n % 4 == 0:
                net.mine()
            fred.use(bell.ring(n))
        net.mine(6)
        assert heard == [*range(count)]
        seen = bell.history(0)
        idle = milliseconds(keeper.step, 101)
        new = milliseconds(lambda seen=seen: bell.history(since=seen), 101)  # type: ignore[misc]
        whole = milliseconds(lambda: [*bell.history()], 3)
        print(
            f"{net.name}, {count:,} calls: an idle round {idle:.3f} ms, history(since=) {new:.3f} "
            f"ms, all rows of history() {whole:,.1f} ms",
            flush=True,
        )


def main() -> None:
    """Run one of the two benchmarks."""
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("what", choices=["orders", "idle"])
    parser.add_argument("counts", type=int, nargs="+")
    parser.add_argument("--operators", type=int, default=4)
    options = parser.parse_args()
    if options.what == "orders":
        for count in options.counts:
            run_orders(count, options.operators)
        return
    for net in (grail.simulate(automine=False), grail.local(1, 1, proofs=False)):
        with net:
            run_idle(net, sorted(options.counts))


if __name__ == "__main__":
    main()
