"""Describes where a run has departed from the market's model, without making a figure NaN.

The notes head a market's tables. In a study, nobody sees those, so the study's table counts them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from grail.client.prices.records import PriceChange, StandingPrice
from grail.market.listing import Listing
from grail.market.valuation import Valuation
from grail.simulation.engine.arguments import SimulatedReader
from grail.simulation.engine.prices import SimulatedPrices
from grail.simulation.engine.world import World

_SUBJECTS = "funds", "orders", "space", "limit", "stuck", "lag"
"""The keys of a listing's `warnings` that concern all results."""


def describe_listing_problems(listings: Iterable[Listing]) -> Iterator[str]:
    """Name each exchange on which the agents could not make their trades."""
    for listing in listings:
        for subject in _SUBJECTS:
            if (warning := listing.warnings.get(subject)) is None:
                continue
            if subject == "stuck":  # the app's reason has numbers, which differ in each run
                warning = warning.partition(": ")[0]
            yield f"{listing.name} {warning}"


def describe_frozen_prices(
    world: World,
    *,
    first: Valuation,
    last: Valuation,
    start_height: int,
    oracle: str | None,
    app_names: Mapping[bytes, str],
) -> list[str]:
    """Name each signed price of a market's token that nobody has set since the first step.

    `oracle` is the name of the wallet through which the market sets its prices.
    """
    notes = []
    for key, state in world.apps.items():
        if not (changes := SimulatedPrices(world, state.app).list_changes()):
            continue
        feed = SimulatedReader(world, state.app).prices
        name = app_names.get(key) or world.get_app_name(state.app)

        for price in changes[-1].prices:
            pair = price.token, feed.get_token(price.quote).fe
            unpriced = [token for token in pair if token not in last.tokens]
            if len(unpriced) == len(pair):  # the app has nothing to do with this market
                continue
            if unpriced:
                problem = f" of {world.format_token(unpriced[0])}: add a path to prices="
            elif price.wallet != oracle and first.get_price(pair) != last.get_price(pair):
                problem = f': for the market\'s price, pass oracle=sim.wallet("{price.wallet}")'
            else:
                continue
            if _has_stood_since(price, changes, start_height):
                notes.append(f"{name} has kept its first signed price{problem}")
    return list(dict.fromkeys(notes))


def _has_stood_since(price: StandingPrice, changes: Sequence[PriceChange], height: int) -> bool:
    for change in reversed(changes):
        if price not in change.prices:
            return False
        if change.height <= height:
            return True
    return False
