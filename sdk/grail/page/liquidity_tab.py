"""An exchange's tab Liquidity. `web/liquidity.js` fills in its prices, quotes and positions."""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from grail.contract.language.liquidity_actions import LiquidityActions
from grail.display import Html, tag
from grail.display.key_figures import Unit
from grail.page.amounts import render_unit_field
from grail.page.forms import (
    render_display_field,
    render_form,
    render_form_output,
    render_hidden_field,
    render_slippage_field,
)
from grail.page.widgets import Tab

REMOVED_PERCENTS = 25, 50, 75, 100

PRICE_ADVICE = "Anybody can move the price of a shallow pool. Compare it with the market's."


@dataclass(frozen=True)
class LiquidityTab:
    """The tab of the exchange with the id `app_id`, whose two tokens count in `units`."""

    app_id: str
    declared: LiquidityActions
    units: Sequence[Unit]
    in_btc: bool

    @property
    def _path(self) -> str:
        return f"apps/{self.app_id}/liquidity"

    def render(self, folded_fields: Collection[str]) -> Tab:
        """Render the tab. Its receipts fold away the changes of these fields."""
        units = json.dumps([*map(asdict, self.units)])
        panel = tag(
            "div",
            tag("div", _render_price(), _render_chart(self.declared), class_="padded"),
            self._render_add_form() if self.declared.add else "",
            tag("h2", "Your positions"),
            tag("div", id="liquidity-positions"),
            tag("div", self._render_remove_form(), id="removing", class_="unneeded"),
            render_form_output(id="position-result"),
            id="liquidity",
            data_path=self._path,
            data_in_btc_text=json.dumps(self.in_btc),
            data_folded=json.dumps([*folded_fields]),
            # The script owns the tab. An update replaces it only if its units have changed.
            data_own="",
            data_identity=units,
        )
        return Tab("liquidity", "Liquidity", panel)

    def _render_add_form(self) -> Html:
        # The script sends the amount that was typed last, so these fields have no names.
        amounts = (
            render_unit_field("", f"{unit.label} to add", [unit], takes_max=True)
            for unit in self.units
        )
        return self._render_form(
            "add",
            _render_range() if self.declared.positions else Html(""),
            *amounts,
            render_hidden_field("wish", "{}", data_fields=""),
            label="Enter an amount",
            data_is_quoted="",
        )

    def _render_remove_form(self) -> Html:
        percent = tag(
            "input", id="removed-percent", inputmode="decimal", aria_label="Percent to remove"
        )
        presets = (
            tag("button", f"{each} %", type="button", data_preset=each) for each in REMOVED_PERCENTS
        )
        return self._render_form(
            "remove",
            tag("div", tag("b", id="removed-position"), _render_cancel("removing"), class_="split"),
            tag("div", *presets, tag("label", percent, " %"), id="removed-parts"),
            render_hidden_field("wish", "{}", data_fields=""),
            label="Enter a percentage",
            output="position-result",
        )

    def _render_form(
        self, verb: str, *fields: Html, label: str, output: str = "", **attributes: Any
    ) -> Html:
        return render_form(
            f"liquidity-{verb}",
            f"{self._path}/{verb}",
            label,
            *fields,
            render_slippage_field(),
            render_display_field(in_btc=self.in_btc),
            card="live",
            sends_wallet=True,
            has_amounts=True,
            output=output,
            novalidate="",
            **attributes,
        )


def _render_price() -> Html:
    price = tag("span", tag("small", "Pool's price"), tag("b", id="liquidity-price"))
    flip = tag("button", "Flip", type="button", id="flip-prices", aria_label="Flip the prices")
    return tag("div", tag("div", price, flip, class_="split"), tag("small", PRICE_ADVICE))


def _render_chart(declared: LiquidityActions) -> str:
    return tag("div", id="liquidity-chart") if declared.positions else ""


def _render_cancel(what: str) -> Html:
    return tag("button", "Cancel", type="button", id=f"stop-{what}")


def _render_range() -> Html:
    def render_price_field(label: str, end: str) -> Html:
        control = tag("input", id=f"price-{end}", inputmode="decimal", aria_label=label)
        return tag("label", tag("span", label), control, tag("small", class_="price-unit"))

    full_range = tag("button", "Full range", type="button", id="full-range")
    new_range = tag(
        "div",
        tag("div", tag("b", "Range"), full_range, class_="split"),
        render_price_field("Min price", "low"),
        render_price_field("Max price", "high"),
        id="new-range",
    )
    enlarged = tag("b", id="enlarged-position"), _render_cancel("enlarging")
    return Html(new_range + tag("div", *enlarged, id="enlarging", class_="split unneeded"))
