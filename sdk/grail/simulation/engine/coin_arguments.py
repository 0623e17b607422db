"""The guarded coins among the arguments of a simulated step, which earlier steps may change."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import islice
from typing import Any

from grail.client.arguments.app_arguments import CoinHandle
from grail.client.together.linked import Source
from grail.client.together.opened_coins import CoinId, CoinLinks, follow_coins
from grail.simulation.engine.arguments import Coins, WrittenArguments, find_coin_key
from grail.simulation.engine.other_apps import get_field_app_state
from grail.simulation.engine.world import AppState, World


def _has_guarded_coins(argument: object) -> bool:
    return type(argument) is Coins and not argument.are_escrows


def _iter_handles(
    world: World, state: AppState, arguments: Sequence[Any]
) -> Iterator[tuple[AppState, CoinHandle]]:
    """Yield each guarded coin of a call of an app, with the app that guards it."""
    for coins in filter(_has_guarded_coins, arguments):
        guard = get_field_app_state(world, state, coins.field) if coins.field else state
        yield from ((guard, handle) for handle in coins.handles)


def _replace_handles(arguments: Sequence[Any], handles: Sequence[CoinHandle]) -> Sequence[Any]:
    remaining = iter(handles)
    values = [
        argument._replace(handles=list(islice(remaining, len(argument.handles))))
        if _has_guarded_coins(argument)
        else argument
        for argument in arguments
    ]
    if isinstance(arguments, WrittenArguments):
        return WrittenArguments(values, arguments.parsed)
    return values


def list_coin_ids(world: World, state: AppState, arguments: Sequence[Any]) -> list[CoinId]:
    """Return the guarded coins of a call of an app, in order."""
    return [
        CoinId(guard.app.contract, handle.kind, handle.serial)
        for guard, handle in _iter_handles(world, state, arguments)
    ]


def has_coin(world: World, coin: CoinId) -> bool:
    """Whether a guarded coin is open."""
    state = world.find_app(coin.app)
    return state is not None and (coin.kind, coin.serial) in state.coins


def resolve_linked_coins(
    arguments: Sequence[Any], links: CoinLinks, read_serial: Callable[[Source], int]
) -> Sequence[Any]:
    """Return the arguments, with these serial numbers for the coins of earlier steps."""
    if not links:
        return arguments
    handles = [
        handle for coins in filter(_has_guarded_coins, arguments) for handle in coins.handles
    ]
    return _replace_handles(arguments, follow_coins(handles, links, read_serial))


def accept_own_changes(world: World, state: AppState, arguments: Sequence[Any]) -> Sequence[Any]:
    """Check a step's coins against the `world` before its block, and let them change from there.

    Raises `InvalidInput` if one is no longer as the user saw it.
    """
    handles = []
    for guard, handle in _iter_handles(world, state, arguments):
        if (handle.kind, handle.serial) in guard.coins:
            find_coin_key(guard, handle, world.get_app_name(guard.app))
            handles.append(replace(handle, seen=None))
        else:
            handles.append(handle)
    return _replace_handles(arguments, handles)
