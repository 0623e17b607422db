"""Applies a transaction to a simulation: all of it, or nothing."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextvars import ContextVar
from typing import Any, NamedTuple

from grail.display import format_amount
from grail.display.amounts import format_short_amount
from grail.errors import InsufficientFunds, InvalidInput
from grail.simulation.engine.log import Row
from grail.simulation.engine.world import CHEAT, World
from grail.types import MAX_MONEY

BalanceChange = tuple[int, int, int]
"""An owner, a token, and the units that the owner gets; negative if the owner pays them."""

NewBalances = Sequence[tuple[dict[int, int], int, int]]
"""New balances: an owner's units by token, a token, and its units after the transaction."""

Effect = tuple[Callable[..., object], tuple[Any, ...]]
"""A function and its arguments. Calling it twice must change no more than calling it once."""


def compute_balances(
    world: World, flows: Iterable[BalanceChange], get_label: Callable[[], str]
) -> NewBalances:
    """Add up a transaction's flows. Raises `InsufficientFunds`, prefixed by `get_label()`."""
    total: dict[tuple[int, int], int] = {}
    for owner, token, units in flows:
        total[owner, token] = total.get((owner, token), 0) + units
    balances = []
    for (owner, token), units in total.items():
        holdings = world.balances.setdefault(owner, {})
        if (balance := holdings.get(token, 0)) + units < 0:
            denomination = world.get_denomination(token)
            name = denomination.name
            owner_name = world.directory.owners[owner]
            hint = "ask the faucet: net.faucet(wallet, sats)" if name == "sats" else ""
            if hint and world.directory.has_unknown_sats(owner):
                hint = f"the fork may not see all sats of this address; {hint}"
            message = (
                f"{get_label()}: {owner_name} has {format_amount(balance, denomination)}, "
                f"and needs {format_short_amount(-units, denomination)}"
            )
            if name == "sats" and -units > MAX_MONEY:
                raise InvalidInput(message, hint=hint)  # on a chain, this is not a valid amount
            raise InsufficientFunds(message, hint=hint, token=name, missing=-units - balance)
        balances.append((holdings, token, balance + units))
    return balances


class DeferredCommit(NamedTuple):
    """The arguments of a `commit_transaction` that is deferred."""

    step: Row
    balances: NewBalances
    effects: Sequence[Effect]
    blocks: int | None
    plans: Sequence[Any]


DEFERRED_COMMITS: ContextVar[list[DeferredCommit] | None] = ContextVar(
    "the pending commits", default=None
)
"""While this has a list, `commit_transaction` only adds to it. `once.py` says why."""


def commit_transaction(
    world: World,
    step: Row,
    balances: NewBalances,
    effects: Sequence[Effect] = (),
    blocks: int | None = None,
    *,
    plans: Sequence[Any] = (),
) -> None:
    """Apply a transaction, and mine its block. An interrupt takes effect only after that.

    `plans` are its calls of apps. Raises `InvariantBroken`, and the errors of a running market's
    meter, before it changes anything.
    """
    if (deferred := DEFERRED_COMMITS.get()) is not None:
        deferred.append(DeferredCommit(step, balances, effects, blocks, plans))
        return
    count = world.count
    height = world.height + (world.automine if blocks is None else blocks)
    if world.meter is not None:
        height = world.height  # a market's step is one block
        balances, records = world.meter.charge(world, step, balances, plans)
        effects = [*effects, *records]
    if world.checker is not None:
        checker = world.checker.check_transaction(world, plans, balances, height)
        effects = [(setattr, (world, "checker", checker)), *effects]
    if world.supply_bounds and not plans:  # an app creates only tokens that it counts itself
        _raise_supply_bounds(world.supply_bounds, balances)
    try:
        _apply_changes(world, step, balances, effects, count, height)
    except KeyboardInterrupt:  # people stop long loops in notebooks, and then look at the state
        _apply_changes(world, step, balances, effects, count, height)
        raise


def complete_despite_interrupt(work: Callable[[], None]) -> None:
    """Call `work`. After Ctrl-C, call it again and then raise, so it must be safe to repeat."""
    try:
        work()
    except KeyboardInterrupt:
        work()
        raise


def _raise_supply_bounds(bounds: dict[int, int], balances: NewBalances) -> None:
    """Count all that wallets receive as new units, since it may come from a faucet or a peg-in."""
    for holdings, token, units in balances:
        if token in bounds:
            bounds[token] += max(units - holdings.get(token, 0), 0)


def commit_cheat(
    world: World,
    summary: str,
    changed_apps: Sequence[bytes],
    balances: NewBalances,
    effects: Sequence[Effect],
    *,
    replay_details: Row = (),
) -> None:
    """Apply `sim.mint` or `sim.set`. No block passes, so no invariant is checked."""
    if world.checker is not None:
        checker = world.checker.record_cheat(changed_apps)
        effects = [*effects, (setattr, (world, "checker", checker))]
    commit_transaction(world, (CHEAT, summary, *replay_details), balances, effects, blocks=0)


def _apply_changes(  # noqa: PLR0917 -- a hot path
    world: World,
    step: Row,
    balances: NewBalances,
    effects: Sequence[Effect],
    count: int,
    height: int,
) -> None:
    for holdings, token, units in balances:
        holdings[token] = units
    for effect, arguments in effects:
        effect(*arguments)
    world.steps.put(count, step)
    world.count = count + 1
    world.height = height
