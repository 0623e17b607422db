"""Draws a pool's liquidity by price, for notebooks and for the web UI.

Prices lie on a logarithmic axis, so the chart of the inverse price is its mirror image. Heights are
relative: each pool measures liquidity in its own way, and that number means nothing to people.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from itertools import accumulate, pairwise
from typing import Any, NamedTuple

from grail.display import Cell, Table, make_frame
from grail.display.chart import format_tick
from grail.display.key_figures import format_figure
from grail.markup import Html, card, tag

PriceRange = tuple[float, float]
"""The lowest and the highest price. Open ends are 0 and infinity."""

MAX_SPREAD = 3.0
"""Without a chosen range, the axis reaches at most this multiple of the present price."""

DEFAULT_SPREAD = 1.5
"""The axis reaches this multiple of the present price if no range ends nearby."""

MARGIN = 0.15
"""The room on each side of the outermost price, as a part of the span between those prices."""

LABEL_WIDTH = 16
"""The minimum room for a label below the axis, in percent of the chart's width."""

CHARACTER_WIDTH = 3.2
"""The room for each character of a longer label, in percent of the chart at 320 pixels."""

MIN_PLAIN_PRICE = 1e-18
"""Lower prices, such as the end of an almost open range, have an exponent."""


class Band(NamedTuple):
    """The prices between two neighboring ends of ranges, and the sum of the ranges over them."""

    low: float
    high: float
    liquidity: int


def sum_ranges(ranges: Iterable[tuple[PriceRange, int]]) -> list[Band]:
    """Return the bands that have liquidity, from ranges with their sizes. The lowest is first."""
    changes = Counter[float]()
    for (low, high), size in ranges:
        changes[low] += size
        changes[high] -= size
    ends = sorted(price for price, change in changes.items() if change)
    totals = accumulate(changes[price] for price in ends)
    return [
        Band(*pair, total) for pair, total in zip(pairwise(ends), totals, strict=False) if total
    ]


def _is_finite(price: float) -> bool:
    return 0 < price < math.inf


def _invert_range(low: float, high: float) -> PriceRange:
    return 1 / high, 1 / low if low else math.inf


def _format_price(price: float) -> str:
    if MIN_PLAIN_PRICE <= price < 1:  # as in the fields of a range, which the chart stands beside
        return format_figure(Fraction(price))
    return "\N{INFINITY}" if math.isinf(price) else format_tick(Fraction(price))


@dataclass(frozen=True, repr=False)
class LiquidityChart(Table):
    """A pool's liquidity by price. `price`, `bands` and the `chosen` range count `unit`."""

    pool: str
    unit: str
    flipped_unit: str
    price: float
    bands: Sequence[Band]
    chosen: PriceRange | None = None

    def flip(self) -> LiquidityChart:
        """Return a copy whose prices are in the other direction."""
        bands = [Band(*_invert_range(low, high), size) for low, high, size in reversed(self.bands)]
        return replace(
            self,
            unit=self.flipped_unit,
            flipped_unit=self.unit,
            price=1 / self.price,
            bands=bands,
            chosen=self.chosen and _invert_range(*self.chosen),
        )

    def to_frame(self) -> Any:
        """Each band's `low` and `high` price, and its `liquidity` in the pool's own measure."""
        return make_frame(Band._fields, self.bands)

    def render_svg(self) -> Html:
        """Render the chart. It stretches to any width, and its text keeps its size."""
        axis = _PriceAxis.from_chart(self)
        parts = [tag("line", x2="100%", y1="100%", y2="100%"), self._render_bands(axis)]
        if self.chosen:
            left, right = map(axis.to_percent, self.chosen)
            place = {"x": f"{left:.1f}%", "width": f"{max(right - left, 0.5):.1f}%"}
            parts.append(tag("rect", height="100%", class_="chosen", **place))
        x = f"{axis.to_percent(self.price):.1f}%"
        label = f"now {_format_price(self.price)}"
        anchor = _choose_anchor(axis.to_percent(self.price), CHARACTER_WIDTH * len(label))
        marks = tag("line", x1=x, x2=x, y2="100%"), tag("text", label, x=x, y=-6, **anchor)
        parts.append(tag("g", *marks, class_="price"))
        parts += axis.render_labels()
        summary = f"Liquidity by price, in {self.unit}: {label}"
        if self.chosen:
            summary += f", chosen range {' to '.join(map(_format_price, self.chosen))}"
        return tag("svg", *parts, class_="liquidity", role="img", aria_label=summary)

    def _render_bands(self, axis: _PriceAxis) -> Html:
        visible = [band for band in self.bands if band.high > axis.low and band.low < axis.high]
        if not visible:
            return tag("text", "No liquidity at these prices", x=8, y="90%")
        peak = max(band.liquidity for band in visible)
        outline = "".join(
            f"M{axis.to_percent(low):.2f} 100V{100 - max(92 * liquidity / peak, 1):.1f}"
            f"H{axis.to_percent(high):.2f}V100Z"
            for low, high, liquidity in visible
        )
        return tag("svg", tag("path", d=outline), viewBox="0 0 100 100", preserveAspectRatio="none")

    def _title(self) -> str:
        price = _format_price(self.price)
        return f"Liquidity of {self.pool} by price\nThe price is {price} {self.unit}."

    def _head(self) -> Sequence[str]:
        return "from", "to", "% of the peak", ""

    def _rows(self) -> Sequence[Sequence[Cell]]:
        peak = max((band.liquidity for band in self.bands), default=1)
        return [
            (
                _format_price(low),
                _format_price(high),
                round(100 * liquidity / peak),
                "has the price" if low <= self.price < high else "",
            )
            for low, high, liquidity in self.bands
        ]

    def _render_card(self) -> Iterable[Html]:
        yield card.heading(f"Liquidity of {self.pool} by price", note=self.unit)
        # Only our styles reveal it: a page that strips SVG would leave the labels as loose text.
        yield card.pad(tag("div", self.render_svg(), hidden="hidden"))
        rows, omitted = self._select_rows()
        table = card.table(self._head(), rows, self._describe_gap(omitted) if omitted else "")
        yield card.section("Bands", table, count=len(self.bands))


def _choose_anchor(percent: float, width: float) -> dict[str, str]:
    """Return the alignment that keeps a label at this position inside the chart."""
    if percent < width / 2:
        return {"text_anchor": "start"}
    return {"text_anchor": "end" if percent > 100 - width / 2 else "middle"}


class _PriceAxis(NamedTuple):
    """A logarithmic axis between two prices. Its labels begin with the `important` prices."""

    low: float
    high: float
    important: Sequence[float] = ()

    @classmethod
    def from_chart(cls, chart: LiquidityChart) -> _PriceAxis:
        """Cover the present price, and the chosen range or else the ends of nearby ranges."""
        price = chart.price
        ends = [*filter(_is_finite, chart.chosen or ())]
        nearby = [
            end
            for band in chart.bands
            for end in band[:2]
            if price / MAX_SPREAD <= end <= price * MAX_SPREAD
        ]
        prices = [price, *(ends or nearby)]
        low, high = min(prices), max(prices)
        if low == high:
            return cls(price / DEFAULT_SPREAD, price * DEFAULT_SPREAD)
        # A chosen range gets more room, so that the liquidity beside it shows.
        margin = (high / low) ** (3 * MARGIN if ends else MARGIN)
        return cls(low / margin, high * margin, ends or [min(nearby), max(nearby)])

    def to_percent(self, price: float) -> float:
        """Return a price's position. Prices beyond the axis lie at its ends."""
        visible = min(max(price, self.low), self.high)
        return 100 * math.log(visible / self.low) / math.log(self.high / self.low)

    def render_labels(self) -> list[Html]:
        """Label the important prices, and then round ones where there is room."""
        span = self.high - self.low
        evenly_spaced = (self.low * (self.high / self.low) ** (n / 8) for n in (1, 7, 4))
        rounded = (
            round(price, 1 - math.floor(math.log10(min(span / 2, price))))
            for price in evenly_spaced
        )
        prices = [*self.important, *rounded]
        longest = max(len(_format_price(price)) for price in prices)
        width = max(LABEL_WIDTH, CHARACTER_WIDTH * longest)
        labels = dict[float, Html]()  # by their middles
        for price in prices:
            x = self.to_percent(price)
            anchor = _choose_anchor(x, width)
            middle = x + width * {"start": 0.5, "middle": 0, "end": -0.5}[anchor["text_anchor"]]
            if all(abs(middle - other) >= width for other in labels):
                place = {"x": f"{x:.1f}%", "y": "100%", **anchor}
                labels[middle] = tag("text", _format_price(price), dy=16, **place)
        return [labels[x] for x in sorted(labels)]
