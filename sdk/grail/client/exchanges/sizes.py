"""Finds out whether a call of any app, or an order, is a trade that is large for that app."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress

from grail.apps.pool.fairness import check_limit, check_size, size_warning
from grail.calls.user_warnings import warn
from grail.display import amount
from grail.errors import GrailError, InvalidInput, Unsatisfied

MUCH = 50_000
"""Sats in an order above which the user is warned, since whoever fills the order keeps them."""

LOPSIDED = 4
"""The factor between a deposit's price and the app's above which the user is warned.

At this factor, a provider to a constant product loses a fifth of what he pays in.
"""

Gets = Callable[[dict[str, int]], Mapping[str, int]]
"""Plans the call with other arguments, and returns what its sender gets."""


def large_trade(given: Mapping[str, int], own: Mapping[str, int], *plans: Gets) -> str:
    """Return a warning if a trade gets a far worse price than a hundredth of it would; else "".

    `given` has the call's arguments by name, and `own` what its sender gets by token.

    The trade's size is the argument that equals what the sender pays or gets, or else the one whose
    name has "amount". A quick plan may come first: if it shows a fair price, no other is made.
    A deposit of two tokens gets the warning of `_lopsided_deposit`.
    """
    trade = sorted((units, token) for token, units in own.items())
    if [units > 0 for units, _ in trade] == [False, False, True]:
        return _lopsided_deposit(given, [(-units, token) for units, token in trade[:2]])
    if [units > 0 for units, _ in trade] != [False, True]:
        return ""
    (paid, gives), (got, wanted) = trade
    sizes = [name for size in (-paid, got) for name, units in given.items() if units == size]
    sizes += [name for name in given if "amount" in name]
    if not sizes or given[sizes[0]] < 100:
        return ""
    few, said = {**given, sizes[0]: given[sizes[0]] // 100}, ""
    for plan in plans:
        said = ""
        with suppress(GrailError):  # the app may refuse such a small amount
            gets = plan(few)
            small = -gets.get(gives, 0), gets.get(wanted, 0)
            if not (said := size_warning(-paid, got, small, (gives, wanted))):
                break
            if small[1] == got == plan({**given, sizes[0]: 1}).get(wanted):
                return ""  # a fixed reward has no price
    return said


def _lopsided_deposit(given: Mapping[str, int], paid: list[tuple[int, str]]) -> str:
    """Return a warning if a deposit takes a far smaller part of one offer than of the other."""
    offers = sorted(units for name, units in given.items() if "amount" in name)
    if len(offers) != 2:
        return ""
    # The names do not say which token an offer is for. This pairing is the least lopsided one.
    pairs = zip(sorted(paid), offers, strict=True)
    least, most = sorted(units / max(offer, 1) for (units, _), offer in pairs)
    if not 0 < least * LOPSIDED < most <= 1:
        return ""
    return (
        f"of the amounts {offers[0]:,} and {offers[1]:,}, this takes "
        f"{' and '.join(amount(*each) for each in sorted(paid))}: the app's price is far from "
        "yours. Anybody can set the price of an almost empty pool, so trade it to yours first"
    )


def check_order(what: str, least: int, holds: dict[str, int], sats: int, gets: Gets) -> None:
    """Warn if an order would move the price a lot, has a minimum far from the quote, or many sats.

    `gets` returns what an order with these units and no minimum would get now, or raises
    `Unsatisfied`. Raises `InvalidInput` for an order of several tokens that nobody can fill.
    """
    try:
        got = gets(holds)
    except Unsatisfied:
        got = {}
        if len(holds) != 1:  # else the order may become fillable when the price changes
            raise InvalidInput(
                f"{what}: nobody can fill an order that sells {len(holds)} tokens",
                hint="place a separate order for each token",
            ) from None
    if len(holds) == len(got) == 1:
        [(sold, paid)], [(bought, units)] = holds.items(), got.items()
        check_limit(least, units, bought, waits=True)
        less = 0
        with suppress(Unsatisfied):
            less = gets({sold: paid // 100}).get(bought, 0)
        check_size(paid, units, (paid // 100, less), (sold, bought))
        if least > 2 * units:
            said = f"{what}: least={least:,}, and this would get {amount(units, bought)} now"
            warn(
                UserWarning(f"{said}: nobody fills it before the price is more than twice as good")
            )
    if sats > MUCH:
        said = f"{what}: whoever fills it keeps the {amount(sats)} in it"
        warn(UserWarning(f"{said}; about 1,500 sats are enough to pay the filler's fee"))
