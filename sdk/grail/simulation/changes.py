"""Applies a transaction to a simulation: all of it, or nothing."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextvars import ContextVar
from typing import Any, NamedTuple

from grail.display import amount
from grail.errors import InsufficientFunds, InvalidInput
from grail.simulation.log import Row
from grail.simulation.world import World
from grail.types import MAX_MONEY

Flow = tuple[int, int, int]
"""An owner, a token, and the units that the owner gets; negative if the owner pays them."""

Balances = Sequence[tuple[dict[int, int], int, int]]
"""New balances: an owner's units by token, a token, and its units after the transaction."""

Effect = tuple[Callable[..., object], tuple[Any, ...]]
"""A function and its arguments. Calling it twice must change no more than calling it once."""


def balances_after(world: World, flows: Iterable[Flow], what: Callable[[], str]) -> Balances:
    """Add up the flows of a transaction. Raises `InsufficientFunds`, which begins with `what()`."""
    total: dict[tuple[int, int], int] = {}
    for owner, token, units in flows:
        total[owner, token] = total.get((owner, token), 0) + units
    found = []
    for (owner, token), units in total.items():
        held = world.balances.setdefault(owner, {})
        if (has := held.get(token, 0)) + units < 0:
            name, who = world.shown(token), world.directory.owners[owner]
            # On a chain, more than all bitcoin is no valid amount.
            kind = InvalidInput if name == "sats" and -units > MAX_MONEY else InsufficientFunds
            raise kind(
                f"{what()}: {who} has {amount(has, name)}, and needs {-units:,}",
                hint="ask the faucet: net.faucet(wallet, sats)" if name == "sats" else "",
            )
        found.append((held, token, has + units))
    return found


class Change(NamedTuple):
    """The arguments of a `commit` that is held back."""

    step: Row
    balances: Balances
    effects: Sequence[Effect]
    blocks: int | None


HELD: ContextVar[list[Change] | None] = ContextVar("the commits that are held back", default=None)
"""While this has a list, `commit` only adds to it. `once.py` says why."""


def commit(
    world: World,
    step: Row,
    balances: Balances,
    effects: Sequence[Effect] = (),
    blocks: int | None = None,
) -> None:
    """Apply a transaction, and mine its block. An interrupt takes effect only after that."""
    if (held := HELD.get()) is not None:
        held.append(Change(step, balances, effects, blocks))
        return
    count, height = world.count, world.height + (world.automine if blocks is None else blocks)
    try:
        _apply(world, step, balances, effects, count, height)
    except KeyboardInterrupt:  # people stop long loops in notebooks, and then look at the state
        _apply(world, step, balances, effects, count, height)
        raise


def _apply(  # noqa: PLR0917 -- a hot path
    world: World, step: Row, balances: Balances, effects: Sequence[Effect], count: int, height: int
) -> None:
    for held, token, units in balances:
        held[token] = units
    for effect, arguments in effects:
        effect(*arguments)
    world.steps.put(count, step)
    world.count, world.height = count + 1, height
