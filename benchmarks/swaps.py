"""What `tx.swap` costs, beside a direct call of the same pools: for one swap, and for five.

    python benchmarks/swaps.py

CPU time is the median of five calls. With real proofs, it is that of the wallet and four operators.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Iterator
from typing import Any

import grail
from grail import U64, Call, Pool, Token, action

ROUNDS = 5
SIZE = 5


class Direct(grail.PooledApp):
    """Calls pools whose class it knows."""

    usd: Token
    tokens: list[Token] = [...] * SIZE
    pools: list[Pool] = [...] * SIZE

    @action
    def buy_one(self, tx: Call, amount: U64) -> None:
        """Buy the first token with the sender's dollars."""
        self._buy(tx, 0, amount)

    @action
    def buy_five(self, tx: Call, amount: U64) -> None:
        """Buy each token."""
        for index in range(SIZE):
            self._buy(tx, index, amount)

    def _buy(self, tx: Call, index: int, amount: U64) -> None:
        tx.pay_in(self.usd, amount)
        before = self.holds(self.tokens[index])
        tx.call(self.pools[index].swap(amount, a_to_b=True))
        tx.require(self.holds(self.tokens[index]) - before >= amount // 2, "too little")


class Swapping(grail.PooledApp):
    """Trades on any exchanges."""

    usd: Token
    tokens: list[Token] = [...] * SIZE
    pools: list[grail.Exchange] = [...] * SIZE

    @action
    def buy_one(self, tx: Call, amount: U64) -> None:
        """Buy the first token with the sender's dollars."""
        self._buy(tx, 0, amount)

    @action
    def buy_five(self, tx: Call, amount: U64) -> None:
        """Buy each token."""
        for index in range(SIZE):
            self._buy(tx, index, amount)

    def _buy(self, tx: Call, index: int, amount: U64) -> None:
        tx.pay_in(self.usd, amount)
        tx.swap(self.pools[index], self.usd, amount, get=self.tokens[index], min_out=amount // 2)


def measure(net: grail.Connection) -> Iterator[tuple[str, Any, float]]:
    """Yield the label, a receipt and the CPU milliseconds of each kind of call."""
    alice = net.wallet("alice")
    usd = alice.issue(10**13, "USD").token
    tokens = [alice.issue(10**12, f"T{index}").token for index in range(SIZE)]
    pools = [
        alice.deploy(Pool(asset_a=usd, asset_b=token, fee=30), a=10**10, b=10**10)
        for token in tokens
    ]
    for label, app_class in ("directly", Direct), ("through tx.swap", Swapping):
        app = alice.deploy(app_class(usd=usd, tokens=tokens, pools=pools))
        for count, call in ("one swap", app.buy_one), ("five swaps", app.buy_five):
            seconds = []
            for _ in range(1 + ROUNDS):  # the first round makes the proving keys
                began = time.process_time()
                receipt = alice.use(call(10**6))
                seconds.append(time.process_time() - began)
            yield f"{count}, {label}", receipt, 1_000 * statistics.median(seconds[1:])


def main() -> None:
    """Print a row for each kind of call."""
    simulated = {label: cpu for label, _, cpu in measure(grail.simulate())}
    print(f"{'':28} constraints     vB  simulated ms  proved ms")
    with grail.local(4, 3, automine=True) as net:
        for label, receipt, cpu in measure(net):
            sizes = f"{receipt.constraints:11,} {receipt.vsize:6,}"
            print(f"{label:28} {sizes} {simulated[label]:13.2f} {cpu:10,.0f}", flush=True)


if __name__ == "__main__":
    main()
