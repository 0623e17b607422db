"""Lets a pool with ranges follow recorded prices at which it has no liquidity.

A sale stops where the liquidity ends. The real pool had other providers there, so the market's
traders stand in for them with a tiny full range. It changes no other range's fees: in a replay,
those depend only on the prices.
"""

from __future__ import annotations

import math

from grail.client.liquidity.provider import LiquidityTrial
from grail.client.liquidity.steps import run_now
from grail.errors import InvalidInput, Unsatisfied
from grail.market.venue import Venue
from grail.simulation.apps import SimulatedApp
from grail.simulation.engine.plans import Plan
from grail.simulation.network import Simulation
from grail.simulation.reading.liquidity import read_provider

MIN_UNITS = 10**6
"""The range has about so many units of the coarser token. One unit moves the price by 2e-6."""

MAX_DOUBLINGS = 40
"""A pool may have a minimum size for a position."""


def plan_full_range(venue: Venue, owner: int) -> Plan:
    """Return the call that opens the smallest useful full range. Raises `InvalidInput`."""
    world = venue.world
    provider = read_provider(world, venue.state, owner)
    problem = "it declares no action that adds liquidity"
    if (action := provider.declared.add) is not None:
        bounds = provider.to_bound(0.0), provider.to_bound(math.inf)
        root = math.sqrt(provider.price or 1)
        first_size = math.ceil(MIN_UNITS * max(root, 1 / root))
        for doublings in range(MAX_DOUBLINGS):
            try:
                trial = run_now(provider.run(action, *bounds, first_size << doublings))
            except (InvalidInput, Unsatisfied) as error:
                problem = problem if doublings else f"it rejects one: {error.args[0]}"
            else:
                return _plan_trial(venue, trial, owner)
    raise InvalidInput(
        f"the recorded price has left all ranges of {venue.name}, and the market cannot add a full "
        f"range, because {problem}",
        hint="add a small range that covers all recorded prices before you run the market",
    )


def _plan_trial(venue: Venue, trial: LiquidityTrial, owner: int) -> Plan:
    world = venue.world
    action = SimulatedApp(Simulation(world, funds=0), venue.state.app).action(trial.action)
    arguments = action.parameters.read(world, trial.arguments, {})
    return Plan(world, venue.state, trial.action, arguments, owner, show_prints=False)
