"""The amount "max" in a simulated wallet's own calls. All units are spendable, and without fees."""

from __future__ import annotations

from collections.abc import Iterator

from grail.calls.user_warnings import MaxWarning, warn
from grail.client.max_amount.remainders import (
    NOT_TAKEN,
    describe_entries,
    describe_remainder,
    describe_stranded,
    make_empty_error,
)
from grail.display import format_amount
from grail.simulation.engine.arguments import Owned
from grail.simulation.engine.world import SATS_NUMBER, World


def resolve_units(wallet: Owned, units: int | str, token: int) -> int:
    """Return a number as it is, and for "max" the wallet's balance. Raises `InsufficientFunds`."""
    if isinstance(units, int):
        return units
    world = wallet.simulation.world
    balances = wallet._signed_balances or world.balances.get(wallet.number, {})  # noqa: SLF001
    if not balances.get(token):
        raise make_empty_error(world.get_denomination(token))
    return balances[token]


def warn_of_untaken(wallet: Owned, units: int, token: int) -> None:
    """Warn if a swap of "max" leaves units in the wallet."""
    denomination = wallet.simulation.world.get_denomination(token)
    _warn_unless_signed(wallet, describe_remainder(denomination, {NOT_TAKEN: units}))


def warn_of_stranded(wallet: Owned) -> None:
    """Warn if a wallet that pays all its sats has other money."""
    holdings = [*_iter_other_holdings(wallet.simulation.world, wallet.number)]
    _warn_unless_signed(wallet, describe_stranded(holdings))


def _warn_unless_signed(wallet: Owned, text: str) -> None:
    if text and wallet._signed_balances is None:  # noqa: SLF001 -- it is private only to users
        warn(MaxWarning(text))


def _iter_other_holdings(world: World, owner: int) -> Iterator[str]:
    deposits = (each for each in world.deposits.values() if each.owner == owner)
    if sats := sum(deposit.coin.sats for deposit in deposits if deposit.end is None):
        yield f"{format_amount(sats)} deposited, and not yet pegged in"
    for state in world.apps.values():
        count = sum(owner in position.coin.fields for position in state.coins.values())
        count += sum(order.owner == owner for order in state.orders.values())
        if count:
            yield f"{count:,} open position{'s' * (count > 1)} in {world.get_app_name(state.app)}"
        for declared, entries in zip(state.app.plain.maps, state.maps, strict=True):
            yield from describe_entries(
                world.get_app_name(state.app), declared.shape, entries, owner
            )
    balances = world.balances[owner]
    for token in sorted(balances, key=world.format_token):
        if (units := balances[token]) and token != SATS_NUMBER:
            yield format_amount(units, world.get_denomination(token))
