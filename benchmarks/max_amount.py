"""The CPU time of a search for "max" on the gallery's lending market, beside a plain preview.

    python benchmarks/max_amount.py simulation
    python benchmarks/max_amount.py chain

The chain is a local network with one operator and simulated proofs. Each time is the fastest of
three previews; a preview of "max" is a search and a plain preview.
"""

from __future__ import annotations

import argparse
import sys
import time
from pathlib import Path
from typing import Any

import grail

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "examples" / "apps"))

from lending_market import Market


def measure_preview(market: Any, wallet: Any, action: str, *arguments: object) -> float:
    """Return the CPU seconds of the fastest of three previews."""
    seconds = []
    for _ in range(3):
        start = time.process_time()
        market.preview(wallet, market.action(action), *arguments)
        seconds.append(time.process_time() - start)
    return min(seconds)


def run_benchmark(net: Any) -> None:
    """Supply, borrow, repay and withdraw the largest amounts, and print a line for each."""
    alice, bob, olga = map(net.wallet, ("alice", "bob", "olga"))
    usd = alice.issue("200_000 USD", "USD", decimals=6).token
    eth, btc = (bob.issue(f"7.12345678 {name}", name, decimals=8).token for name in ("ETH", "WBTC"))
    market = alice.deploy(Market(reserves=[usd, eth, btc], oracle=olga))
    olga.set_price(market, "2000 USD per ETH", "60000 USD per WBTC")
    lender, borrower = (wallet.use(market.join()).opened[0].serial for wallet in (alice, bob))
    alice.use(market.supply(lender, usd, "50_000 USD"))
    alice.transfer(usd, "1000 USD", bob)
    for action, token in (("supply", eth), ("borrow", usd), ("repay", usd), ("withdraw", eth)):
        net.mine(10)
        plain = measure_preview(market, bob, action, borrower, token, 1_000)
        with_search = measure_preview(market, bob, action, borrower, token, "max")
        print(f'{action:8}  a number {plain:.3f} s, "max" {with_search:.3f} s')
        bob.use(market.action(action), borrower, token, "max")


def main() -> None:
    """Run the benchmark on the kind of network that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("network", choices=["simulation", "chain"])
    is_chain = parser.parse_args().network == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        run_benchmark(net)


if __name__ == "__main__":
    main()
