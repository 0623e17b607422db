"""Runs the user's `on_step` function on the copy of a simulation that a backtest trades in."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Sequence
from typing import Any

from grail.errors import InvalidInput
from grail.market.venue import Venue
from grail.simulation.apps import Running, SimulatedApp
from grail.simulation.network import Simulation
from grail.studies.originals import read_progress
from grail.user_input.callbacks import check_accepts_arguments
from grail.user_input.short_repr import format_input

OnStep = Callable[[Simulation, Any, float], object]
"""Gets an exchange's simulation, the app in it, and the market price."""

HINT = (
    "write def on_step(sim, app, price), and take wallets and other apps from that simulation: "
    'sim.wallet("alice"), sim.app("ORACLE")'
)


def guard_hook(on_step: OnStep, originals: Sequence[Running]) -> OnStep:
    """Return a hook that raises `InvalidInput` if `on_step` changes one of the user's simulations.

    A function that uses a notebook's global wallet and oracle would else never update the copy.
    """
    if not callable(on_step) or inspect.iscoroutinefunction(on_step):
        raise InvalidInput(
            f"on_step: got {format_input(on_step)}, expected a function that is not async",
            hint=HINT,
        )
    check_accepts_arguments(on_step, "on_step", "sim", "app", "price")

    def call_hook(sim: Simulation, app: Any, price: float) -> None:
        progress = read_progress(originals)
        on_step(sim, app, price)
        if read_progress(originals) != progress:
            raise InvalidInput(
                "on_step has changed your own simulation instead of the copy that was passed to it",
                hint=HINT,
            )

    return call_hook


class StepHook:
    """The hook of one backtest. It gets the same simulation and app in each step."""

    def __init__(self, on_step: OnStep, venue: Venue, funds: int) -> None:
        # A step stays one block, however many calls the hook makes.
        venue.world.automine = False
        # The market's trades bypass the checker, whose totals would therefore be wrong.
        venue.world.checker = None
        self._on_step = on_step
        self._venue = venue
        self._sim = Simulation(venue.world, funds)
        self._app = SimulatedApp(self._sim, venue.state.app)
        self._step = 0

    def run(self, price: float, base: int) -> None:
        """Call the hook with the price of the side `base`. Its errors pass through."""
        tokens = self._venue.tokens
        self._sim.world.reference_prices = {(tokens[base], tokens[1 - base]): price}
        self._step += 1
        try:
            self._on_step(self._sim, self._app, price)
        except Exception as exc:
            exc.add_note(
                f"in on_step for {self._venue.name}, at step {self._step:,}, price {price:.6g}"
            )
            raise
        self._venue.reload(self._sim.world)
