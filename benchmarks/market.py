"""The CPU time of `grail.Market` and `grail.compare`: now, in an earlier release, and in demeter.

    python benchmarks/market.py [--earlier PYTHON] [--demeter PYTHON] [--steps N] [--only PART]

`--earlier` is an interpreter that has an earlier checkout, and `--demeter` one with zelos-demeter.
Each side runs in a process of its own. The sides take turns, and a figure is the median of their
rounds. The parts are:

- month: a market on Uniswap v2, v3 and the built-in pool, and on two other sets of exchanges; with
  the runs of app code for each trade, and whether the earlier release makes the same trades.
- oracle: a market with only an oracle, beside a plain loop that does the same.
- liquidator: a crash over 200 loans with a cheap test of each loan's fields, beside trials of all
  loans. Both must make the same liquidations.
- workers: the wall time of `grail.study` on two workers and on one. It needs two idle cores.
- compare: `grail.compare` on each kind of pool, with the largest change of a final figure.
- recorded: a recorded swap on v3, beside one of demeter's minute bars.
- growth: time and memory at ten times the steps.

`benchmarks/compare.py` measures StableSwap beside curvesim.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import logging
import math
import random
import statistics
import subprocess
import sys
import time
import tracemalloc
import warnings
from collections.abc import Callable
from decimal import Decimal
from functools import partial
from typing import Any

MONTH, DAY_OF_MINUTES, ROUNDS = 4_320, 1_440, 3
LOANS, CRASH_STEPS = 200, 24
SATS, DOLLARS, PRICE = 10 * 10**8, 950_000 * 10**6, 95_000

COMPARED = ("v3", "v2", "Pool", "StableSwap", "v3 with 30 ranges", "weighted", "RangePool")
MARKETS = (("v2", "v3", "Pool"), ("v3 with 30 ranges", "v2"), ("StableSwap", "weighted"))
FIGURES = ("volume", "arbitrage", "fees", "impermanent loss", "result", "LVR", "depth")


def deploy_pools(*kinds: str) -> dict[str, Any]:
    """Deploy these kinds of pool in one simulation."""
    import grail
    from grail.examples.apps.concentrated_liquidity import Q96, RangePool
    from grail.examples.apps.stable_swap import StableSwap
    from grail.examples.apps.uniswap_v2 import Pair
    from grail.examples.apps.uniswap_v3 import PoolV3, price_to_root
    from grail.examples.apps.weighted_pool import WeightedPool

    sim = grail.simulate()
    alice = sim.wallet("alice")
    btc, usd = sim.zkbtc, alice.issue("90_000_000 USD", "USD", decimals=6).token
    sim.mint(btc, "500 BTC", to=alice)
    for name in "AB":
        alice.issue(10**18, name)

    def deploy(kind: str) -> Any:
        if kind == "v2":
            pair = Pair(token0=btc, token1=usd, keeper=alice)
            return alice.deploy(pair, amount0=SATS, amount1=DOLLARS)
        if kind == "Pool":
            return alice.deploy(grail.Pool(asset_a=btc, asset_b=usd, fee=30), a=SATS, b=DOLLARS)
        if kind == "StableSwap":
            return alice.deploy(StableSwap(token0="A", token1="B"), amount=10**12)
        if kind == "weighted":
            weighted = WeightedPool(token0="A", token1="B", weight=80)
            return alice.deploy(weighted, amount0=4 * 10**12, amount1=10**12)
        if kind == "RangePool":
            pool = alice.deploy(RangePool(token0="A", token1="B", root=Q96))
            alice.use(pool.add(-3_000, 3_000, 10**13))
            return pool
        root = price_to_root(PRICE, (8, 6))
        pool = alice.deploy(PoolV3(token0=btc, token1=usd, root=root, fee=500, spacing=10))
        rng = random.Random(0)  # noqa: S311 -- no secret
        ranges = [("5 BTC", 70_000, 130_000)]
        ranges += (
            ("0.2 BTC", rng.randint(80_000, 94_000), rng.randint(96_000, 110_000))
            for _ in range(29 if "ranges" in kind else 0)
        )
        for amount, low, high in ranges:
            prices = f"{low} USD", f"{high} USD"
            alice.add_liquidity(alice.quote_add_liquidity(pool, amount, prices=prices))
        return pool

    return {kind: deploy(kind) for kind in kinds}


def time_call(function: Callable[[], Any]) -> tuple[float, Any]:
    """Return a call's CPU seconds and its result."""
    began = time.process_time()
    result = function()
    return time.process_time() - began, result


def run_month(steps: int, kinds: list[str]) -> dict[str, Any]:
    """Time a market at 0.2 % a block with its final results, and count the runs of app code."""
    import grail
    from grail.contract.execution.plain.app import PlainApp

    fee_rate = 0 if "StableSwap" in kinds else 2  # its tokens have no price in bitcoin
    walk = grail.random_walk(steps, volatility=0.002)
    market = grail.Market(deploy_pools(*kinds), walk, fee_rate=fee_rate)
    run = PlainApp.run
    app_runs = 0

    def count_run(*arguments: Any, **options: Any) -> Any:
        nonlocal app_runs
        app_runs += 1
        return run(*arguments, **options)

    PlainApp.run = count_run  # type: ignore[method-assign]
    seconds, _ = time_call(lambda: market.run(progress=False).wallets)
    trades = sum(not trade.problem for trade in market.trades)
    digest = hashlib.sha256(repr([*market.trades]).encode()).hexdigest()
    return {"seconds": seconds, "runs": app_runs / trades, "trades": digest}


def deploy_stablecoin(sim: Any) -> None:
    """Deploy the gallery's stablecoin, with one loan."""
    from grail.examples.apps.stablecoin import Stable

    bob, olga = sim.wallet("bob"), sim.wallet("olga")
    dai = bob.deploy(Stable(btc=sim.zkbtc, oracle=olga, least=1), name="DAI", decimals=6)
    olga.set_price(dai, f"{PRICE} DAI per BTC")
    sim.mint(sim.zkbtc, "1 BTC", to=bob)
    bob.use(dai.adjust(bob.use(dai.open()).returned, "1 BTC", "10_000 DAI"))


def play_stablecoin(sim: Any, prices: list[float], _rng: object = None) -> dict[str, float]:
    """Let a market set each price, while the borrower tops up in every tenth block."""
    import grail

    bob, dai = sim.wallet("bob"), sim.app("DAI")
    sim.mint(sim.zkbtc, len(prices), to=bob)
    start = f"{PRICE} DAI per BTC"
    market = grail.Market(sim, prices, start=start, oracle=sim.wallet("olga"), fee_rate=0)
    market.on_step(lambda step: step.number % 10 or bob.use(dai.top_up(1, 1)))
    return {"result": market.run(progress=False).wallets["bob"]["result"]}


def run_oracle(steps: int, is_plain_loop: bool) -> dict[str, float]:
    """Time `play_stablecoin`, or the loop that a user would write instead."""
    import grail

    sim = grail.simulate(automine=False)
    deploy_stablecoin(sim)
    prices = grail.random_walk(steps, volatility=0.002)
    play_stablecoin(sim.copy(), prices[:2])  # loads the modules

    def loop() -> None:
        bob, olga, dai = sim.wallet("bob"), sim.wallet("olga"), sim.app("DAI")
        sim.mint(sim.zkbtc, len(prices), to=bob)
        for step, price in enumerate(prices[1:], 1):
            sim.mine()
            olga.set_price(dai, f"{PRICE * price:.6f} DAI per BTC")
            if step % 10 == 0:
                bob.use(dai.top_up(1, 1))

    seconds, _ = time_call(loop if is_plain_loop else partial(play_stablecoin, sim, prices))
    return {"seconds": seconds}


def run_study(runs: int, workers: int) -> dict[str, float]:
    """Return the wall time of a study of months, with the start of its workers."""
    import joblib

    import grail

    sim = grail.simulate()
    deploy_stablecoin(sim)
    prices = grail.random_walk(MONTH, volatility=0.002)
    began = time.perf_counter()
    with joblib.parallel_config(n_jobs=workers):
        grail.study(play_stablecoin, prices, runs=runs, sim=sim, progress=False)
    return {"seconds": time.perf_counter() - began}


def run_liquidator(steps: int, has_filter: bool) -> dict[str, Any]:
    """Time a market whose liquidator tries each loan, or only those near their limit."""
    import lenders

    import grail

    sim = lenders.start_lender(lenders.Lender, LOANS)
    app = sim.app("LEND")
    prices = [math.exp(-0.008 * step) for step in range(steps + 1)]
    market = grail.Market(
        sim.app("V2"), prices, traders=None, oracle=sim.wallet("olga"), fee_rate=0
    )

    def liquidate_if_near_limit(loan: Any) -> Any:
        is_near = loan.units / 1e6 > 0.8 * market.prices["ETH"]  # each loan holds 1 ETH
        return app.liquidate(loan) if is_near else None

    market.add_liquidator(app, liquidate_if_near_limit if has_filter else app.liquidate)
    seconds, _ = time_call(partial(market.run, progress=False))
    return {"seconds": seconds, "liquidations": market.liquidations}


def run_growth(steps: int) -> dict[str, float]:
    """Time a market of the two cheap pools, and measure the memory that another one keeps."""
    import grail

    walk = grail.random_walk(steps, volatility=0.002)
    timed, traced = (grail.Market(deploy_pools("v2", "Pool"), walk) for _ in range(2))
    seconds, _ = time_call(partial(timed.run, progress=False))
    tracemalloc.start()
    traced.run(progress=False)
    return {"seconds": seconds, "bytes": tracemalloc.get_traced_memory()[1]}


def run_compare(steps: int, kind: str) -> dict[str, float]:
    """Time a comparison of one pool, and return its final figures too."""
    import grail

    pools = deploy_pools(kind)
    walk = grail.random_walk(steps, volatility=0.002)
    grail.compare(pools, walk[:2], progress=False)
    seconds, result = time_call(partial(grail.compare, pools, walk, progress=False))
    return {"seconds": seconds} | {name: result.measured[kind][name][-1] for name in FIGURES}


def make_minute_prices(steps: int) -> list[float]:
    """Return prices that move by 0.05 % in a step."""
    rng = random.Random(0)  # noqa: S311 -- no secret
    prices = [float(PRICE)]
    for _ in range(steps):
        prices.append(prices[-1] * math.exp(rng.gauss(0, 0.0005)))
    return prices


def run_recorded(steps: int) -> dict[str, float]:
    """Time a replay of one swap for each price."""
    import grail

    prices = make_minute_prices(steps)
    market = grail.Market(deploy_pools("v3"), prices, traders="recorded", fee_rate=0)
    return {"seconds": time_call(partial(market.run, progress=False))[0]}


def run_demeter(steps: int) -> dict[str, float]:
    """Time demeter's backtest of the same range, with one minute bar for each price."""
    import pandas as pd
    from demeter import Actuator, MarketInfo, Strategy, TokenInfo
    from demeter.uniswap import UniLpMarket, UniV3Pool

    logging.disable(logging.INFO)
    btc, usd = TokenInfo("btc", 8), TokenInfo("usdc", 6)
    market = UniLpMarket(MarketInfo("v3"), UniV3Pool(btc, usd, 0.05, usd))
    ticks = [round(math.log(price / 100, 1.0001)) for price in make_minute_prices(steps)]
    amounts = {"inAmount0": 10**7, "inAmount1": 10**10, "netAmount0": 0, "netAmount1": 0}
    bars = pd.DataFrame(
        {"openTick": ticks[:-1], "closeTick": ticks[1:]}
        | {"lowestTick": list(map(min, ticks, ticks[1:]))}
        | {"highestTick": list(map(max, ticks, ticks[1:]))}
        | {name: [Decimal(units)] * steps for name, units in amounts.items()}
        | {"currentLiquidity": [Decimal(10**13)] * steps},
        index=pd.date_range("2026-01-01", periods=steps, freq="min"),
    )
    market.add_statistic_column(bars)
    market.data = bars

    class OneRange(Strategy):  # type: ignore[misc]
        def initialize(self) -> None:
            market.add_liquidity(70_000, 130_000)

    actuator = Actuator()
    actuator.broker.add_market(market)
    actuator.broker.set_balance(btc, 5)
    actuator.broker.set_balance(usd, 5 * PRICE)
    actuator.strategy = OneRange()
    actuator.set_price(market.get_price_from_data())
    return {"seconds": time_call(partial(actuator.run, print_result=False))[0]}


SIDES: dict[str, Callable[..., dict[str, Any]]] = {
    "month": run_month,
    "oracle": run_oracle,
    "liquidator": run_liquidator,
    "study": run_study,
    "growth": run_growth,
    "compare": run_compare,
    "recorded": run_recorded,
    "demeter": run_demeter,
}


def measure(python: str, side: str, *arguments: object) -> Any:
    """Run one side in a new process, and return its figures."""
    command = [python, __file__, "--side", json.dumps([side, *arguments])]
    done = subprocess.run(command, capture_output=True, check=False, text=True)
    if done.returncode:
        sys.exit(done.stderr)
    return json.loads(done.stdout.splitlines()[-1])


def print_ratio(
    label: str, rounds: int, steps: int, now: Callable[[], Any], other: Callable[[], Any] | None
) -> None:
    """Print the time of a step, and how many times as long the other side takes."""
    pairs = [(now(), other and other()) for _ in range(rounds)]
    milliseconds = statistics.median(1_000 * own["seconds"] / steps for own, _ in pairs)
    line = f"{label:28} {milliseconds:5.2f} ms a step"
    if other is not None:
        ratio = statistics.median(theirs["seconds"] / own["seconds"] for own, theirs in pairs)
        line += f"; the other takes {ratio:5.2f} times as long"
        own, theirs = pairs[0]
        changes = {name: abs(own[name] / theirs[name] - 1) for name in FIGURES if theirs.get(name)}
        if "trades" in own:
            line += f"; {own['runs']:.1f} and {theirs['runs']:.1f} runs for each trade"
            line += "; equal trades" if own["trades"] == theirs["trades"] else "; OTHER TRADES"
        if "liquidations" in own:
            is_equal = own["liquidations"] == theirs["liquidations"]
            line += f"; {len(own['liquidations'])} {'equal' if is_equal else 'OTHER'} liquidations"
        if changes:
            name = max(changes, key=changes.__getitem__)
            line += f"; {name} differs by {changes[name]:.2%}"
    print(line)


def main() -> None:
    """Print the figures."""
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("--earlier", "--demeter", "--side"):
        parser.add_argument(name)
    parser.add_argument(
        "--only",
        choices=["month", "oracle", "liquidator", "workers", "compare", "recorded", "growth"],
    )
    parser.add_argument("--steps", type=int, default=MONTH // 10, help="of a comparison")
    parser.add_argument("--runs", type=int, default=200, help="of the study")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    options = parser.parse_args()
    if options.side:
        warnings.simplefilter("ignore")
        side, *arguments = json.loads(options.side)
        print(json.dumps(SIDES[side](*arguments)))
        return
    now = partial(measure, sys.executable)
    for kinds in MARKETS if options.only in (None, "month") else ():
        steps = MONTH if kinds == MARKETS[0] else options.steps
        earlier = options.earlier and partial(measure, options.earlier, "month", steps, kinds)
        month = partial(now, "month", steps, kinds)
        print_ratio(", ".join(kinds), options.rounds, steps, month, earlier)
    if options.only in (None, "oracle"):
        market, loop = (partial(now, "oracle", MONTH, is_loop) for is_loop in (False, True))
        print_ratio("an oracle, beside a loop", options.rounds, MONTH, market, loop)
    if options.only in (None, "liquidator"):
        filtered, plain = (partial(now, "liquidator", CRASH_STEPS, flag) for flag in (True, False))
        print_ratio("a liquidator with a filter", options.rounds, CRASH_STEPS, filtered, plain)
    if options.only in (None, "workers"):
        one, two = (now("study", options.runs, workers)["seconds"] for workers in (1, 2))
        print(f"a study takes {one:.1f} s on one worker, and {two / one:.2f} of that on two")
    for kind in COMPARED if options.only in (None, "compare") else ():
        arguments = "compare", options.steps, kind
        earlier = options.earlier and partial(measure, options.earlier, *arguments)
        label = f"compare, {kind}"
        print_ratio(label, options.rounds, options.steps, partial(now, *arguments), earlier)
    if options.only in (None, "recorded"):
        demeter = options.demeter and partial(measure, options.demeter, "demeter", DAY_OF_MINUTES)
        recorded = partial(now, "recorded", DAY_OF_MINUTES)
        print_ratio("a recorded swap", options.rounds, DAY_OF_MINUTES, recorded, demeter)
    if options.only in (None, "growth"):
        short, long = now("growth", MONTH // 4), now("growth", 10 * MONTH // 4)
        print(
            f"ten times the steps take {long['seconds'] / short['seconds']:.1f} times the time, "
            f"and {long['bytes'] / short['bytes']:.1f} times the memory"
        )


if __name__ == "__main__":
    main()
