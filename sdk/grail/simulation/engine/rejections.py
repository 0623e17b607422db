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
    call = error.call
    if call.has_secrets and call.replay.redact_message(rejection) is not None:
        return
    tx = rejection.call
    if tx is None:
        return
    states = (state for state in (caller, *world.apps.values()) if state.tokens[0] == tx.own[0])
    state = next(states, None)  # None for a child that the call deploys
    if state is None or (operation := find_failed_operation(rejection)) is None:
        return
    views = Views(world, state)
    coins = [(coin.kind, coin.fields) for coin in tx.before]
    formatter = views.make_formatter(state.pool)
    amounts = CallAmounts(
        state.app.outline, formatter, views.token, call.name, call.arguments, coins
    )
    amounts.add_hint(error, operation)
