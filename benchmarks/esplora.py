"""The time of Esplora's requests at 1,000 and at 10,000 blocks.

    python benchmarks/esplora.py
    python benchmarks/esplora.py 1000 100000

Each chain is a local network. Every tenth block has a payment to one address, so that its history
grows with the chain. A time is the median of requests over HTTP, which alternate between the
chains. The peer is the tip's hash, the cheapest request.
"""

from __future__ import annotations

import statistics
import sys
import time
from contextlib import ExitStack
from typing import Any

import httpx

import grail

REPEATS = 101
PAYMENT_INTERVAL = 10


def grow_chain(net: Any, height: int) -> dict[str, str]:
    """Mine up to this height. Returns the path of each measured request, by its name."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    txids = []
    while net.height < height:
        txids.append(alice.pay(1_000, alice).txid)
        net.travel(min(PAYMENT_INTERVAL, height - net.height))
    return {
        "tip's hash (peer)": "blocks/tip/hash",
        "ten blocks": "blocks",
        "transaction": f"tx/{txids[0]}",
        "its spends": f"tx/{txids[0]}/outspends",
        "address's totals": f"address/{alice.address}",
        "first page of 25": f"address/{alice.address}/txs",
        "old page of 25": f"address/{alice.address}/txs/chain/{txids[30]}",
        "UTXOs": f"address/{bob.address}/utxo",
    }


def time_request(http: httpx.Client, path: str) -> float:
    """Return the milliseconds of one request."""
    start = time.perf_counter()
    http.get(path).raise_for_status()
    return 1_000 * (time.perf_counter() - start)


def main(heights: list[int]) -> None:
    """Print a row for each request, and a column for each chain."""
    with ExitStack() as stack:
        chains = []
        for height in heights:
            net = stack.enter_context(grail.local(1, 1, proofs=False))
            paths = grow_chain(net, height)
            start = time.process_time()
            url = net.esplora().url
            print(f"first indexing of {height:,} blocks: {time.process_time() - start:.2f} CPU s")
            chains.append((stack.enter_context(httpx.Client(base_url=url, trust_env=False)), paths))
        print(f"{'ms at blocks':20}", *(f"{height:8,}" for height in heights), "   ratio")
        for name in chains[0][1]:
            rounds = [
                [time_request(http, paths[name]) for http, paths in chains] for _ in range(REPEATS)
            ]
            medians = list(map(statistics.median, zip(*rounds, strict=True)))
            cells = (f"{value:8.2f}" for value in (*medians, medians[-1] / medians[0]))
            print(f"{name:20}", *cells)


if __name__ == "__main__":
    main([*map(int, sys.argv[1:])] or [1_000, 10_000])
