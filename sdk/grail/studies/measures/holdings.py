"""Trial calls that look for holdings that are not reserves, in a class that declares none.

Reserves back an exchange's quotes. Its other holdings, such as uncollected fees, belong to others.
A finding is evidence. Finding nothing is no proof: only the author knows who owns a token.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from itertools import product

from grail.contract.app_class.call import DEPLOY
from grail.contract.datatypes.abi.scalars import OWNER, TOKEN
from grail.errors import GrailError
from grail.market.venue import TRADER, Venue
from grail.simulation.engine.plans import QuotePlan, collect_effects

MAX_DRAINING_TRADES = 24
"""Each of these trades doubles one reserve."""

MIN_UNITS = 200
"""Smaller amounts may come from rounding."""

MAX_DROP_RATIO = 0.8
"""Outputs count as falling geometrically if each is below this share of the one before."""

AGREEING_ESTIMATES = 4
MIN_AGREEMENT = 0.98
"""A limit is certain once so many estimates in a row are within this ratio of each other."""


def describe_other_holdings(venue: Venue) -> str:
    """Return what shows that some holdings are not reserves, or "". The venue does not change."""
    # These trials reach extreme states, in which the author's code may fail in any way.
    with suppress(Exception):
        venue = venue.copy()
        for side in (0, 1):  # trade a quarter of each reserve, so that fees accrue
            _execute_large_trade(venue, side, venue.market.reserves[side] // 4)
        for call in _iter_simple_calls(venue):
            if _pays_without_changing_quotes(venue.copy(), *call):
                return f"{call[0]}() pays out tokens without changing its quotes"
        for side in (0, 1):
            if _has_untradable_remainder(venue.copy(), side):
                return f"trial trades cannot buy all of its {venue.market.names[1 - side]}"
    return ""


def _execute_large_trade(venue: Venue, side: int, max_units: int) -> None:
    """Sell `max_units`, or else the first of an eighth, a 64th and so on that the app accepts."""
    for shift in range(0, 16, 3):
        if (fill := venue.market.try_sell(side, max_units >> shift)) is not None:
            venue.execute_trade(side, fill)
            return


def _has_untradable_remainder(venue: Venue, side: int) -> bool:
    """Whether ever larger trades drain the other token towards an amount above zero.

    Their outputs fall geometrically, so the sum of that series gives the limit (Aitken's method).
    """
    limits = list[float]()
    previous_drop = 0
    for _ in range(MAX_DRAINING_TRADES):
        reserves = venue.market.reserves
        fill = venue.market.try_sell(side, reserves[side])
        if fill is None or fill.paid < fill.offered:
            return False
        venue.execute_trade(side, fill)
        remainder = venue.market.reserves[1 - side]
        drop = reserves[1 - side] - remainder
        if 0 < drop < MAX_DROP_RATIO * previous_drop:
            limits.append(remainder - drop * drop / (previous_drop - drop))
        else:
            limits.clear()
        recent = limits[-AGREEING_ESTIMATES:]
        has_enough = len(recent) == AGREEING_ESTIMATES
        if has_enough and min(recent) > max(MIN_UNITS, MIN_AGREEMENT * max(recent)):
            return True
        previous_drop = drop
    return False


def _iter_simple_calls(venue: Venue) -> Iterator[tuple[str, list[int], int]]:
    """Yield calls such as `collect()` and `collect(token)`, by a trader and by each owner field."""
    outline = venue.state.app.outline
    fields = zip(outline.main_utxo.types, venue.state.pool.fields, strict=False)
    senders = {TRADER, *(value for type_, value in fields if type_ is OWNER and value)}
    for name, method in outline.methods.items():
        types = list(method.types.values())
        if method.is_action and name != DEPLOY and types in ([], [TOKEN]):
            argument_lists = [[token] for token in venue.tokens] if types else [[]]
            for arguments, sender in product(argument_lists, senders):
                yield name, arguments, sender


def _pays_without_changing_quotes(
    venue: Venue, action: str, arguments: list[int], sender: int
) -> bool:
    reserves = venue.market.reserves

    def quote_outputs() -> list[int]:
        """Return the outputs of small trades in both directions."""
        fills = (venue.market.try_sell(side, reserves[side] // 1_024) for side in (0, 1))
        return [fill.taken if fill else 0 for fill in fills]

    try:
        plan = QuotePlan(venue.world, venue.state, action, arguments, sender, show_prints=False)
    except GrailError:
        return False
    *token_gains, _sats = plan.gets
    if min(token_gains) < 0:  # the sender pays for it, such as with shares
        return False
    outputs = quote_outputs()
    for effect, effect_arguments in collect_effects([plan]):
        effect(*effect_arguments)
    venue.reload(venue.world)
    payout = max(old - new for old, new in zip(reserves, venue.market.reserves, strict=True))
    return payout > MIN_UNITS and all(outputs) and outputs == quote_outputs()
