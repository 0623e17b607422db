"""Draws the coins of a transaction as bands, as in a Sankey diagram. Receipts show it on a click.

The width of a band is proportional to the coin's sats. The bands run from the earlier owners on the
left, through the transaction, to the new owners on the right. Names and amounts are ordinary text
beside the bands. So they are readable on narrow screens and for screen readers, and people can copy
them.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate

from grail.display import Html, tag

LINE, GAP = 18, 10
"""In pixels: the height of a line of text, as in the style sheet, and the gap between two coins."""

MAX_TOTAL_WIDTH = 44
"""Total width of the bands on the side with more sats, in pixels."""

MIN_BAND_WIDTH = 1.5
"""Minimum width of a band in pixels, for coins with very few sats."""

COLUMNS = 20
"""Number of characters after which the style sheet wraps an address to the next line."""

IN, OUT = 38, 62
"""The left and right edge of the transaction, in percent of the picture's width."""


@dataclass(frozen=True, slots=True)
class CoinBand:
    """A coin in the picture.

    - `owner`: its owner.
    - `amounts`: its amounts of sats and tokens, as one line of text for each amount.
    - `css_class`: "own" if the owner's key spends it, "kept" if only the operators can spend it, or
      "fee".
    - `title`: its tooltip.
    - `href`: the URL that the owner's name links to, or empty.
    """

    owner: str
    amounts: Sequence[str]
    sats: int
    css_class: str
    title: str = ""
    href: str = ""

    @property
    def height(self) -> int:
        """Height of the coin's text in pixels, including the gap."""
        return LINE * (-(-len(self.owner) // COLUMNS) + len(self.amounts)) + GAP

    def render_label(self) -> Html:
        """Return the owner and the amounts, in as many lines as `height` counts."""
        name_attributes = {"class_": "address"} if len(self.owner) > COLUMNS else {}
        name = tag("a", self.owner, href=self.href) if self.href else self.owner
        amount_lines = (tag("div", line, title=line) for line in self.amounts)
        tooltip = {"title": self.title} if self.title else {}
        return tag(
            "div",
            tag("b", name, **name_attributes),
            *amount_lines,
            class_=f"coin {self.css_class}",
            **tooltip,
        )


def draw_coin_bands(inputs: Sequence[CoinBand], outputs: Sequence[CoinBand]) -> Html:
    """Return the picture, with the coins before the transaction and those after it."""
    height = max(sum(band.height for band in side) for side in (inputs, outputs))
    max_sats = max(sum(band.sats for band in side) for side in (inputs, outputs))

    def draw_side(side: Sequence[CoinBand], outer: int, inner: int) -> list[Html]:
        """Return the bands from the middle of each coin's text to the edge of the transaction."""
        widths = [
            max(MIN_BAND_WIDTH, MAX_TOTAL_WIDTH * band.sats / max(max_sats, 1)) for band in side
        ]
        heights = [band.height for band in side]
        starts = accumulate(heights, initial=(height - sum(heights)) / 2)
        ends = accumulate(widths, initial=(height - sum(widths)) / 2)
        return [
            _draw_band(
                (outer, top + (band.height - thickness) / 2),
                (inner, end),
                thickness,
                band.css_class,
            )
            for band, thickness, top, end in zip(side, widths, starts, ends, strict=False)
        ]

    inner_svg = tag(
        "svg",
        *draw_side(inputs, 0, IN),
        tag(
            "rect",
            x=IN,
            width=OUT - IN,
            y=(height - MAX_TOTAL_WIDTH) / 2,
            height=MAX_TOTAL_WIDTH,
            class_="tx",
        ),
        *draw_side(outputs, 100, OUT),
        viewBox=f"0 0 100 {height}",
        preserveAspectRatio="none",
    )
    # JupyterLab sets `height: auto`. An element with a viewBox would then grow with its width.
    svg = tag(
        "svg", inner_svg, xmlns="http://www.w3.org/2000/svg", height=height, aria_hidden="true"
    )
    return tag(
        "table",
        tag(
            "tr",
            tag("td", *(band.render_label() for band in inputs), class_="in"),
            tag("td", svg, class_="bands"),
            tag("td", *(band.render_label() for band in outputs), class_="out"),
        ),
        class_="flow",
    )


def _draw_band(
    start: tuple[int, float], end: tuple[int, float], thickness: float, css_class: str
) -> Html:
    x1, y1 = start
    x2, y2 = end
    middle = (x1 + x2) / 2
    upper_edge = f"M{x1},{y1:.1f} C{middle},{y1:.1f} {middle},{y2:.1f} {x2},{y2:.1f}"
    start_bottom = y1 + thickness
    end_bottom = y2 + thickness
    lower_edge = (
        f"V{end_bottom:.1f} C{middle},{end_bottom:.1f} {middle},{start_bottom:.1f} "
        f"{x1},{start_bottom:.1f}Z"
    )
    return tag("path", d=upper_edge + lower_edge, class_=css_class)
