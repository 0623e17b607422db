"""What the view of an exchange has beyond that of any app: its price, its fee and its curve."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from fractions import Fraction
from weakref import WeakKeyDictionary

import anyio

from grail.client.async_app import AsyncDeployedApp
from grail.client.exchanges.on_chain import (
    build_current_market,
    make_search_budget,
    snapshot_market,
)
from grail.client.exchanges.prices import fetch_price_history
from grail.display import Html, tag, unit
from grail.errors import GrailError, InvalidInput
from grail.page.chart import Point, figure
from grail.page.names import short
from grail.payments.session import Session
from grail.runtime.lru import Bounded
from grail.views import pool_curve
from grail.web.site import section

KEPT = 32
"""Number of exchanges' states whose prices and curves are cached. A curve takes a hundred runs."""


@dataclass(frozen=True)
class Exchange:
    """An exchange in one state: its tokens' names, its price and fee as rows, and its curve."""

    names: tuple[str, ...]
    rows: tuple[tuple[str, str], ...]
    curve: Html


_SHOWN: WeakKeyDictionary[Session, Bounded[object, Exchange]] = WeakKeyDictionary()


async def exchange_of(app: AsyncDeployedApp) -> Exchange | None:
    """The app as an exchange at the last refresh. None if it is none, or too costly to run."""
    with suppress(GrailError):
        market, chain = snapshot_market(app) if app.description.trades else None, app.now()
        if market is None or chain.pool is None:
            return None

        def measure() -> Exchange:
            first, *others = market.tokens
            pairs = (market.between(first, other) for other in others)
            prices = Html("".join(_price(each.names, each.price) for each in pairs))
            rows = ("price", prices), ("fee", _fee(market.fee))
            drawn = "" if market.price is None else pool_curve.drawing(market)
            curve = section("curve", drawn, title="The curve") if drawn else Html("")
            return Exchange((*market.tokens.values(),), rows, curve)

        known = _SHOWN.setdefault(app.session, Bounded(KEPT))
        key = (
            chain.pool.outpoint,
            chain.height,
            *market.tokens.values(),
        )  # prices may vary by height
        with make_search_budget([app]).charge_measurement([market]):
            return known.get(key) or known.setdefault(key, await anyio.to_thread.run_sync(measure))
    return None


async def price_series(
    app: AsyncDeployedApp, exchange: Exchange, most: int
) -> dict[str, list[Point]]:
    """The prices after the newest actions, for the chart."""
    first, second = map(short, exchange.names[:2])
    with (
        suppress(InvalidInput),
        make_search_budget([app]).charge_measurement([build_current_market(app)]),
    ):
        prices = await fetch_price_history(app, most)
        points: list[Point] = [(each.height, Fraction(each.price)) for each in prices if each.price]
        return {f"price of {first} in {second}": points}
    return {}


def _price(names: tuple[str, str], price: float | None) -> str:
    """A price in both directions."""
    if not price:
        return tag("div", "none: it trades nothing now")
    first, second = map(short, names)

    def one(give: str, get: str, ratio: Fraction) -> Html:
        each = "1 sat of zkBTC" if give == "zkBTC" else f"1 {give}"
        return tag("div", f"{each} = {figure(ratio)} {unit(get)}")

    return Html(one(first, second, Fraction(price)) + one(second, first, 1 / Fraction(price)))


def _fee(fee: float | None) -> str:
    return "" if fee is None else f"{100 * fee:g} % of each swap"
