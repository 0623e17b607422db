"""Lists a simulated call's payments to apps, for `client.guards.payees`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import lru_cache, partial

from grail.client.guards.leaf_values import collect_numbers, iter_field_leaves, iter_row_leaves
from grail.client.guards.payees import (
    AppPayment,
    check_app_payments,
    find_collected_fields,
    iter_adapter_risks,
)
from grail.contract.app_class.utxo_classes import get_own_tokens
from grail.contract.datatypes.abi.types import Leaf
from grail.contract.datatypes.own_tokens import identity
from grail.contract.execution.plain.around import iter_reachable_apps
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import GrailError
from grail.simulation.compiling import is_edited
from grail.simulation.engine.other_apps import build_call_context, find_state_by_token
from grail.simulation.engine.plans import Plan
from grail.simulation.engine.world import SATS_NUMBER, AppState, Deployed


def check_payments_to_apps(plan: Plan) -> None:
    """Run `check_app_payments` for a call and its callees."""
    if payments := list(_iter_app_payments(plan)):
        list_arguments = partial(_iter_argument_numbers, plan)
        list_stored = partial(_iter_stored_leaves, plan)
        check_app_payments(plan.format_call_name(), payments, list_arguments, list_stored)


def iter_payment_risks(plan: Plan) -> Iterator[Warning]:
    """Run `iter_adapter_risks` for a call."""
    if any(call.tx.paid for call in plan.called):
        yield from iter_adapter_risks(plan.format_call_name(), _iter_app_payments(plan))


def _iter_app_payments(plan: Plan) -> Iterator[AppPayment]:
    world = plan.world
    calls = plan, *plan.called
    for call in calls:
        for owner, token, units in call.list_payments():
            if (payee := world.apps.get(world.directory.apps.get(owner, b""))) is not None:
                yield AppPayment(
                    world.get_app_name(payee.app),
                    owner,
                    world.get_denomination(token),
                    units,
                    is_acting=any(acting.state.app.key == payee.app.key for acting in calls),
                    can_receive=_can_receive(payee.app),
                    is_collected=_can_collect_token(payee, token),
                    is_adapter=any(
                        each.is_adapter and each.state.app.key == payee.app.key for each in calls
                    ),
                )


def _can_receive(app: Deployed) -> bool:
    layout = app.plain.layout
    calls_minter = bool(get_own_tokens(layout.app))
    return calls_minter or layout.can_own


def _iter_argument_numbers(plan: Plan) -> Iterator[int]:
    for argument in plan.arguments:
        if isinstance(argument, Mapping):  # a signed message
            yield from argument.values()
    yield from collect_numbers(plan.iter_argument_leaves())


def _iter_stored_leaves(plan: Plan) -> Iterator[Leaf]:
    for call in (plan, *plan.called):
        for coin in call.tx.before:
            yield from iter_field_leaves(call.state.app.outline.coins[coin.kind], coin.fields)
    world = plan.world
    reachable = iter_reachable_apps(build_call_context(world, plan.state))
    others = [find_state_by_token(world, other.app.own_token) for other in reachable]
    for state in (plan.state, *filter(None, others)):
        yield from iter_field_leaves(state.app.outline.main_utxo, state.pool.fields)
        for declared_map, entries in zip(state.app.plain.maps, state.maps, strict=True):
            for key, value in entries.items():
                yield from iter_row_leaves(declared_map.shape.columns, (*key, *value))


def _can_collect_token(state: AppState, token: int) -> bool:
    if (names := _find_collected_fields(state.app)) is None:
        return True
    fields = zip(state.app.plain.main_kind.names, state.pool.fields, strict=True)
    tokens = dict[str | None, int](fields) | {None: SATS_NUMBER, identity.TOKEN: state.tokens[0]}
    return token in map(tokens.get, names)


@lru_cache(maxsize=64)
def _find_collected_fields(app: Deployed) -> frozenset[str | None] | None:
    """Return the app's `find_collected_fields`, or None if its class cannot tell them any more."""
    if not app.plain.layout.code.uses("collect"):
        return frozenset()
    try:
        if is_edited(app):
            return None
        return find_collected_fields(describe(app.plain.rules.app).compiled.bundle)
    except GrailError:  # `sim.check()` reports a class that does not compile
        return None
