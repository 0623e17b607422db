"""Keeps the user's own simulations, the originals, apart from the runs that play on copies.

A function in a notebook easily uses a global wallet, which belongs to an original. So the originals
that a function refers to are found beforehand, each run checks that they have not changed, and any
change is undone. A worker gets them in one pickle with the function, and can check them too.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import BinaryIO

import cloudpickle

from grail.simulation.apps import Running
from grail.simulation.engine.world import Deployed
from grail.simulation.network import Simulation
from grail.studies.workers import pickle_user_code_by_value


class _SimulationFinder(cloudpickle.Pickler):  # type: ignore[misc]
    """Visits all that a worker would get, but does not look into simulations and their apps."""

    def __init__(self, file: BinaryIO) -> None:
        super().__init__(file)
        self.simulations = dict[Simulation, None]()

    def persistent_id(self, value: object) -> str | None:
        if isinstance(value, Simulation):
            self.simulations[value] = None
        return "omitted" if isinstance(value, Simulation | Deployed) else None


def find_simulations(user_code: object) -> list[Simulation]:
    """Return the simulations that functions refer to, as through a global wallet or app.

    The search ends at the first object that cannot be pickled.
    """
    with open(os.devnull, "wb") as sink, pickle_user_code_by_value():  # noqa: PTH123 -- not a path
        finder = _SimulationFinder(sink)
        with suppress(Exception):  # pickling may run any code
            finder.dump(user_code)
    return [*finder.simulations]


def read_progress(simulations: Sequence[Running]) -> list[tuple[int, ...]]:
    """Return numbers that each transaction, block and price of these simulations changes."""
    worlds = [simulation.world for simulation in simulations]
    return [(world.count, world.height, *map(len, world.prices.values())) for world in worlds]


@contextmanager
def undo_changes(simulations: Iterable[Simulation]) -> Iterator[None]:
    """Restore these simulations when the `with` block ends."""
    with ExitStack() as stack:
        for simulation in simulations:
            stack.enter_context(simulation.undo())
        yield
