"""The steps of `grail.compare` in a CPU second: now, in an earlier release, and in curvesim.

    python benchmarks/compare.py [--earlier PYTHON] [--curvesim PYTHON] [--steps N] [--year]

`--earlier` is an interpreter that has an earlier checkout, and `--curvesim` one that has curvesim.
Each side runs in a process of its own, on the same prices. The sides take turns, and a figure is
the median of their rounds. curvesim has no traders, so the last case has only the arbitrageur.
curvesim has two rows: its bare arbitrageur, and its pipeline with metrics such as ours.
`--case` chooses cases by a part of their names.
`--year` also plays 525,600 minutes, and shows the time of a step and the peak memory.
"""

from __future__ import annotations

import argparse
import json
import logging
import resource
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

STEPS, ROUNDS, RESERVE = 500, 3, 10**12

PAIR = ("A", "B")

CASES = {"Pool": 0.01, "StableSwap": 0.001, "StableSwap, no traders": 0.001}
"""The volatility of each case."""


def in_grail(case: str, prices: list[float]) -> tuple[float, float]:
    """Return the CPU seconds of a comparison, and the pool's result against holding."""
    import grail

    sys.path.append(str(Path(grail.__file__).parents[2] / "examples" / "apps"))
    from stable_swap import StableSwap

    alice = grail.simulate().wallet("alice")
    for name in "AB":
        alice.issue(10**18, name)
    if case == "Pool":
        pool = alice.deploy(grail.Pool(asset_a="A", asset_b="B", fee=30), a=RESERVE, b=RESERVE)
    else:
        pool = alice.deploy(StableSwap(token0="A", token1="B"), amount=RESERVE)
    traders = None if "no traders" in case else grail.Traders()
    grail.compare([pool], prices[:2], progress=False)
    began = time.process_time()
    [columns] = grail.compare([pool], prices, traders=traders, progress=False).measured.values()
    return time.process_time() - began, columns["result"][-1]


def make_curvesim_pool() -> Any:
    """Return curvesim's pool with the gallery's amplification, fee and reserves."""
    from curvesim.pool.sim_interface import SimCurvePool

    pool = SimCurvePool(A=50, D=2 * RESERVE * 10**12, n=2, fee=10**7, admin_fee=0)
    coins = {"names": [*PAIR], "addresses": ["0xA", "0xB"]}
    pool.metadata = {"symbol": "AB", "chain": "mainnet", "coins": coins}
    return pool


def in_curvesim(_: str, prices: list[float]) -> tuple[float, float]:
    """The same for curvesim's pool and its simple arbitrageur. It logs no measures here."""
    from curvesim.pipelines.simple.trader import SimpleArbitrageur

    pool = make_curvesim_pool()
    trader, first = SimpleArbitrageur(pool), [*pool.balances]
    began = time.process_time()
    for price in prices[1:]:
        trader.process_time_sample({PAIR: price})
    spent = time.process_time() - began
    now, held = (a * prices[-1] + b for a, b in (pool.balances, first))
    return spent, float(now / held - 1)


def in_curvesim_with_metrics(_: str, prices: list[float]) -> tuple[float, float]:
    """The same for curvesim's simple pipeline. Its default metrics have the depth of each step."""
    import pandas as pd
    from curvesim.metrics import init_metrics
    from curvesim.pipelines.common import DEFAULT_METRICS
    from curvesim.pipelines.simple.strategy import SimpleStrategy
    from curvesim.templates.price_samplers import PriceSample

    class Sampler(list[Any]):
        prices: Any

    logging.disable(logging.INFO)
    times = pd.date_range("2026-01-01", periods=len(prices) - 1, freq="h")
    sampler = Sampler(
        PriceSample(at, {PAIR: price}) for at, price in zip(times, prices[1:], strict=True)
    )
    sampler.prices = pd.DataFrame({PAIR: prices[1:]}, index=times)
    pool = make_curvesim_pool()
    first = [*pool.balances]
    strategy = SimpleStrategy(init_metrics(DEFAULT_METRICS, pool=pool))
    began = time.process_time()
    strategy(pool, None, sampler)
    spent = time.process_time() - began
    now, held = (a * prices[-1] + b for a, b in (pool.balances, first))
    return spent, float(now / held - 1)


PEERS = {"curvesim": in_curvesim, "curvesim with metrics": in_curvesim_with_metrics}


def measured(python: str, side: str, case: str, prices: list[float]) -> Any:
    """Run one side in a new process. Returns its seconds, its result and its peak memory in MB."""
    command = [python, __file__, "--side", side, "--case", case]
    done = subprocess.run(
        command, input=json.dumps(prices).encode(), stdout=subprocess.PIPE, check=True
    )
    return json.loads(done.stdout)


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("--earlier", "--curvesim", "--side", "--case"):
        parser.add_argument(name)
    parser.add_argument("--year", action="store_true")
    parser.add_argument("--steps", type=int, default=STEPS)
    given = parser.parse_args()
    if given.side:
        run = PEERS.get(given.side, in_grail)
        found = run(given.case, json.load(sys.stdin))
        peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        print(json.dumps([*found, peak / (10**6 if sys.platform == "darwin" else 10**3)]))
        return
    import grail

    for case, volatility in CASES.items():
        if (given.case or "") not in case:
            continue
        prices = grail.random_walk(given.steps, volatility=volatility)
        sides = {"now": sys.executable, "earlier": given.earlier}
        if "no traders" in case:
            sides |= dict.fromkeys(PEERS, given.curvesim)
        rounds = [
            {side: measured(python, side, case, prices) for side, python in sides.items() if python}
            for _ in range(ROUNDS)
        ]
        for side in rounds[0]:
            speed = statistics.median(given.steps / each[side][0] for each in rounds)
            ratio = statistics.median(each[side][0] / each["now"][0] for each in rounds)
            print(
                f"{case:23} {side:21} {speed:6,.0f} steps a second, {ratio:5.2f} times the time; "
                f"result {rounds[0][side][1]:.4%}"
            )
    for steps in (52_560, 525_600) if given.year else ():
        prices = grail.random_walk(steps, volatility=0.0007)
        seconds, _, peak = measured(sys.executable, "now", "Pool", prices)
        print(f"{steps:,} steps: {1_000 * seconds / steps:.2f} ms each, {peak:.0f} MB at the peak")


if __name__ == "__main__":
    main()
