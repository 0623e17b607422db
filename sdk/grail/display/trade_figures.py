"""The key figures that quotes, routes and previews share."""

from __future__ import annotations

from collections.abc import Iterable

from grail.display.amounts import Denomination
from grail.markup import Html, NumberHtml, card, tag

HIGH_IMPACT = 0.03
"""From this price impact on the figure is red, as in the web UI."""


def render_amount(units: int, token: Denomination) -> NumberHtml:
    """Render an exact amount with its unit."""
    return card.quantity(token.format_number(units), token.symbol)


def render_trade(amounts: Iterable[tuple[int, Denomination]]) -> Html:
    """Render a box for each amount that the user pays (negative) or receives."""
    boxes = (
        card.figure(
            "You pay" if units < 0 else "You receive",
            render_amount(abs(units), token),
            icon=card.avatar(token.name, is_token=True),
        )
        for units, token in sorted(amounts, key=lambda entry: entry[0] >= 0)
    )
    return card.figures(*boxes, kind="trade")


def render_price_impact(impact: float) -> Html:
    """Render a price impact as a key figure. 0.01 is one percent."""
    tone = "good" if impact < HIGH_IMPACT else "bad"
    return card.figure("Price impact", tag("span", f"{100 * impact:,.2f} %", class_=tone))
