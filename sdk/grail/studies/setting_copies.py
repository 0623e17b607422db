"""Gives each run its own copy of a setting, so that no strategy carries state into the next run.

A setting is pickled once, and unpickled for each run. Unlike `deepcopy`, that also copies the state
of a closure. Some objects stay out of the pickle, as *references*, which each run resolves:

- A simulation becomes the run's copy of it, and so its apps and wallets become the run's.
- A walk is drawn anew, with the run's seed.
- Classes, modules, plain functions and deployed rules stay the objects that they are.
"""

from __future__ import annotations

import io
import pickle
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from types import FunctionType, ModuleType
from typing import Any, Self

import cloudpickle

from grail.comparison.market import Walk, Walks
from grail.errors import InvalidInput
from grail.simulation.engine.world import Deployed
from grail.simulation.network import Simulation
from grail.studies.paths import is_unedited_walk, redraw_walk
from grail.studies.settings import Setting, format_setting


class StartSimulations:
    """A copy of each simulation that runs start from: `sim=`, and any other one in the settings."""

    def __init__(self, original: Simulation | None) -> None:
        self.copies = dict[Simulation, Simulation]()
        self.main: Simulation | None = None
        if original is not None:
            self.main = self.copy_once(original)

    def copy_once(self, original: Simulation) -> Simulation:
        """Return the copy of one of the user's simulations. Raises `InvalidInput`."""
        if original in self.copies:
            return self.copies[original]
        if original.hooks:
            raise InvalidInput(
                "study: the simulation has a keeper, which the copies of the runs would lack",
                hint="call keeper.stop(), and start the keeper inside the study's function",
            )

        # The run's wallets would trade on such an app, while its handle shows another state.
        network_id = original.world.directory.network_id
        if self.main is not None and self.main.world.directory.network_id == network_id:
            raise InvalidInput(
                "vary: got an app or a wallet of another copy of the simulation, "
                "expected one of sim=",
                hint='take it from the simulation that you pass as sim=, as in sim.app("POOL")',
            )
        self.copies[original] = original.copy()
        return self.copies[original]


@dataclass(frozen=True)
class FrozenSetting:
    """A setting as it was when the study began."""

    label: str
    pickled: bytes
    references: Sequence[object]

    @classmethod
    def from_setting(cls, setting: Setting, starts: StartSimulations) -> Self:
        """Raises `InvalidInput` for a setting that cannot be copied."""
        label = format_setting(setting)
        buffer = io.BytesIO()
        pickler = _SettingPickler(buffer)
        try:
            pickler.dump(setting)
        except Exception as error:  # pickling may run any code
            raise InvalidInput(
                f"vary: cannot copy the setting {label} for each run: {error}",
                hint="vary a name or a number, and create the object inside the study's function",
            ) from error

        references = [
            starts.copy_once(value) if isinstance(value, Simulation) else value
            for value in pickler.references
        ]
        return cls(label, buffer.getvalue(), references)

    def copy_for_run(
        self, seed: Any, run: int, simulations: Mapping[Simulation | None, Simulation]
    ) -> Setting:
        """Return a new copy. `simulations` has the copies that the run has already."""

        def resolve(value: object) -> object:
            if isinstance(value, Walk | Walks):
                return redraw_walk(value, seed, run)
            if not isinstance(value, Simulation):
                return value
            sim = simulations[value] if value in simulations else value.copy()
            sim.study_run = seed, run
            return sim

        setting: Setting = _SettingUnpickler(self.pickled, [*map(resolve, self.references)]).load()
        return setting


def _is_reference(value: object) -> bool:
    if isinstance(value, FunctionType):
        return not value.__closure__
    if type(value) is object:  # a sentinel has nothing but its identity
        return True
    return isinstance(value, type | ModuleType | Simulation | Deployed) or is_unedited_walk(value)


class _SettingPickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Writes an index into `references` instead of each such object."""

    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file)
        self.references = list[object]()
        self._indices = dict[int, int]()

    def persistent_id(self, value: object) -> int | None:
        if id(value) not in self._indices and _is_reference(value):
            self._indices[id(value)] = len(self.references)
            self.references.append(value)
        return self._indices.get(id(value))


class _SettingUnpickler(pickle.Unpickler):
    def __init__(self, pickled: bytes, references: Sequence[object]) -> None:
        super().__init__(io.BytesIO(pickled))
        self._references = references

    def persistent_load(self, index: int) -> object:
        return self._references[index]
