"""CPU time of one use of an app in a test: of its proof, and of all the rest, in the same run.

python benchmarks/app_tests.py

Milliseconds, the median of several uses of the lending app in `grail.local()`, each undone. `rest`
is all but the proof: the wallet, four operators, the node. The last column is `rest` divided by
`proof`: the lower it is, the less a test of an app costs besides its proofs.
"""

from __future__ import annotations

import argparse
import statistics
import time
from collections.abc import Callable, Sequence
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

import grail
from grail.apps.lending.bank import Bank
from grail.contract.pipeline.pooled_compiler import describe
from grail.zk import groth16

PRICE = 10_000_000
"""Units of USD for a bitcoin."""


class Proofs:
    """Measures the CPU time of making proofs."""

    def __init__(self) -> None:
        self.seconds = 0.0

    @contextmanager
    def measured(self) -> Any:
        """Measures each proof that is made inside this context."""
        with (
            patch.multiple(groth16.Prover, prove=self._timed(groth16.Prover.prove)),
            patch.multiple(groth16.Simulator, prove=self._timed(groth16.Simulator.prove)),
        ):
            yield

    def _timed(self, real: Callable[..., groth16.Proved]) -> Callable[..., groth16.Proved]:
        def prove(prover: object, inputs: Sequence[int]) -> groth16.Proved:
            begun = time.process_time()
            try:
                return real(prover, inputs)
            finally:
                self.seconds += time.process_time() - begun

        return prove


def uses(net: Any) -> dict[str, Callable[[], object]]:
    """Deploys a bank with a loan. Returns the uses to measure, by name."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    deposit = bob.deposit(2_000_000)
    net.mine(6)
    bob.peg_in(deposit)
    usd = alice.issue(1_000_000_000, "USD").token
    net.mine()
    alice.transfer(usd, 1_000, bob)
    oracle = grail.OracleGroup()
    given = {"asset": usd, "collateral": net.zkbtc, "oracle": oracle, "least": 1_000}
    market = alice.deploy(Bank, **given, price=PRICE, name="LEND")
    net.mine()
    price = oracle.sign(market, PRICE)
    alice.use(market.supply, 100_000_000, price=price)
    bob.use(market.borrow, 70_000, collateral=1_000_000, price=price)
    net.mine()
    [loan], price = market.positions, oracle.sign(market, PRICE)
    return {
        "supply": lambda: alice.use(market.supply, 1_000_000, price=price),
        "withdraw": lambda: alice.use(market.withdraw, 1_000_000),
        "borrow": lambda: bob.use(market.borrow, 7_000, collateral=100_000, price=price),
        "repay": lambda: bob.use(market.repay, loan),
    }


def main() -> None:
    """Print a table with real proofs, and one without."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--repeats", type=int, default=9, help="uses of each action")
    repeats = parser.parse_args().repeats
    begun = time.process_time()
    describe(Bank)
    print(f"the app, compiled or found: {1e3 * (time.process_time() - begun):.0f} ms")
    for proofs in (True, False):
        print(
            f"\n{'real proofs' if proofs else 'proofs left out':18} {'proof':>7} {'rest':>7}  ratio"
        )
        with grail.local(proofs=proofs) as net:
            for name, use in uses(net).items():
                runs = []
                for _ in range(repeats):
                    made = Proofs()
                    with net.undo(), made.measured():
                        begun = time.process_time()
                        use()
                        runs.append((made.seconds, time.process_time() - begun - made.seconds))
                proof, rest = (
                    1e3 * statistics.median(column) for column in zip(*runs, strict=True)
                )
                print(f"  {name:16} {proof:7.1f} {rest:7.1f} {rest / proof:6.1f}")


if __name__ == "__main__":
    main()
