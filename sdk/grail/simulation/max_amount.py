"""Searches for the largest amount of a simulated call, with the same search as on a chain."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from grail.client.max_amount.search import find_max
from grail.client.max_amount.trials import Effects
from grail.contract.execution.plain.maps import get_map_writes
from grail.simulation.arguments import WrittenArguments
from grail.simulation.plans import QuotePlan
from grail.simulation.world import AppState, World


def resolve_max(
    world: World, state: AppState, action: str, arguments: Sequence[Any], sender: int
) -> Sequence[Any]:
    """Return the arguments with the number for their "max", if any. Raises as `find_max` does."""
    if type(arguments) is not WrittenArguments or not (request := arguments.parsed.max_request):
        return arguments
    position = [*state.app.plain.methods[action].types].index(request.parameter)

    def insert_number(stored: int) -> list[Any]:
        return [*arguments[:position], stored, *arguments[position + 1 :]]

    def run_trial(stored: int) -> Effects:
        plan = QuotePlan(world, state, action, insert_number(stored), sender, show_prints=False)
        plan.balances()
        runs = (call.tx for call in (plan, *plan.called))
        changes = [(tx.after, [*map(get_map_writes, tx.maps)], tx.events) for tx in runs]
        return Effects([*plan.iter_moves()], changes)

    largest = find_max(state.app.outline.method(action), request, run_trial)
    return WrittenArguments(insert_number(largest.stored), arguments.parsed.with_max(largest))
