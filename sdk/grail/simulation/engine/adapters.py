"""Finds the adapters of a simulation's exchanges."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from grail.apps.exchange import adapter as adapter_rules
from grail.client.adapters.arguments import choose_adapter
from grail.client.adapters.naming import make_unadapted_error
from grail.contract.app_class.swaps import (
    EXCHANGE_FIELD,
    OTHER_TOKENS,
    OTHER_TOKENS_HINT,
    TRADE_SIGNATURE,
    format_other_tokens,
    is_adapter_class,
)
from grail.contract.compiled.adapters import get_exchange_index
from grail.contract.compiled.description_checks.sales import list_swap_sales
from grail.contract.execution.plain.refusal import Refusal
from grail.errors import InvalidInput, Unsatisfied
from grail.simulation.engine.world import AppState, World


def get_exchange_state(world: World, number: int) -> AppState:
    """Return an app on which `tx.swap` can trade, with or without an adapter."""
    state = world.find_app(world.directory.tokens[number].contract)
    if state is None:
        raise InvalidInput(
            f"got the token {world.format_token(number)}, expected an exchange",
            hint="pass the result of deploy() or create_pool(), or its name",
        )
    if needs_adapter(state):
        list_swap_sales(state.app.outline, world.get_app_name(state.app))
    return state


def needs_adapter(exchange: AppState) -> bool:
    """Whether an app's class does not derive from `grail.Exchange`."""
    return all(offer.text != TRADE_SIGNATURE for offer in exchange.app.plain.layout.offers.values())


def name_traded_tokens(world: World, exchange: AppState) -> dict[int, str]:
    """Return the names of the tokens in an app's `Trades`, by their numbers."""
    sales = list_swap_sales(exchange.app.outline, world.get_app_name(exchange.app))
    numbers = (sale.token(exchange.pool.fields, exchange.share_token) for sale in sales)
    return {number: world.format_token(number) for number in numbers}


def read_adapted_exchange(app: AppState) -> int | None:
    """Return the number of an adapter's exchange, or None for any other app."""
    if not is_adapter_class(app.app.plain.rules.app):
        return None
    return app.pool.fields[get_exchange_index(app.app.outline)]


def find_adapter(world: World, exchange: AppState) -> AppState | None:
    """Return the exchange itself if it needs no adapter, or else its oldest one, if any."""
    return next(iter(_list_adapters(world, exchange)), None)


def _list_adapters(world: World, exchange: AppState) -> list[AppState]:
    if not needs_adapter(exchange):
        return [exchange]
    apps = world.apps.values()
    return [app for app in apps if read_adapted_exchange(app) == exchange.share_token]


def resolve_exchange(world: World, iter_held_apps: Callable[[], Iterable[int]], number: int) -> int:
    """Return what an app stores for an exchange. Raises `InvalidInput` if it has no adapter."""
    adapters = _list_adapters(world, get_exchange_state(world, number))
    if not adapters:
        raise make_unadapted_error(world.format_token(number))
    return choose_adapter([adapter.share_token for adapter in adapters], iter_held_apps())


def make_rejection_error(world: World, rejection: Refusal) -> Unsatisfied:
    """Return the rejection's error, with the line of a `tx.swap` in the place of its adapter's."""
    if not rejection.callers:
        return rejection.make_error()
    callers = [line for line in rejection.callers if line[0] != adapter_rules.__file__]
    if callers and rejection.place[0] == adapter_rules.__file__:
        rejection.at(callers.pop(0))
    rejection.callers = tuple(callers)
    if rejection.message != OTHER_TOKENS:
        return rejection.make_error()
    run = rejection.call
    while run is not None and not is_adapter_class(run.inputs[0].layout.app):
        run = run.inner[-1][1] if run.inner else None
    if run is None or run.around is None:
        return rejection.make_error()
    exchange = get_exchange_state(world, run.around.apps[EXCHANGE_FIELD].around.token)
    tokens = name_traded_tokens(world, exchange).values()
    rejection.message = format_other_tokens(world.get_app_name(exchange.app), [*tokens])
    error = rejection.make_error()
    error.hint = OTHER_TOKENS_HINT
    return error
