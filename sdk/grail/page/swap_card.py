"""The swap card of an exchange or a wallet. `web/swap.js` fills in its quote, and sends it."""

from __future__ import annotations

from collections.abc import Sequence

from grail.client.overview.units import ViewUnits
from grail.display import Html, amount, tag
from grail.page.amounts import render_amount_box, render_unit_field
from grail.page.forms import render_hidden_field, render_slippage_input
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
    last_fee: int | None = None,
) -> Html:
    """Render a form that swaps these tokens in `pool`, or else on the best route.

    `direction` has the tokens to pay and to receive at first.
    """
    units = [*map(view_units.of, names)]

    def render_picker(name: str, label: str, selected: str) -> Html:
        options = []
        for unit in units:
            attributes = {"selected": ""} if unit.name == selected else {}
            options.append(unit.render_option(**attributes))
        return tag("select", *options, name=name, aria_label=label)

    def render_quote_row(label: str, name: str) -> Html:
        return Html(tag("dt", label) + tag("dd", id=f"quote-{name}", data_own=""))

    give = render_picker("give", "Token to pay", direction[0])
    get = render_picker("get", "Token to receive", direction[1])
    output = tag("output", id="quote-gets", aria_label="You receive", data_own="")
    pair = tag(
        "div",
        render_unit_field("amount", "You pay", units, unit_from="give", picker=give),
        FLIP_BUTTON,
        render_amount_box("You receive", output, units, "get", get),
        # With other tokens, an update starts with empty fields.
        data_identity=" ".join(unit.id for unit in units),
    )
    fee_row = (
        [tag("dt", "Last swap's miners' fee"), tag("dd", amount(last_fee))] if last_fee else []
    )
    quote = tag(
        "dl",
        "" if pool else render_quote_row("Route", "route"),
        render_quote_row("Rate", "rate"),
        render_quote_row("Price impact", "impact"),
        render_quote_row("Swap fee", "fee"),
        render_quote_row("Miners' fee, estimated", "miners"),
        *fee_row,
        tag("dt", tag("label", "Slippage limit", for_="slippage")),
        tag("dd", render_slippage_input(id="slippage"), " %", id="slippage-limit"),
        render_quote_row("Minimum received", "minimum"),
        class_="quote",
    )
    return tag(
        "form",
        pair,
        quote,
        render_hidden_field("pool", pool),
        tag("div", id="swap-notices", role="status", data_own=""),
        tag("button", "Enter an amount", class_="main", aria_disabled="true", data_own=""),
        id="swap",
        autocomplete="off",
        data_output="last-swap",
        data_amounts="typed",
        data_wallet="chosen",
    )
