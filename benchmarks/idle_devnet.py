"""CPU use of an idle devnet, and the time of its calls, side by side with another checkout.

    python benchmarks/idle_devnet.py ../earlier
    python benchmarks/idle_devnet.py ../earlier --operators 4 --rounds 20

Both devnets run at the same time, so they share the machine's load. After the idle period, they
make each call by turns. The other checkout needs a compiled crate in `sdk/grail`.
"""

from __future__ import annotations

import argparse
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psutil
from calls import compared, importing
from running_devnet import command

import grail
from grail_devnet import Devnet
from grail_devnet.bitcoin_core.bitcoind_binary import find

SETTLE_SECONDS = 15
"""Hosts send heartbeats more often just after a start."""

QUICK_CALLS = ("balance", "pay", "mine(1)", "swap", "mine(6)")
SLOW_CALLS = ("restart an operator", "revert", "swap after the revert", "change the roster")


def prepare_calls(net: grail.Connection, devnet: Devnet) -> dict[str, Callable[[], object]]:
    """Create a pool, and return the calls to measure by name."""
    alice = net.wallet("alice")
    net.faucet(alice, 30_000_000)
    gold = alice.issue(10**12, "GOLD").token
    silver = alice.issue(10**12, "SILVER").token
    pool = alice.create_pool(gold, 10**9, silver, 10**9, name="POOL").pool
    net.mine(12)
    devnet.save("pool")

    def restart_operator() -> None:
        net.network.kill("operator-01")
        net.network.restart("operator-01")

    return {
        "balance": alice.balance,
        "pay": lambda: alice.pay(10_000, net.wallet("bob")),
        "swap": lambda: alice.swap(pool, gold, 10_000),
        "mine(1)": net.mine,
        "mine(6)": lambda: net.mine(6),
        "restart an operator": restart_operator,
        "revert": lambda: net.revert("pool"),
        "swap after the revert": lambda: alice.swap(pool, gold, 10_000),
        "change the roster": lambda: net.network.change_roster(
            remove=["operator-02"], add=1, progress=str
        ),
    }


def serve_calls(operators: int) -> None:
    """Start a devnet, and print its folder. Then make each call that standard input names."""
    command("devnet", "up", "--operators", str(operators))
    try:
        with Devnet.attach() as devnet, grail.connect(progress=False) as net:
            calls = prepare_calls(net, devnet)
            print(devnet.file.folder, flush=True)
            for line in sys.stdin:
                started_at = time.monotonic()
                cpu_before = time.process_time()
                calls[line.strip()]()
                print(time.monotonic() - started_at, time.process_time() - cpu_before, flush=True)
    finally:
        command("devnet", "down", "--name", "default")


class Worker:
    """A process that runs `serve_calls` with the packages of one checkout."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        assert process.stdin is not None
        assert process.stdout is not None
        self._requests = process.stdin
        self._replies = process.stdout
        self._folder = Path(self._read_reply())

    def _read_reply(self) -> str:
        return self._replies.readline().strip() or sys.exit("a devnet has failed: see above")

    def time_call(self, name: str) -> dict[str, float]:
        """Make a call, and return its wall-clock time and the caller's CPU time, in seconds."""
        print(name, file=self._requests, flush=True)
        wall, cpu = map(float, self._read_reply().split())
        return {"wall": wall, "CPU": cpu}

    def read_cpu_seconds(self) -> dict[str, float]:
        """Return the CPU time so far of each kind of the devnet's processes, and of all."""
        with Devnet.attach(folder=self._folder) as devnet:
            kinds = {process.pid: process.name.partition("/")[2] for process in devnet.processes()}
            kinds[devnet.file.manager[0]] = "manager"
        seconds = defaultdict[str, float](float)
        for pid, kind in kinds.items():
            times = psutil.Process(pid).cpu_times()
            seconds[kind] += times.user + times.system
        return {**seconds, "all": sum(seconds.values())}


@contextmanager
def start_worker(checkout: Path, operators: int) -> Iterator[Worker]:
    """Run a devnet of this checkout in a state folder of its own."""
    with tempfile.TemporaryDirectory() as folder:
        environment = importing(checkout) | {"XDG_STATE_HOME": folder, "BITCOIND": str(find(print))}
        arguments = [sys.executable, __file__, "--here", "--operators", str(operators)]
        with subprocess.Popen(
            arguments, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as process:
            yield Worker(process)


def print_row(label: str, values: Sequence[float]) -> None:
    """Print this checkout's figure, the other's, and their ratio."""
    ratios = [values[0] / other for other in values[1:] if other]
    print(f"{label:36}" + "".join(f"{value:10.2f}" for value in (*values, *ratios)), flush=True)


def print_idle_cpu(workers: Sequence[Worker], seconds: float) -> None:
    """Leave the devnets alone, and print the share of a core that they use."""
    time.sleep(SETTLE_SECONDS)
    before = [worker.read_cpu_seconds() for worker in workers]
    time.sleep(seconds)
    after = [worker.read_cpu_seconds() for worker in workers]
    for kind in before[0]:
        used = [end[kind] - start[kind] for start, end in zip(before, after, strict=True)]
        print_row(f"idle, % of a core: {kind}", [100 * cpu / seconds for cpu in used])


def print_call_times(workers: Sequence[Worker], names: Sequence[str], rounds: int) -> None:
    """Print the median time of each call."""
    samples = defaultdict[str, dict[Worker, list[float]]](lambda: defaultdict(list))
    for number in range(rounds):
        for worker in workers[:: -1 if number % 2 else 1]:
            for name in names:
                for clock, seconds in worker.time_call(name).items():
                    samples[f"{name}, {clock}"][worker].append(seconds)
    for name, times in samples.items():
        print_row(f"{name} ms", [1_000 * statistics.median(times[worker]) for worker in workers])


def main() -> None:
    """Print a line for each figure."""
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("other", nargs="?", type=Path, help="another checkout of Grail Pro")
    parser.add_argument("--operators", type=int, default=16)
    parser.add_argument("--seconds", type=float, default=60, help="the idle period; 0 skips it")
    parser.add_argument("--rounds", type=int, default=20, help="how often to make each quick call")
    parser.add_argument("--slow-rounds", type=int, default=0, help="restarts and roster changes")
    parser.add_argument("--here", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    for number in (signal.SIGTERM, signal.SIGHUP):  # end the devnets, as Ctrl-C does
        signal.signal(number, signal.default_int_handler)
    if options.here:
        serve_calls(options.operators)
        return
    with ExitStack() as stack:
        workers = [
            stack.enter_context(start_worker(checkout, options.operators))
            for checkout in compared(options.other)
        ]
        print(f"{'':36}{'here':>10}{'other':>10}{'ratio':>10}")
        if options.seconds:
            print_idle_cpu(workers, options.seconds)
        print_call_times(workers, QUICK_CALLS, options.rounds)
        print_call_times(workers, SLOW_CALLS, options.slow_rounds)


if __name__ == "__main__":
    main()
