"""The CPU time of an exchange's card as its history grows, beside a pandas DataFrame's display.

    python benchmarks/cards.py simulation 60 1000000
    python benchmarks/cards.py chain 60 300

The chain is a local network with one operator and simulated proofs. "first" is a card whose prices
are not cached; "again" is the fastest of three more. The DataFrame has a row for each call.
"""

from __future__ import annotations

import argparse
import gc
import time
from typing import Any

import pandas as pd

import grail
from grail import U64, Call, PooledApp, Token, action


class Exchange(PooledApp):
    """A constant-product exchange."""

    gold: Token
    usd: Token
    trades = grail.Trades("gold", "usd", "sell")

    def start(self, tx: Call, reserve: U64) -> None:
        """Take both reserves."""
        tx.pay_in(self.gold, reserve)
        tx.pay_in(self.usd, reserve)

    @action
    def sell(self, tx: Call, token: Token, amount: U64) -> None:
        """Sell one token for the other."""
        other = self.usd if token == self.gold else self.gold
        tx.pay_out(other, self.holds(other) * amount // (self.holds(token) + amount))
        tx.pay_in(token, amount)


def measure_display(result: Any) -> tuple[float, str]:
    """Return the milliseconds of CPU time for a result's text and HTML, and the HTML."""
    gc.collect()
    start = time.process_time()
    repr(result)
    html = result._repr_html_()
    return 1_000 * (time.process_time() - start), html


def run_benchmark(net: Any, sizes: list[int]) -> None:
    """Trade up to each number of calls, and print a line for it."""
    alice = net.wallet("alice")
    tokens = [alice.issue(10**15, name).token for name in ("GOLD", "USD")]
    pool = alice.deploy(Exchange(gold=tokens[0], usd=tokens[1]), reserve=10**10)
    measure_display(pool)  # loads modules and styles
    calls = 0
    for size in sorted(sizes):
        for index in range(calls, size):
            alice.use(pool.sell(tokens[index % 2], 10**7))
        calls = size
        first, html = measure_display(pool)
        again = min(measure_display(pool)[0] for _ in range(3))
        frame = pd.DataFrame({name: range(size) for name in ("height", "gold", "usd")})
        peer = min(measure_display(frame)[0] for _ in range(3))
        print(
            f"{size:>9,} calls: first {first:.0f} ms, again {again:.0f} ms, "
            f"{again / peer:.0f} times pandas' {peer:.1f} ms; {len(html.encode()):,} bytes, "
            f"{'with' if '<svg' in html else 'without'} a chart"
        )


def main() -> None:
    """Run the benchmark that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("network", choices=["simulation", "chain"])
    parser.add_argument("calls", type=int, nargs="+")
    options = parser.parse_args()
    if options.network == "simulation":
        run_benchmark(grail.simulate(), options.calls)
    else:
        with grail.local(1, 1, proofs=False, automine=True) as net:
            run_benchmark(net, options.calls)


if __name__ == "__main__":
    main()
