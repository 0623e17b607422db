"""The CPU time of a liquidity quote and of listing positions, in the gallery's Uniswap v3.

    python benchmarks/liquidity.py

The peer is the pool's own quote for an exact output, which also searches by trial runs. The chain
is a local network with one operator. Each time is the fastest of several runs.
"""

from __future__ import annotations

import sys
import time
import timeit
from collections.abc import Callable
from pathlib import Path
from typing import Any

import grail

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "examples" / "apps"))

from uniswap_v3 import PoolV3, price_to_root

RANGE = "60_000 USD", "70_000 USD"
POSITION_COUNTS = 20, 200


def deploy_pool(net: Any) -> Any:
    """Deploy a pool at 65,000 USD per BTC, in which alice has one position."""
    alice = net.wallet("alice")
    usd = alice.issue(10**14, "USD", decimals=6).token
    net.mint(net.zkbtc, "10 BTC", alice)
    root = price_to_root(65_000, (8, 6))
    pool = alice.deploy(PoolV3(token0=net.zkbtc, token1=usd, root=root, fee=3_000, spacing=60))
    alice.add_liquidity(pool, "1 BTC", prices=RANGE)
    return pool


def measure(call: Callable[[], object]) -> float:
    """Return the CPU milliseconds of the fastest call, with the text of its result."""
    timer = timeit.Timer(lambda: str(call()), timer=time.process_time)
    return 1_000 * min(timer.repeat(5, number=1))


def print_quotes(label: str, alice: Any, pool: Any) -> None:
    """Print the times of a liquidity quote and of a swap's quote."""
    own = measure(lambda: alice.quote_add_liquidity(pool, "1 BTC", prices=RANGE))
    peer = measure(lambda: pool.quote("USD", buy="0.1 BTC"))
    print(f"{label:10} liquidity quote {own:6.1f} ms, swap quote {peer:6.1f} ms: {own / peer:.2f}")


def main() -> None:
    """Print the quotes' times on both networks, and the time to list a simulation's positions."""
    sim = grail.simulate()
    alice, pool = sim.wallet("alice"), deploy_pool(sim)
    print_quotes("simulated", alice, pool)
    for count in POSITION_COUNTS:
        for index in range(len(pool.state.deposits), count):
            prices = f"{60_000 - 100 * index} USD", f"{70_000 + 100 * index} USD"
            alice.add_liquidity(pool, "0.01 BTC", prices=prices)
        listing = measure(lambda: alice.liquidity(pool))
        print(f"listing {count:3} positions {listing:6.1f} ms, or {listing / count:.2f} ms each")
    with grail.local(1, 1, proofs=False, automine=True) as net:
        print_quotes("local", net.wallet("alice"), deploy_pool(net))


if __name__ == "__main__":
    main()
