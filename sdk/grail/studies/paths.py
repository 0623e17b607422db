"""The prices of many runs. They depend only on the seed and on the run's number."""

from __future__ import annotations

import random
from collections.abc import Iterator
from typing import Any

from grail.calls.user_warnings import warn
from grail.comparison.market import Walk, derive_run_seed
from grail.comparison.price_series import PriceSeries
from grail.comparison.prices import read_relative_prices
from grail.errors import InvalidInput
from grail.user_input.callbacks import check_accepts_arguments
from grail.user_input.quantities import read_integer

MAX_RUNS = 10_000


def validate_runs(runs: object, hint: str = "") -> int:
    """Raise `InvalidInput` for a number of runs that gives no interval, or is too large."""
    if not 2 <= (count := read_integer(runs, "runs")) <= MAX_RUNS:
        raise InvalidInput(f"runs: got {count:,}, expected 2 to {MAX_RUNS:,}", hint=hint)
    return count


class PricePaths:
    """Generates each run's prices: from a walk's arguments, or by a user's function of a seed.

    Any other `prices`, also a walk that was edited, are `fixed`: all runs get them.
    """

    def __init__(self, prices: Any, seed: Any, column: object = None, order: object = None) -> None:
        self._prices = prices
        self._seed = seed
        self._column = column
        self._order = order
        self._hashes = list[int]()
        self.fixed: PriceSeries | None = None
        if callable(prices):
            check_accepts_arguments(prices, "prices", "seed")
        elif not (isinstance(prices, Walk) and prices == prices.generate(prices.given["seed"])):
            self.fixed = read_relative_prices(prices, column, order)

    def generate(self, run: int) -> PriceSeries:
        """Return the prices of one run. Raises `InvalidInput`."""
        if self.fixed is not None:
            return self.fixed
        if isinstance(self._prices, Walk):
            seed = derive_run_seed(self._prices.given["seed"], self._seed, run)
            prices = [*self._prices.generate(seed)]
        else:
            first_seed = random.Random(f"runs {self._seed}").getrandbits(31)  # noqa: S311 -- no secret
            prices = self._prices(first_seed + run)
        return read_relative_prices(prices, self._column, self._order)

    def iter_runs(self, runs: int) -> Iterator[PriceSeries]:
        """Yield the prices of each run. A worker would get a copy of a function's own generator."""
        for run in range(runs):
            series = self.generate(run)
            if self.fixed is None:
                self._hashes.append(hash(tuple(series)))
            yield series

    def generate_again(self, run: int) -> PriceSeries:
        """Return the prices that `iter_runs` has yielded for a run. Raises `InvalidInput`."""
        series = self.generate(run)
        if self.fixed is None and hash(tuple(series)) != self._hashes[run]:
            raise InvalidInput(
                f"prices: the function now gives other prices for run {run}",
                hint="generate the prices only from the seed that it gets, and repeat the study",
            )
        return series

    def warn_of_repeats(self) -> None:
        """Warn if a user's function has given equal prices to several runs."""
        runs = len(self._hashes)
        if callable(self._prices) and (repeats := runs - len(set(self._hashes))):
            warn(
                UserWarning(
                    f"{repeats:,} of {runs:,} runs have the same prices as an earlier one, so the "
                    "intervals may be too narrow: "
                    "generate the prices from the seed that your function gets"
                )
            )
