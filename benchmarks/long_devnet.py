"""CPU time of a call on an open connection, as a devnet's history grows.

    python benchmarks/long_devnet.py             after 100, 500 and 2,000 calls
    python benchmarks/long_devnet.py 100 300     after other numbers of calls

The devnet has one operator and Bitcoin Core. Each call increments a counter with a real proof, and
is followed by a block. A row is the mean of the next 100 calls, in milliseconds.

Hosts also work on timers, so a call costs them more if it takes longer. On a busy machine, compare
only rows with a similar wall time.
"""

from __future__ import annotations

import argparse
import signal
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import psutil

import grail
from grail_devnet import Devnet

SAMPLE_CALLS = 100
"""Number of calls in one row. They must span many rounds of the host's timers."""

ROLES = {"host": "host", "enclave": "enclave", "bitcoind": "node"}
"""The column for each kind of a devnet's processes."""


class Counter(grail.PooledApp):
    """Counts its calls."""

    count: grail.U64

    @grail.action
    def increment(self, tx: Any) -> None:  # noqa: ARG002
        """Add one."""
        self.count += 1


def read_clocks(devnet: Devnet) -> dict[str, float]:
    """Return the CPU seconds of each role so far, their total, and the wall clock."""
    seconds = {"wallet": time.process_time()} | dict.fromkeys(ROLES.values(), 0.0)
    for process in devnet.processes():
        if role := ROLES.get(process.name.partition("/")[2]):
            times = psutil.Process(process.pid).cpu_times()
            seconds[role] += times.user + times.system
    return seconds | {"total": sum(seconds.values()), "wall time": time.monotonic()}


def measure_calls(devnet: Devnet, call: Callable[[], None]) -> dict[str, float]:
    """Make `SAMPLE_CALLS` calls. Returns the milliseconds per call on each clock."""
    before = read_clocks(devnet)
    for _ in range(SAMPLE_CALLS):
        call()
    after = read_clocks(devnet)
    return {name: 1_000 * (after[name] - before[name]) / SAMPLE_CALLS for name in before}


def deploy_counter(net: grail.Connection) -> Callable[[], None]:
    """Deploy the app. Returns a function that calls it, and mines a block."""
    alice = net.wallet("alice")
    net.faucet(alice, 100_000_000)
    counter = alice.deploy(Counter, count=0, name="COUNTER")
    net.mine()

    def call() -> None:
        alice.use(counter.increment)
        net.mine()

    return call


def print_row(label: str, values: Mapping[str, float]) -> None:
    """Print a line of the table."""
    print(f"{label:14}" + "".join(f"{value:11.2f}" for value in values.values()), flush=True)


def print_growth(devnet: Devnet, call: Callable[[], None], sizes: Sequence[int]) -> None:
    """Print a row after each number of calls, and the ratio of the last row to the first."""
    print(f"{'calls before':14}" + "".join(f"{name:>11}" for name in read_clocks(devnet)))
    rows = []
    call_count = 0
    for size in sorted(sizes):
        while call_count < size:
            call()
            call_count += 1
        rows.append(measure_calls(devnet, call))
        print_row(f"{call_count:,}", rows[-1])
        call_count += SAMPLE_CALLS
    print_row("last / first", {name: rows[-1][name] / first for name, first in rows[0].items()})


def main() -> None:
    """Start a devnet, print the table, and end the devnet."""
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("calls", nargs="*", type=int, default=[100, 500, 2_000])
    options = parser.parse_args()
    for number in (signal.SIGTERM, signal.SIGHUP):  # end the devnet, as Ctrl-C does
        signal.signal(number, signal.default_int_handler)
    with Devnet(operators=1, quorum=1) as devnet, grail.connect(devnet.name, progress=False) as net:
        print_growth(devnet, deploy_counter(net), options.calls)


if __name__ == "__main__":
    main()
