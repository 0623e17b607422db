"""The seeds of walks and traders: what a user may pass, and the seed of each of many runs."""

from __future__ import annotations

import random
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from importlib import import_module
from typing import Any

from grail.errors import InvalidInput

# Traders take their run from the simulation, but `random_walk()` has no argument that knows it.
_DEFAULT_WALK_SEED: ContextVar[Any] = ContextVar("the seed of a walk without seed=", default=0)


def resolve_seed(seed: Any) -> Any:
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
            f"seed: got {type(seed).__name__}, expected a number, a string, a generator or None"
        )
    return seed


def derive_run_seed(base_seed: Any, seed: Any, run: int) -> Any:
    """The seed of a run's walk or traders. The first run of the seed 0 keeps their own."""
    return base_seed if (f"{seed}", run) == ("0", 0) else f"{base_seed}, seed {seed}, run {run}"


def resolve_walk_seed(seed: Any) -> Any:
    """As `resolve_seed`. An omitted seed is `...`, and means 0, or the seed of a study's run."""
    return _DEFAULT_WALK_SEED.get() if seed is ... else resolve_seed(seed)


@contextmanager
def seed_walks_for_run(seed: Any, run: int) -> Iterator[None]:
    """Give a run's seed to each walk that this thread creates without `seed=`."""
    reset_token = _DEFAULT_WALK_SEED.set(derive_run_seed(0, seed, run))
    try:
        yield
    finally:
        _DEFAULT_WALK_SEED.reset(reset_token)
