"""A random market: prices and orders from a seed, which are the same for every exchange."""

from __future__ import annotations

import math
import random
import secrets
from collections.abc import Iterator
from dataclasses import dataclass
from importlib import import_module
from itertools import accumulate
from typing import Any, NamedTuple

from grail.comparison import cells
from grail.comparison.prices import MAX_MOVE
from grail.display.plain_data import write_to_yaml_as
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


def fixed_seed(seed: Any) -> Any:
    """A seed that can be used again. As in NumPy, None is fresh, and a generator is drawn from.

    Raises `InvalidInput` for an object whose text is only its address.
    """
    if seed is None:
        return secrets.randbits(128)
    if isinstance(seed, random.Random):
        return seed.getrandbits(128)
    if type(seed).__module__.startswith("numpy.random"):
        source = import_module("numpy.random")
        generator = seed if isinstance(seed, source.RandomState) else source.default_rng(seed)
        return int.from_bytes(generator.bytes(16))
    if not isinstance(seed, str) and " at 0x" in f"{seed}":
        raise InvalidInput(
            f"seed: got {type(seed).__name__}, expected a number, a text, a generator or None"
        )
    return seed


class Walk(list[float]):
    """The prices of `random_walk`. `given` has its arguments, for other walks of the same kind."""

    given: dict[str, Any]


write_to_yaml_as(Walk, list)


def random_walk(
    steps: int = 365, *, volatility: float = 0.01, drift: float = 0.0, seed: Any = 0
) -> list[float]:
    """A geometric Brownian motion: the price 1, and the price after each step.

    `volatility` is the standard deviation of one step's log return, and `drift` is one step's
    expected return. The same number or text as `seed` gives the same prices. None gives fresh
    ones, and a generator of NumPy or `random` is drawn from.
    """
    steps = int(_real("steps", whole(steps, "steps"), 1, MAX_STEPS))
    sigma = _real("volatility", volatility, 0, 1)
    mean = math.log1p(_real("drift", drift, -0.5, 1)) - sigma**2 / 2
    seed = fixed_seed(seed)
    chance = random.Random(f"prices {seed}")  # noqa: S311 -- no secret
    logs = [*accumulate((chance.gauss(mean, sigma) for _ in range(steps)), initial=0.0)]
    if max(logs) - min(logs) > math.log(MAX_MOVE):
        raise InvalidInput(
            f"the walk moves the price more than {MAX_MOVE:,}-fold",
            hint="volatility and drift are those of one step: lower them, or take fewer steps",
        )
    walk = Walk(map(math.exp, logs))
    walk.given = {"steps": steps, "volatility": volatility, "drift": drift, "seed": seed}
    return walk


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
    - `seed`: as that of `random_walk`. None and a generator are replaced by a number at once.
    """

    per_step: float = 1.0
    size: float = 0.001
    tolerance: float = 0.01
    seed: Any = 0

    def __post_init__(self) -> None:
        object.__setattr__(self, "seed", fixed_seed(self.seed))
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
