"""The CPU time of a quote on a chain, with and without the class, beside a simulated quote.

    python benchmarks/quotes.py
    python benchmarks/quotes.py uniswap_v2

A quote reads the pool's state, finds the payment for an exact output, and formats the result. The
chain is a local network with one operator. Each time is the fastest of several quotes.
"""

from __future__ import annotations

import sys
import time
import timeit
from pathlib import Path
from typing import Any

import grail

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "examples" / "apps"))

from concentrated_liquidity import Q96, RangePool
from uniswap_v2 import Pair
from uniswap_v3 import PoolV3

NAMES = ("uniswap_v2", "concentrated_liquidity", "uniswap_v3")


def deploy_pool(net: Any, name: str) -> Any:
    """Deploy an exchange of the gallery with liquidity, at a price of 1."""
    alice = net.wallet("alice")
    gold, usd = (alice.issue(10**12, token).token for token in ("GOLD", "USD"))
    if name == "uniswap_v2":
        pair = Pair(token0=gold, token1=usd, keeper=alice)
        return alice.deploy(pair, amount0=10**11, amount1=10**11)
    if name == "uniswap_v3":
        pool = alice.deploy(PoolV3(token0=gold, token1=usd, root=Q96, fee=3_000, spacing=60))
        alice.use(pool.mint(-6_000, 6_000, 10**11))
    else:
        pool = alice.deploy(RangePool(token0=gold, token1=usd, root=Q96))
        alice.use(pool.add(-6_000, 6_000, 10**11))
    return pool


def measure_quote(pool: Any, token: Any, repeats: int) -> float:
    """Return the CPU milliseconds of the fastest quote."""
    timer = timeit.Timer(lambda: str(pool.quote(token, buy=10**9)), timer=time.process_time)
    return 1_000 * min(timer.repeat(repeats, number=1))


def main(names: list[str]) -> None:
    """Print a row for each exchange."""
    if unknown := sorted(set(names) - set(NAMES)):
        sys.exit(f"no such exchange: {', '.join(unknown)}; choose among {', '.join(NAMES)}")
    print(f"{'exchange':24} simulated, ms  by class, ms  ratio  by circuit, ms")
    for name in names or NAMES:
        simulated = measure_quote(deploy_pool(grail.simulate(), name), "USD", 10)
        with grail.local(1, 1, proofs=False, automine=True) as net:
            pool = deploy_pool(net, name)
            by_class = measure_quote(pool, "USD", 10)
            with net.connect() as other:
                by_circuit = measure_quote(other.app(pool.contract), net.token("USD"), 2)
        ratio = by_class / simulated
        print(f"{name:24} {simulated:13.1f} {by_class:13.1f} {ratio:6.2f} {by_circuit:15,.0f}")


if __name__ == "__main__":
    main(sys.argv[1:])
