"""A random market: prices and orders from a seed, which are the same for every exchange."""

from __future__ import annotations

import math
import random
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import accumulate
from typing import Any, NamedTuple

from grail.comparison import cells
from grail.comparison.prices import MAX_MOVE
from grail.display.user_input import as_given, whole
from grail.errors import InvalidInput

MAX_STEPS = 1_000_000


def _real(name: str, given: Any, least: float, most: float) -> float:
    """Check an option that is a number. Raises `InvalidInput`."""
    found = None if isinstance(given, str) else cells.number(given, ".")
    if found is None or not least <= found <= most:
        raise InvalidInput(
            f"{name}: got {as_given(given)}, expected a number from {least:,} to {most:,}",
            hint="write a share as a fraction: 0.01 is 1 %" if most <= 1 else "",
        )
    return found


def random_walk(
    steps: int = 365, *, volatility: float = 0.01, drift: float = 0.0, seed: int = 0
) -> list[float]:
    """A geometric Brownian motion: the price 1, and the price after each step.

    `volatility` is the standard deviation of one step's log return, and `drift` is one step's
    expected return. The same seed gives the same prices.
    """
    steps = int(_real("steps", whole(steps, "steps"), 1, MAX_STEPS))
    sigma = _real("volatility", volatility, 0, 1)
    mean = math.log1p(_real("drift", drift, -0.5, 1)) - sigma**2 / 2
    chance = random.Random(f"prices {seed}")  # noqa: S311 -- no secret
    logs = [*accumulate((chance.gauss(mean, sigma) for _ in range(steps)), initial=0.0)]
    if max(logs) - min(logs) > math.log(MAX_MOVE):
        raise InvalidInput(
            f"the walk moves the price more than {MAX_MOVE:,}-fold",
            hint="volatility and drift are those of one step: lower them, or take fewer steps",
        )
    return [*map(math.exp, logs)]


class Order(NamedTuple):
    """A trader's wish. `size` is a share of the first exchange's starting value."""

    sells: bool
    size: float
    tolerance: float


@dataclass(frozen=True, kw_only=True)
class Traders:
    """Traders who buy or sell at random, and stay away if an exchange is too dear.

    - `per_step`: the mean number of orders in a step. They arrive as a Poisson process.
    - `size`: the median order, as a share of the first exchange's starting value. It is log-normal.
    - `tolerance`: how much worse than the market's price a trader accepts, on average. It is
      exponential, so at this cost 37 % of them still trade.
    """

    per_step: float = 1.0
    size: float = 0.001
    tolerance: float = 0.01
    seed: int = 0

    def __post_init__(self) -> None:
        for name, most in (("per_step", 10_000), ("size", 1), ("tolerance", 1)):
            object.__setattr__(self, name, _real(name, getattr(self, name), 0, most))

    def orders(self) -> Iterator[list[Order]]:
        """The orders of each step, without end."""
        chance = random.Random(f"traders {self.seed}")  # noqa: S311 -- no secret
        wait = chance.expovariate(1) if self.per_step else math.inf
        while True:
            step, wait = [], wait - self.per_step
            while wait < 0:
                size = self.size * chance.lognormvariate(0, 1)
                tolerance = self.tolerance * chance.expovariate(1)
                step.append(Order(chance.random() < 0.5, size, tolerance))
                wait += chance.expovariate(1)
            yield step
