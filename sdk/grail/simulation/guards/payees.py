"""Checks a simulated call's payments to apps, as `client.guards.payees` does on a network."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import lru_cache

from grail.client.guards.leaf_values import collect_numbers, iter_field_leaves, iter_row_leaves
from grail.client.guards.payees import (
    find_collected_fields,
    reject_payment_to_app,
    report_lost_payment,
)
from grail.contract.app_class.utxo_classes import get_own_tokens
from grail.contract.datatypes.abi.types import Leaf
from grail.contract.datatypes.own_tokens import identity
from grail.contract.execution.plain.around import iter_reachable_apps
from grail.contract.pipeline.pooled_compiler import describe
from grail.display import amount
from grail.errors import GrailError
from grail.simulation.compiling import is_edited
from grail.simulation.engine.other_apps import build_call_context, find_state_by_token
from grail.simulation.engine.plans import Plan
from grail.simulation.engine.world import SATS_NUMBER, AppState, Deployed


def check_payments_to_apps(plan: Plan) -> None:
    """Reject, or warn of, a payment to an app that never collects it. See `report_lost_payment`."""
    world = plan.world
    for call in (plan, *plan.called):
        for owner, token, units in call.payments():
            payee = world.apps.get(world.directory.apps.get(owner, b""))
            if payee is not None:
                _check_can_receive(payee.app, plan)
            if units and payee is not None and not _can_collect_token(payee, token):
                amount_text = amount(units, world.denomination(token))
                is_argument = _is_in_arguments(owner, plan) and not _is_owner_stored(owner, plan)
                report_lost_payment(
                    plan.what(), world.app_name(payee.app), amount_text, is_user_chosen=is_argument
                )


def _check_can_receive(payee: Deployed, plan: Plan) -> None:
    """Raise as a chain does if the call pays one of its apps that cannot receive payments."""
    is_acting = any(call.state.app.key == payee.key for call in (plan, *plan.called))
    calls_minter = bool(get_own_tokens(payee.plain.layout.app))
    can_receive = calls_minter or payee.plain.layout.code.uses("call", "collect", "deploy")
    if is_acting and not can_receive:
        reject_payment_to_app(plan.what(), plan.world.app_name(payee))


def _is_in_arguments(owner: int, plan: Plan) -> bool:
    messages = (argument for argument in plan.arguments if isinstance(argument, Mapping))
    is_in_message = any(owner in message.values() for message in messages)
    return is_in_message or owner in collect_numbers(plan.iter_argument_leaves())


def _is_owner_stored(owner: int, plan: Plan) -> bool:
    """Whether an owner is in a coin that the call takes, or in the state of an app that it uses."""
    return any(leaf.number == owner for leaf in _iter_stored_leaves(plan))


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
