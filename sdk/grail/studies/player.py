"""Plays one run of a study, on copies of the simulation, the prices and the setting."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Self

from grail.calls.user_warnings import ModelWarning, redirect_warnings
from grail.comparison.seeds import seed_walks_for_run
from grail.errors import InvalidInput
from grail.simulation.engine.world import Deployed
from grail.simulation.network import Simulation, simulate
from grail.studies.notes import MAX_WARNINGS
from grail.studies.originals import find_simulations, read_progress
from grail.studies.outcomes import Outcome, read_measures
from grail.studies.paths import RunPrices, copy_prices
from grail.studies.setting_copies import FrozenSetting, StartSimulations
from grail.studies.settings import Setting


@dataclass(frozen=True)
class Player:
    """All that a worker needs.

    - `start`: the copy of `sim=` that each run copies again.
    - `originals`: the user's own simulations, and `progress` what they must stay at.
    - `deployed`: unpickling these apps tells a worker whether it has their rules.
    """

    function: Callable[..., object]
    settings: Sequence[FrozenSetting]
    seed: Any
    start: Simulation | None
    originals: Sequence[Simulation]
    progress: Sequence[tuple[int, ...]] = ()
    deployed: Sequence[Deployed] = ()

    @classmethod
    def from_arguments(
        cls,
        function: Callable[..., object],
        settings: Sequence[Setting],
        seed: Any,
        original: Simulation | None,
    ) -> Self:
        """Copy the simulation and the settings as they are now. Raises `InvalidInput`."""
        starts = StartSimulations(original)
        frozen_settings = [FrozenSetting.from_setting(setting, starts) for setting in settings]
        referenced = find_simulations((function, settings))
        originals = dict.fromkeys((*starts.copies, *referenced))
        return cls(function, frozen_settings, seed, starts.main, [*originals])

    def watch_originals(self) -> Self:
        """Return a player that rejects any change of the originals from now on."""
        return replace(self, progress=read_progress(self.originals))

    def check_originals(self, run: int, index: int) -> None:
        """Raise `InvalidInput` if an original has changed."""
        if read_progress(self.originals) == self.progress:
            return
        label = f" of {self.settings[index].label}" if len(self.settings) > 1 else ""
        raise InvalidInput(
            f"study: in run {run}{label}, the function used your own simulation instead of its "
            "copy; its changes are undone",
            hint="pass your simulation as sim=, and take wallets and apps from the function's "
            'first argument: sim.wallet("alice"), sim.app("POOL")',
        )

    def play(self, run: int, index: int, prices: RunPrices) -> tuple[Simulation, Outcome]:
        """Play one run of one setting. The function's errors pass through."""
        sim = simulate() if self.start is None else self.start.copy()
        sim.study_run = self.seed, run
        setting = self.settings[index].copy_for_run(self.seed, run, {self.start: sim})
        rng = random.Random(f"study {self.seed}, run {run}")  # noqa: S311 -- no secret

        caught = list[Warning]()
        with redirect_warnings(caught.append), seed_walks_for_run(self.seed, run):
            returned = self.function(sim, copy_prices(prices), rng, **setting)
            measures = read_measures(returned, setting)
        sim.study_run = None

        notes = {str(each): None for each in caught if isinstance(each, ModelWarning)}
        others = {str(each): None for each in caught if not isinstance(each, ModelWarning)}
        return sim, Outcome(measures, warnings=[*others][:MAX_WARNINGS], notes=[*notes])

    def try_to_play(self, run: int, index: int, prices: RunPrices) -> Outcome | InvalidInput:
        """As `play`, but an error is the run's outcome.

        The error of a changed original is returned. A raised one would look like a worker's death,
        after which a study keeps its finished runs.
        """
        try:
            _, outcome = self.play(run, index, prices)
        except Exception as error:  # noqa: BLE001 -- a crash of the app is a finding
            outcome = Outcome.from_error(error)

        try:
            self.check_originals(run, index)
        except InvalidInput as rejection:
            return rejection
        return outcome
