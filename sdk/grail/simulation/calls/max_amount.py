"""Searches for the largest amount of a simulated call, with the same search as on a chain."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from grail.client.max_amount.search import find_max
from grail.client.max_amount.trials import TrialEffects
from grail.contract.execution.plain.maps import get_map_reads, get_map_writes
from grail.contract.execution.plain.operand_names import find_failed_operation
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.language.failed_operation import attach_difference
from grail.errors import Unsatisfied
from grail.simulation.engine.arguments import WrittenArguments
from grail.simulation.engine.plans import QuotePlan
from grail.simulation.engine.world import AppState, World


def resolve_max(
    world: World, state: AppState, action: str, arguments: Sequence[Any], sender: int
) -> Sequence[Any]:
    """Return the arguments with the number for their "max", if any. Raises as `find_max` does."""
    if type(arguments) is not WrittenArguments or not (request := arguments.parsed.max_request):
        return arguments
    parameter_types = state.app.plain.methods[action].types
    position = [*parameter_types].index(request.parameter)

    def insert_number(stored: int) -> list[Any]:
        return [*arguments[:position], stored, *arguments[position + 1 :]]

    def run_trial(stored: int) -> TrialEffects:
        try:
            plan = QuotePlan(world, state, action, insert_number(stored), sender, show_prints=False)
        except Unsatisfied as error:
            # A circuit's error has this already. Without it, the search would try other amounts.
            refusal = error.__context__
            if isinstance(refusal, Refusal) and (operation := find_failed_operation(refusal)):
                attach_difference(error, operation)
            raise
        plan.check_funds()
        runs = [call.tx for call in (plan, *plan.called)]
        writes = [
            ((index, key), get_map_reads(entries).get(key), row)
            for index, entries in enumerate(entries for tx in runs for entries in tx.maps)
            for key, row in get_map_writes(entries).items()
        ]
        return TrialEffects([*plan.iter_moves()], [tx.after for tx in runs], writes)

    largest = find_max(state.app.outline.get_method(action), request, run_trial)
    return WrittenArguments(insert_number(largest.stored), arguments.parsed.with_max(largest))
