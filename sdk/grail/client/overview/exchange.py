"""The key figures of an exchange: its price, reserves and fee."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction

from grail.client.exchanges.market import Quotes
from grail.client.exchanges.trade_fees import describe_fee_rate
from grail.display import Html, tag
from grail.display.chart import ChartPoint, render_curve_chart
from grail.display.key_figures import (
    Figure,
    Unit,
    abbreviate_id,
    disambiguate_figure,
    format_decimal_figure,
    render_figure,
)
from grail.errors import InvalidInput

CURVE_POINTS = 60


@dataclass(frozen=True)
class ExchangeSummary:
    """An exchange in one state.

    `price` is that of its first token in its second. `figures` are the other key figures, and
    `rows` have all prices, the fee and the reserves in full.
    """

    units: tuple[Unit, ...]
    price: Fraction | None
    figures: tuple[Figure, ...]
    rows: tuple[tuple[str, str], ...]
    curve: Html | None

    @property
    def names(self) -> list[str]:
        """The names of its tokens."""
        return [unit.name for unit in self.units]

    @property
    def tickers(self) -> list[str]:
        """The names of its tokens in a heading such as BTC / USD."""
        return [*map(format_ticker, self.units)]


def format_ticker(unit: Unit) -> str:
    """Return a token's name as it stands in a heading such as BTC / USD."""
    return "BTC" if unit.label == "BTC" else abbreviate_id(unit.name)


def summarize_market(
    market: Quotes, units: tuple[Unit, ...], *, with_curve: bool = True
) -> ExchangeSummary:
    """Measure an exchange by trial trades. Its curve takes most of them."""
    first, *others = market.tokens
    base, *quotes = units
    prices = [
        scale_price(market.select_pair(first, other).price, base, quote)
        for other, quote in zip(others, quotes, strict=True)
    ]
    lines = (_render_price(price, base, quote) for price, quote in zip(prices, quotes, strict=True))
    rows: list[tuple[str, str]] = [("price", Html("".join(lines)))]
    figures = []
    curve = None
    try:
        reserves = dict[str, int]()
        for pair in market.list_pair_markets():
            reserves.update(zip(pair.names, pair.provider_reserves, strict=True))
        for unit in units:
            label = f"{abbreviate_id(unit.name)} reserve"
            figures.append(unit.to_figure(label, reserves[unit.name]))
        if fee := describe_fee_rate(market):
            rows.append(("swap fee", fee))
            percent = fee.partition(" for ")[0].replace(" %", "").replace("about", "≈")
            figures.append(Figure("Swap fee", percent, "%", fee))
        if market.declared_reserves:
            amounts = (unit.render_amount(reserves[unit.name]) for unit in units)
            rows.append(("reserves", Html("".join(amounts))))
        if with_curve and market.estimated_price is not None and not market.mints:
            curve = _render_curve(market, base, quotes[0])
    except InvalidInput as exc:  # a wrong declaration must not hide the swap form
        rows.append(("reserves", f"unknown: {exc.args[0]}"))
    return ExchangeSummary(units, prices[0], tuple(figures), tuple(rows), curve)


def scale_price(price: float | None, base: Unit, quote: Unit) -> Fraction | None:
    """Convert a price in smallest units to one in the units that a view shows."""
    return Fraction(price) * base.denomination.scale / quote.denomination.scale if price else None


def format_singular(unit: Unit) -> str:
    """Return a unit's label as it stands after the number 1."""
    return unit.label.replace("sats of", "sat of")


def _render_price(price: Fraction | None, base: Unit, quote: Unit) -> str:
    """A price in both directions."""
    if price is None:
        return tag("div", "none: it accepts no swaps now")
    forth = f"1 {format_singular(base)} = {format_decimal_figure(price)} {quote.label}"
    back = f"1 {format_singular(quote)} = {format_decimal_figure(1 / price)} {base.label}"
    return tag("div", forth) + tag("div", back)


def _render_curve(market: Quotes, base: Unit, quote: Unit) -> Html:
    now, *points = (
        (Fraction(x, base.denomination.scale), Fraction(y, quote.denomination.scale))
        for x, y in (market.provider_reserves, *market.curve(CURVE_POINTS, 2.0))
    )
    return render_curve_chart(f"{quote.label} in reserve, by {base.label} in reserve", points, now)


def list_exchange_figures(exchange: ExchangeSummary, points: Sequence[ChartPoint]) -> list[Figure]:
    """Return the price with its change since the first of these past prices, and the others."""
    base, quote = exchange.units[:2]
    label = f"Price of 1\N{NO-BREAK SPACE}{format_singular(base)}"
    if (price := exchange.price) is None:
        return [Figure(label, "No price", "It accepts no swaps now."), *exchange.figures]
    trend = ""
    has_history = len(points) > 1 or any(past != price for _, past in points)
    if has_history and (height := points[0][0]) is not None:
        percent = float(100 * (price / points[0][1] - 1))
        text = f"{percent:+z,.2f} % since block {height:,}"
        trend = tag("small", text, class_="bad" if round(percent, 2) < 0 else "good")
    precise_number = disambiguate_figure(f"{float(price):,.10g}", price)
    precise = f"{precise_number} {quote.label}"
    figure = Figure(label, format_decimal_figure(price), quote.label, precise, trend)
    return [figure, *exchange.figures]


def render_exchange_figures(exchange: ExchangeSummary, points: Sequence[ChartPoint]) -> list[Html]:
    """Render `list_exchange_figures` for the web UI."""
    return [render_figure(*figure) for figure in list_exchange_figures(exchange, points)]
