"""Checks a simulated call's payments to apps, as `client.apps.payees` does on a network."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any

from grail.client.apps.payees import (
    find_collected_fields,
    reject_payment_to_app,
    report_lost_payment,
)
from grail.contract.declarations.list_parameters import Items
from grail.contract.held import get_own_tokens
from grail.contract.own_tokens import identity
from grail.contract.plain.around import iter_reachable_apps
from grail.contract.pooled_compiler import describe
from grail.display import amount
from grail.errors import GrailError
from grail.simulation.compiling import is_edited
from grail.simulation.other_apps import build_call_context
from grail.simulation.plans import Plan
from grail.simulation.world import SATS_NUMBER, AppState, Deployed


def check_payments_to_apps(plan: Plan) -> None:
    """Reject, or warn of, a payment to an app that never collects it. See `report_lost_payment`."""
    world = plan.world
    for call in (plan, *plan.called):
        for owner, token, units in call.payments():
            payee = world.apps.get(world.directory.apps.get(owner, b""))
            if payee is not None:
                _check_can_receive(payee.app, plan)
            if units and payee is not None and not _can_collect_token(payee, token):
                amount_text = amount(units, world.shown(token))
                is_argument = owner in _flatten_arguments(plan.arguments) and not _is_owner_stored(
                    owner, plan
                )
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


def _flatten_arguments(arguments: Sequence[Any]) -> Iterator[Any]:
    """Yield the arguments, and the numbers in those that are lists or messages."""
    for argument in arguments:
        if isinstance(argument, Items):
            yield from (cell for row in argument.rows for cell in row)
        else:
            yield from argument.values() if isinstance(argument, Mapping) else (argument,)


def _is_owner_stored(owner: int, plan: Plan) -> bool:
    """Whether an owner is in a coin that the call takes, or in the state of an app that it uses."""
    apps: list[Any] = [plan.state, *iter_reachable_apps(build_call_context(plan.world, plan.state))]
    coins = [app.pool for app in apps] + [
        coin for call in (plan, *plan.called) for coin in call.tx.before
    ]
    entries = (entry for app in apps for stored in app.maps for entry in stored.items())
    return any(owner in coin.fields for coin in coins) or any(
        owner in key or owner in value for key, value in entries
    )


def _can_collect_token(state: AppState, token: int) -> bool:
    if (names := _find_collected_fields(state.app)) is None:
        return True
    fields = zip(state.app.plain.kinds[0].names, state.pool.fields, strict=True)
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
