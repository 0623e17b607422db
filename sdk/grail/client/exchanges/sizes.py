"""Finds out whether a call of any app is a trade that is large for that app."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress

from grail.apps.pool.fairness import size_warning
from grail.errors import GrailError

Gets = Callable[[dict[str, int]], Mapping[str, int]]
"""Plans the call with other arguments, and returns what its sender gets."""


def large_trade(given: Mapping[str, int], own: Mapping[str, int], *plans: Gets) -> str:
    """Return a warning if a trade gets a far worse price than a hundredth of it would; else "".

    `given` has the call's arguments by name, and `own` what its sender gets by token.

    The trade's size is the argument that equals what the sender pays or gets, or else the one whose
    name has "amount". A quick plan may come first: if it shows a fair price, no other is made.
    """
    trade = sorted((units, token) for token, units in own.items())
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
    return said
