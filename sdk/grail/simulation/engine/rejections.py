"""Gives a simulated rejection the hint on amounts that a chain gives."""

from __future__ import annotations

from grail.contract.execution.plain.operand_names import find_failed_operation
from grail.contract.execution.plain.refusal import Refusal
from grail.errors import Unsatisfied
from grail.simulation.engine.world import AppState, World
from grail.simulation.reading.views import Views
from grail.wallet.rejected_amounts import CallAmounts


def add_amount_hint(error: Unsatisfied, rejection: Refusal, world: World, caller: AppState) -> None:
    """Add the failed rule's numbers in whole tokens. The rule may be that of a callee."""
    recorded_call = error.call
    if recorded_call.has_secrets and recorded_call.replay.redact_message(rejection) is not None:
        return  # the numbers may be secret
    failed_run = rejection.call
    if failed_run is None:
        return
    own_token, _ = failed_run.own
    state = _find_app(world, caller, own_token)
    if state is None or (operation := find_failed_operation(rejection)) is None:
        return
    views = Views(world, state)
    amounts = CallAmounts(
        state.app.outline,
        views.make_formatter(state.pool),
        views.token,
        recorded_call.name,
        recorded_call.arguments,
        [(coin.kind, coin.fields) for coin in failed_run.before],
    )
    amounts.add_hint(error, operation)


def _find_app(world: World, caller: AppState, own_token: int) -> AppState | None:
    """Return the app with this token, or None for a child that the call was deploying."""
    states = caller, *world.apps.values()  # a deploy's `caller` is not in the world yet
    return next((state for state in states if state.share_token == own_token), None)
