"""Plans the sale of a liquidation's collateral, in the liquidation's own transaction.

A *route* is one exchange, or two with a token between them. The whole of a token takes one route.
An app acts only once in such a transaction, so a route avoids the exchanges that it already uses.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import permutations

from grail.errors import InvalidInput
from grail.market.simulated import SimulatedListing
from grail.simulation.engine.plans import Plan
from grail.simulation.engine.world import SATS_NUMBER

MIN_SOLD_SHARE = 0.999
"""An exchange may leave a rest that it cannot take, for rounding."""

Route = Sequence[SimulatedListing]


def sum_gets(plans: Sequence[Plan]) -> dict[int, int]:
    """Return the sender's net units of each token, without the sats that only carry coins."""
    totals = Counter[int]()
    for plan in plans:
        for token, units in zip(plan.tokens, plan.gets, strict=True):
            totals[token] += units
        totals[SATS_NUMBER] -= plan.carrier_sats
    return {token: units for token, units in totals.items() if units}


def list_calls(plans: Sequence[Plan]) -> list[Plan]:
    """Return the plans, each followed by those of the apps that it calls."""
    return [call for plan in plans for call in (plan, *plan.called)]


def iter_routes(
    listings: Sequence[SimulatedListing], earlier: Sequence[Plan], token: int, target: int
) -> Iterator[Route]:
    """Yield the routes from a token to a target that can follow the `earlier` calls."""
    used_apps = {call.state.app.key for call in list_calls(earlier)}
    free = [listing for listing in listings if listing.key not in used_apps]

    for listing in free:
        if {*listing.pair} == {token, target}:
            yield (listing,)
    for first, second in permutations(free, 2):
        if token in first.pair and target not in first.pair:
            [middle] = {*first.pair} - {token}
            if {*second.pair} == {middle, target}:
                yield first, second


def plan_sale(route: Route, token: int, units: int, sender: int) -> list[Plan] | None:
    """Return a call for each exchange of a route, or None if one does not take the whole amount."""
    plans = []
    for listing in route:
        listing.refresh()
        venue = listing.venue
        side = venue.tokens.index(token)
        fill = listing.quotes.try_sell(side, units)
        if fill is None or fill.paid < MIN_SOLD_SHARE * units:
            return None
        try:
            plans.append(venue.plan_trade(side, fill, sender, show_prints=False))
        except InvalidInput:  # the exchange treats this sender worse than it quotes
            return None
        token = venue.tokens[1 - side]
        units = fill.taken
    return plans
