"""The swap card of an exchange or a wallet. `web/swap.js` shows the steps of its swaps."""

from __future__ import annotations

from collections.abc import Sequence

from grail.client.overview.units import ViewUnits
from grail.display import Html, tag
from grail.page.amounts import render_amount_box, render_unit_field
from grail.page.forms import (
    render_display_field,
    render_form,
    render_hidden_field,
    render_slippage_field,
)
from grail.web.site import render_icon

FLIP_ICON = "M4 13V3M1 6l3-3 3 3M12 3v10M9 10l3 3 3-3"

FLIP_BUTTON = tag(
    "button", render_icon(FLIP_ICON), type="button", class_="flip", aria_label="Flip the direction"
)

LAST_SWAP = tag("div", id="last-swap", role="status", data_own="")
"""The place for a swap's steps and its result."""


def render_swap_form(
    names: Sequence[str],
    direction: tuple[str, str],
    view_units: ViewUnits,
    pool: str = "",
) -> Html:
    """Render a form that swaps these tokens in `pool`, or else on the best route.

    `direction` has the tokens to pay and to receive at first.
    """
    units = [*map(view_units.get_unit, names)]

    def render_picker(name: str, label: str, selected: str) -> Html:
        options = []
        for unit in units:
            attributes = {"selected": ""} if unit.name == selected else {}
            options.append(unit.render_option(**attributes))
        return tag("select", *options, name=name, aria_label=label)

    give = render_picker("give", "Token to pay", direction[0])
    get = render_picker("get", "Token to receive", direction[1])
    output = tag("output", id="quote-gets", aria_label="You receive", data_own="", data_filled="")
    pair = tag(
        "div",
        render_unit_field(
            "amount", "You pay", units, unit_from="give", picker=give, takes_max=True
        ),
        FLIP_BUTTON,
        render_amount_box("You receive", output, units, "get", get),
        # With other tokens, an update starts with empty fields.
        data_identity=" ".join(unit.id for unit in units),
    )
    return render_form(
        "swap",
        "swap",
        "Enter an amount",
        pair,
        render_slippage_field(),
        render_hidden_field("pool", pool),
        render_display_field(in_btc=view_units.in_btc),
        card="live",
        sends_wallet=True,
        has_amounts=True,
        output="last-swap",
        data_is_quoted="",
    )
