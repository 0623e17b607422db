"""Measures an order desk beside direct swaps, at the gallery's Uniswap v2.

    python benchmarks/orders.py devnet 448        a block of orders, and then a slow signer
    python benchmarks/orders.py rounds 200 2000   a keeper's round with so many open orders

The devnet has real proofs, and its keeper is a process that lacks the exchange's class. CPU times
include the wallet, the keeper, the operators and the node. Balances are computed again from
Uniswap's formula.
"""

from __future__ import annotations

import argparse
import gc
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
import timeit
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from itertools import pairwise
from pathlib import Path
from threading import Event
from typing import Any

import psutil

import grail
from grail.errors import ChainFull, Refused
from grail_devnet.devnet import Devnet

ROOT = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(ROOT / "examples" / "apps"), str(ROOT / "tests" / "support")]

from drivers.outside_wallet import OutsideWallet
from uniswap_v2 import Pair

RESERVE, BATCH, ORDERS_PER_USER, SWAPS = 10**10, 32, 16, 12
BLOCK_SECONDS, SIGNING_SECONDS, TIMEOUT_SECONDS = 2, 60, 300


def deploy_desk(net: Any) -> tuple[Any, grail.OrderDesk]:
    """Let alice issue X and Y, and deploy their pool and its desk."""
    alice = net.wallet("alice")
    x, y = (alice.issue(10**12, name).token for name in "XY")
    net.mine()
    pair = Pair(token0=x, token1=y, keeper=alice)
    pool = alice.deploy(pair, amount0=RESERVE, amount1=RESERVE, name="EX")
    net.mine()
    desk = grail.OrderDesk.deploy(net, alice, pool)
    net.mine()
    return pool, desk


def read_cpu(devnet: Devnet, *more_pids: int) -> float:
    """Return the CPU seconds of this process, the devnet and further processes."""
    pids = {os.getpid(), *more_pids, *(process.pid for process in devnet.processes())}
    return float(sum(sum(psutil.Process(pid).cpu_times()[:2]) for pid in pids))


@contextmanager
def run_keeper(wallet: str) -> Iterator[Any]:
    """Run `grail keep`, and end it by SIGKILL."""
    command = [sys.executable, "-P", "-c", "from grail.cli import main; main()", "keep"]
    command += [str(ROOT / "examples" / "keepers" / "orders.py"), "desk=EX", "--wallet", wallet]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def measure_block(devnet: Devnet, net: Any, pool: Any, desk: grail.OrderDesk, count: int) -> None:
    """Print what a swap and an order cost. Making proving keys is left out of both."""
    alice = net.wallet("alice")
    alice.swap(pool, "X", 10_000)
    alice.swap(pool, "Y", 10_000)
    start = read_cpu(devnet)
    swaps = [alice.swap(pool, "XY"[n % 2], 20_000 + n) for n in range(SWAPS)]
    swap_seconds = (read_cpu(devnet) - start) / SWAPS
    print(f"a swap: {swap_seconds:.3f} s, {sum(swap.vsize for swap in swaps) / SWAPS:.0f} vB")

    users = [(net.wallet(f"user{n}"), "XY"[n % 2]) for n in range(count // ORDERS_PER_USER)]
    for user, token in users:
        alice.transfer(token, 10**6, user)
        net.mine()
    rng = random.Random(1)  # noqa: S311 -- sizes of orders
    orders, place_size, start = {}, 0, read_cpu(devnet)
    for user, token in users:
        for units in rng.sample(range(5_000, 50_000), ORDERS_PER_USER):
            receipt = user.place(desk.sell(token, units))
            orders[receipt.txid] = user, token, units
            place_size += receipt.vsize
    place_seconds = (read_cpu(devnet) - start) / len(orders)
    print(f"placing an order: {place_seconds:.3f} s, {place_size / len(orders):.0f} vB")
    net.mine()

    reserves = Counter(pool.state.holds)
    clocks = []
    with run_keeper("dora") as keeper:
        for line in keeper.stdout:
            print(line, end="", file=sys.stderr)
            assert " failed: " not in line
            if " sent " in line:
                clocks.append(read_cpu(devnet, keeper.pid))
                if len(clocks) * BATCH >= len(orders) and not desk.orders():
                    break
            elif "waiting for a block" in line:
                net.mine()
        status = Path(f"/proc/{keeper.pid}/status").read_text()  # psutil has no peak on Linux
        peak = int(status.partition("VmHWM:")[2].split()[0]) * 1_024
    net.mine()
    fill_seconds = statistics.median(b - a for a, b in pairwise(clocks)) / BATCH
    print(f"filling an order: {fill_seconds:.3f} s; the keeper's peak: {peak / 1e6:.0f} MB")
    print(f"CPU time of an order to a swap: {(place_seconds + fill_seconds) / swap_seconds:.2f}")
    check_balances(net, desk, orders, reserves)


def check_balances(net: Any, desk: Any, orders: dict[Any, Any], reserves: Counter[str]) -> None:
    """Print the fills of each block. Raises unless every balance is exactly as computed."""
    due, counts, sizes = Counter[Any](), Counter[int](), Counter[int]()
    for fill in desk.app.history()[1:]:
        tx = net.session.ledger.get_seen_tx(fill.txid)
        batch = [
            orders.pop(txin.outpoint.txid) for txin in tx.inputs if txin.outpoint.txid in orders
        ]
        sold, bought = "XY" if batch[0][1] == "X" else "YX"
        total = sum(units for _, _, units in batch)
        output = 997 * total * reserves[bought] // (1_000 * reserves[sold] + 997 * total)
        reserves.update({sold: total, bought: -output})
        for user, _, units in batch:
            due[user, bought] += units * output // total
        counts[fill.height] += len(batch)
        sizes[fill.height] += tx.vsize
    assert not orders
    assert all(user.balance().units(token) == units for (user, token), units in due.items())
    assert not any(map(net.wallet("dora").balance().units, "XY"))
    for height, count in counts.items():
        print(f"block {height}: {count} orders, {sizes[height] / count:.0f} vB to fill each")
    print("all balances are exact")


def measure_slow_signer(devnet: Devnet, net: Any, pool: Any, desk: grail.OrderDesk) -> None:
    """Sign after a minute, while blocks come and alice swaps. The killed keeper runs again."""
    alice, keys, is_done = net.wallet("alice"), OutsideWallet(), Event()
    carol = net.import_wallet("carol", keys.descriptor)
    net.faucet(carol, 100_000)
    alice.transfer("X", 10**6, carol)
    net.mine()

    def mine_blocks() -> None:
        while not is_done.wait(BLOCK_SECONDS):
            devnet.mine()

    def trade() -> int:
        swaps = 0
        while not is_done.wait(BLOCK_SECONDS):
            with suppress(ChainFull, Refused):
                alice.swap(pool, "XY"[swaps % 2], 50_000)
                swaps += 1
        return swaps

    with run_keeper("dora"), ThreadPoolExecutor() as threads, ExitStack() as stack:
        stack.callback(is_done.set)
        miner, trader = threads.submit(mine_blocks), threads.submit(trade)
        prepared, first_height = carol.prepare.place(desk.sell("X", 10**6)), net.height
        time.sleep(SIGNING_SECONDS)
        receipt, signed_height = carol.submit(keys.sign(prepared.psbt)), net.height
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while desk.status(receipt).state == "open" and time.monotonic() < deadline:
            time.sleep(1)
        last_height = net.height
    miner.result()
    assert desk.status(receipt) == ("filled", carol.balance().units("Y"))
    print(
        f"{len(keys.asked)} signature after {signed_height - first_height} blocks; filled "
        f"{last_height - signed_height} blocks later, beside {trader.result()} swaps"
    )


def run_devnet(count: int, operators: int) -> None:
    """Start a devnet, and run both measurements."""
    with ExitStack() as stack:
        # The user's own devnets are left alone.
        os.environ["XDG_STATE_HOME"] = stack.enter_context(tempfile.TemporaryDirectory())
        devnet = stack.enter_context(Devnet(operators=operators, quorum=operators * 2 // 3 + 1))
        net = stack.enter_context(grail.connect(devnet.file, progress=False, funds=10**7))
        net.wallet("dora")
        pool, desk = deploy_desk(net)
        measure_block(devnet, net, pool, desk, count)
        measure_slow_signer(devnet, net, pool, desk)


def run_rounds(net: Any, counts: Sequence[int]) -> None:
    """Print the median CPU time of a round in which no order meets its limit."""
    _, desk = deploy_desk(net)
    alice = net.wallet("alice")
    for count in counts:
        for n in range(len(desk.orders()), count):
            alice.place(desk.sell("XY"[n % 2], 10_000 + n, min_out=11_000 + n))
            if n % ORDERS_PER_USER == 0:
                net.mine()
        net.mine()
        with desk.serve(net.wallet("dora").keep()) as keeper:
            times = timeit.repeat(keeper.step, gc.enable, time.process_time, repeat=7, number=1)
        assert (len(desk.orders()), keeper.errors) == (count, [])
        print(
            f"{net.name}, {count:,} open orders: {1_000 * statistics.median(times):,.0f} ms",
            flush=True,
        )


def main() -> None:
    """Run one of the two benchmarks."""
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("what", choices=["devnet", "rounds"])
    parser.add_argument("counts", type=int, nargs="+")
    parser.add_argument("--operators", type=int, default=4)
    options = parser.parse_args()
    if options.what == "devnet":
        for count in options.counts:
            run_devnet(count, options.operators)
        return
    for net in (grail.simulate(automine=False), grail.local(1, 1, proofs=False)):
        with net:
            run_rounds(net, sorted(options.counts))


if __name__ == "__main__":
    main()
