"""Three recipes with several actions of one app, in one transaction and in separate ones.

    python benchmarks/stages.py             on grail.local(), with four operators
    python benchmarks/stages.py --devnet    on the devnet that `grail devnet up` has started

Proofs are real. CPU time is the median of the rounds after the first, which makes the proving keys.
It is that of this process: on a devnet the wallet alone, and otherwise with the operators. The time
on the clock includes the operators and the node. The devnet must not have these tokens yet.
"""

from __future__ import annotations

import argparse
import statistics
import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import grail
from grail.examples.apps.lending_market import Market
from grail.examples.apps.uniswap_v2 import Pair
from grail.examples.apps.uniswap_v3 import PoolV3, price_to_root

RECIPES = "deposit_one_token", "move_range", "leverage"


class Sample(NamedTuple):
    """What one run of a recipe has cost."""

    transactions: int
    vbytes: int
    cpu_seconds: float
    seconds: float


class Recipes:
    """The apps, and the recipes. Each sends its calls to a wallet, or to a `together` block."""

    def __init__(self, net: grail.Connection) -> None:
        self.wallet = wallet = net.wallet("alice")
        net.faucet(wallet, 10**7)
        names = "USD", "GOLD", "ETH"
        self.usd, self.gold, eth = (wallet.issue(10**12, name).token for name in names)
        net.mine()
        pair = {"token0": self.gold, "token1": self.usd}
        self.v2 = wallet.deploy(Pair(**pair, keeper=wallet), amount0=10**10, amount1=10**10)
        self.v3 = wallet.deploy(PoolV3(**pair, root=price_to_root(1, (0, 0)), fee=500, spacing=10))
        self.oracle = grail.Oracle()
        self.collaterals = self.gold, eth
        self.market = wallet.deploy(Market(reserves=[self.usd, self.gold, eth], oracle=self.oracle))
        net.mine()
        wallet.use(self.v3.mint(-600, 600, 10**9))
        lender, self.account = (wallet.use(self.market.join()).opened[0].serial for _ in range(2))
        wallet.use(self.market.supply(lender, self.usd, 10**9))
        net.mine()

    def deposit_one_token(self, sender: Any) -> None:
        """Buy gold in the v2 pair, and deposit it there with dollars."""
        bought = sender.swap(self.v2, self.usd, 10**6)
        sender.add_liquidity(self.v2, bought.amount_out, 10**6)

    def move_range(self, sender: Any) -> None:
        """Move the only position of the v3 pool to a narrower range."""
        removed = sender.remove_liquidity(self.v3, "max").gets
        amounts = removed[self.gold], removed[self.usd]
        sender.add_liquidity(self.v3, *amounts, prices=("0.99 USD", "1.01 USD"))

    def leverage(self, sender: Any) -> None:
        """Supply gold, and then three times borrow dollars, buy gold and supply that."""
        market = self.market
        prices = [self.oracle.sign(market, 10**8, of=token) for token in self.collaterals]
        held = 10**6
        for _ in range(3):
            sender.use(market.supply(self.account, self.gold, held))
            loan = sender.use(market.borrow(self.account, self.usd, held * 3 // 4, *prices))
            held = sender.swap(self.v2, self.usd, loan.gets[self.usd]).amount_out
        sender.use(market.supply(self.account, self.gold, held))


def measure(
    net: grail.Connection, wallet: grail.Wallet, recipe: Callable[[Any], None], *, together: bool
) -> Sample:
    """Run a recipe once, and confirm it."""
    receipt_count = len(net.receipts)
    cpu_start, start = time.process_time(), time.monotonic()
    if together:
        with wallet.together() as block:
            recipe(block)
    else:
        recipe(wallet)
    seconds = time.process_time() - cpu_start, time.monotonic() - start
    receipts = net.receipts[receipt_count:]
    net.mine()
    return Sample(len(receipts), sum(receipt.vsize for receipt in receipts), *seconds)


def print_table(net: grail.Connection, names: Sequence[str], rounds: int) -> None:
    """Print each recipe's figures: in one transaction, in separate ones, and their ratio."""
    recipes = Recipes(net)
    for recipe in (getattr(recipes, name) for name in names):
        samples: dict[bool, list[Sample]] = {True: [], False: []}
        for _ in range(1 + rounds):
            for together, runs in samples.items():
                runs.append(measure(net, recipes.wallet, recipe, together=together))
        print(recipe.__name__.replace("_", " "))
        for name in Sample._fields:
            staged, separate = (
                statistics.median(getattr(run, name) for run in runs[1:])
                for runs in samples.values()
            )
            print(
                f"  {name:14}{staged:10,.5g}{separate:10,.5g}{staged / separate:8.2f}", flush=True
            )


def main() -> None:
    """Read the options, and run the benchmark."""
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--devnet", action="store_true", help="use the running devnet")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", choices=RECIPES)
    options = parser.parse_args()
    with grail.connect(progress=False) if options.devnet else grail.local(4, 3) as net:
        print(f"{'':16}{'together':>10}{'separate':>10}{'ratio':>8}")
        print_table(net, [options.only] if options.only else RECIPES, options.rounds)


if __name__ == "__main__":
    main()
