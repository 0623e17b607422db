"""How often the 95 % intervals of `grail.study` hold the true figure. It needs no simulation.

    python benchmarks/intervals.py [--trials N] [--sigma SIGMA]

A run has a loss with a given chance, and that loss is log-normal, by default with a sigma of 1. A
safer setting has the same loss in half of those runs, and none in the others. A mean counts only in
the trials in which a study would show its interval; their share is in brackets.
"""

from __future__ import annotations

import argparse
import math
import random
from collections import Counter
from statistics import NormalDist

from grail.comparison import estimates

CASES = [(runs, chance) for runs in (40, 100, 1_000) for chance in (0.03, 0.1, 0.3, 1.0)]
LEVEL = 0.95


def run_trial(rng: random.Random, runs: int, chance: float, sigma: float) -> dict[str, bool | None]:
    """Return whether each interval holds the truth, or None if it is not shown."""
    losses = [rng.lognormvariate(0, sigma) if rng.random() < chance else 0.0 for _ in range(runs)]
    safer_losses = [loss if rng.random() < 0.5 else 0.0 for loss in losses]
    hits = [float(loss > 0) for loss in losses]
    safer_hits = [float(loss > 0) for loss in safer_losses]
    changes = [safer - loss for safer, loss in zip(safer_losses, losses, strict=True)]
    mean = chance * math.exp(sigma**2 / 2)
    tail = (1 - LEVEL) / chance
    quantile = math.exp(NormalDist(0, sigma).inv_cdf(1 - tail)) if tail < 1 else 0.0
    figures = {
        "share": (estimates.estimate_share(hits), chance),
        "change of a share": (estimates.estimate_share_difference(safer_hits, hits), -chance / 2),
        "95 % quantile": (estimates.estimate_quantile(losses, LEVEL), quantile),
        "mean": (estimates.estimate_skewed_mean(losses), mean),
        "change of a mean": (estimates.estimate_skewed_mean(changes), -mean / 2),
    }
    return {
        name: None if math.isnan(low) else low <= truth <= high
        for name, ((_, low, high), truth) in figures.items()
    }


def main() -> None:
    """Print the coverage of each interval in each case."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--trials", type=int, default=2_000)
    parser.add_argument("--sigma", type=float, default=1)
    options = parser.parse_args()
    trials = options.trials
    rng = random.Random(0)  # noqa: S311 -- no secret
    for runs, chance in CASES:
        results = [run_trial(rng, runs, chance, options.sigma) for _ in range(trials)]
        cells = []
        for name in results[0]:
            counts = Counter(result[name] for result in results)
            shown = trials - counts[None]
            cell = f"{counts[True] / shown:.0%}" if shown >= trials / 20 else "hidden"
            cells.append(f"{name} {cell}" + f" [{shown / trials:.0%}]" * (0 < shown < trials))
        print(f"{runs:,} runs, losses in {chance:.0%}: {', '.join(cells)}")


if __name__ == "__main__":
    main()
