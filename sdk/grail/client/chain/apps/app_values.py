"""Checks on a chain that each app among a call's arguments has the actions that it needs."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

from grail.client.chain.apps import related_apps
from grail.client.guards.app_values import AppArgument, check_app_argument, iter_app_arguments
from grail.contract.compiled.description import Description, Method
from grail.contract.compiled.stored_callees import find_later_calls
from grail.payments.session import Session


async def check_app_arguments(
    session: Session,
    app: Description,
    method: Method,
    inputs: Mapping[str, int],
    is_exempt: Callable[[int], bool],
) -> None:
    """Raise `InvalidInput` for an unsuitable app, unless its number `is_exempt`."""
    plain_method = app.python.methods.get(method.name) if app.python else None
    hints = plain_method.types if plain_method else {}
    arguments = list(iter_app_arguments(method, inputs, hints))
    if arguments:
        await session.refresh()

    for argument in arguments:
        called = () if plain_method else find_later_calls(app, method, argument.name)
        if (argument.declared or called) and not is_exempt(argument.number):
            await _check_offers(session, method, argument, called)


async def _check_offers(
    session: Session, method: Method, argument: AppArgument, called: Collection[str]
) -> None:
    token = session.ledger.find_token(argument.number)
    name = f"{argument.number:064x}"
    offers = None
    if token is not None:
        name = session.labels.format_token(token)
        other = await related_apps.fetch_description(session, token.contract, with_bundle=True)
        offers = other.offers if other else None
    check_app_argument(method.name, argument, name, offers, called)
