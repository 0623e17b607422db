"""How many steps an audit takes in a second of CPU time.

    python benchmarks/audit_steps.py uniswap_v2 airdrop

This script runs with release 0.4.0 too, for comparison.
"""

from __future__ import annotations

import runpy
import sys
import time
from itertools import islice
from pathlib import Path
from typing import Any

import grail
from grail.auditing.search import GAMES, Search

GALLERY = Path(__file__).parents[1] / "examples" / "apps"


def audit_steps_per_second(app: type[grail.PooledApp], seconds: float = 2) -> float:
    """Play the audit's random games for about this long, and return their steps per CPU second.

    A step is a call that the app allows or refuses, or a wait. Its time includes the choice of its
    arguments, and the check of all promises after it.
    """
    search: Any = Search(app, 1)
    act, steps = search.chain.execute, 0

    def counted(*given: object) -> object:
        nonlocal steps
        steps += 1
        return act(*given)

    search.chain.execute = counted
    seed, spent, done = 0, 0.0, 0
    while spent < seconds:
        search.begin(seed := seed + 1)
        games = search.play()
        next(games)  # the first game comes with many deployments, which are quick
        before, start = steps, time.process_time()
        list(islice(games, GAMES - 1))
        spent += time.process_time() - start
        done += steps - before
    return done / spent


def gallery_app(name: str) -> type[grail.PooledApp]:
    """Return the app in a file of the gallery."""
    found = runpy.run_path(str(GALLERY / f"{name}.py")).values()
    apps = (c for c in found if isinstance(c, type) and issubclass(c, grail.PooledApp))
    return next(each for each in apps if each is not grail.PooledApp)


if __name__ == "__main__":
    for each in sys.argv[1:] or ["uniswap_v2"]:
        rate = audit_steps_per_second(gallery_app(each))
        print(f"{each}: {rate:,.0f} steps a second, {1e6 / rate:,.0f} µs each")
