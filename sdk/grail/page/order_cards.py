"""An exchange's tabs Limit and Your orders. `web/orders.js` completes the form."""

from __future__ import annotations

from dataclasses import dataclass, replace
from decimal import Decimal

from grail.client.chain.orders.async_desk import AsyncOrderDesk
from grail.client.chain.orders.chosen_desks import read_desk_orders
from grail.client.orders.terms import DEFAULT_TIP, LIMIT_BLOCKS, MARKET_BLOCKS
from grail.client.orders.views import PlacedOrder
from grail.client.overview.exchange import ExchangeSummary, format_singular
from grail.client.overview.units import ViewUnits
from grail.client.results.app_table import format_app_id
from grail.display import Html, format_amount, tag
from grail.display.key_figures import Unit
from grail.errors import InvalidInput
from grail.markup import join
from grail.page.amounts import render_amount_box, render_unit_field
from grail.page.api.orders import FINISHED_ORDERS, collect_orders
from grail.page.app_state import render_responsive_table
from grail.page.block_times import describe_duration
from grail.page.forms import (
    render_display_field,
    render_form,
    render_form_output,
    render_hidden_field,
)
from grail.page.swap_card import FLIP_BUTTON
from grail.page.widgets import Tab
from grail.wallet.payee import list_wallet_names
from grail.web.site import render_view_link

LIFETIMES = MARKET_BLOCKS, LIMIT_BLOCKS, 4_320
"""The choices of blocks until an order expires: on Bitcoin, a day, a week and a month."""

_COLUMNS = "You sell", "For at least", "Limit price", "State", ""


@dataclass(frozen=True)
class OrderCards:
    """Renders the parts of an exchange's view that need its desk."""

    desk: AsyncOrderDesk
    exchange: ExchangeSummary
    units: ViewUnits

    @property
    def _path(self) -> str:
        return f"apps/{format_app_id(self.desk.exchange.contract)}/orders"

    def render_limit_tab(self) -> Tab:
        """Render the form for limit orders in both directions."""
        base, quote = pair = self.exchange.units[:2]
        minimum = tag(
            "output", id="limit-minimum", aria_label="For at least", data_own="", data_filled=""
        )
        amounts = tag(
            "div",
            render_hidden_field("give", quote.id, data_own=""),
            # Without a name, it is not sent: an order buys the pair's other token.
            tag("input", type="hidden", id="limit-get", value=base.id, data_own=""),
            render_unit_field("amount", "You sell", pair, unit_from="give", takes_max=True),
            FLIP_BUTTON,
            render_amount_box("For at least", minimum, pair, "limit-get", ""),
        )
        form = render_form(
            "limit",
            f"{self._path}/place",
            "Place order",
            self._render_price_field(base, quote),
            amounts,
            _render_terms(),
            render_display_field(in_btc=self.units.in_btc),
            card="live",
            sends_wallet=True,
            has_amounts=True,
            data_is_quoted="",
        )
        return Tab("limit", "Limit", form)

    def _render_price_field(self, base: Unit, quote: Unit) -> Html:
        price = self.exchange.price
        value = "" if price is None else format(Decimal(f"{float(price):.7g}"), "f")
        suffix = f"{quote.suffix or quote.name} per {base.suffix or base.name}"
        # Any price may have decimals, and it changes its meaning with the tokens' units.
        unit = Unit("", max(quote.decimals, 1), quote.label, suffix, suffix)
        label = f"Limit price of 1 {format_singular(base)}"
        control = tag(
            "input", name="price", value=value, required="", inputmode="decimal", aria_label=label
        )
        reset = tag("button", "Market", type="button", id="market-price")
        return render_amount_box(label, control, [unit], "", "", limits=[reset])

    async def render_orders_tab(self, wallet: str) -> Tab:
        """Render a wallet's open orders, and its newest finished ones."""
        has_wallet = wallet in list_wallet_names(self.desk.app.session.store)
        desk_orders = await read_desk_orders(self.desk.reader)
        orders = collect_orders(desk_orders, wallet, FINISHED_ORDERS) if has_wallet else []
        text = "No orders yet. Place one under Limit." if has_wallet else "No wallet is chosen yet."
        table = tag("p", text, class_="empty")
        if orders:
            table = render_responsive_table(_COLUMNS, [*map(self._render_row, orders)])
        open_count = sum(order.state == "open" for order in orders)
        label = f"Your orders ({open_count:,})" if open_count else "Your orders"
        # Below the list, a card would seem to belong to its last order.
        return Tab("orders", label, join(render_form_output(id="order-result"), table))

    def _render_row(self, order: PlacedOrder) -> list[str]:
        direction = order.direction.with_btc() if self.units.in_btc else order.direction
        order = replace(order, direction=direction)
        bought = self.units.get_unit(direction.bought.name)
        state = order.format_state()
        detail = ""
        if order.state == "filled":
            state = "filled for"
            detail = bought.render_amount(order.amount_out)
        elif order.state == "open":
            lines = "" if order.is_expired else self._describe_expiry(order), order.reason
            detail = join(*(tag("div", line, class_="soft") for line in lines if line))
        price_now = tag("div", f"now {order.format_price(order.quote)}", class_="soft")
        txid = self.desk.app.session.ledger.get_spender(order.handle) or order.handle.txid
        return [
            self.units.get_unit(direction.sold.name).render_amount(order.amount_in),
            bought.render_amount(order.least),
            join(order.format_limit_price(), price_now if order.quote else ""),
            join(render_view_link(state.capitalize(), "transactions", str(txid)), detail),
            self._render_cancel(order),
        ]

    def _describe_expiry(self, order: PlacedOrder) -> str:
        blocks = max(0, order.expires - self.desk.app.session.ledger.height)
        return f"until block {order.expires:,} (about {describe_duration(blocks)} on Bitcoin)"

    def _render_cancel(self, order: PlacedOrder) -> str:
        if order.state != "open":
            return ""
        if order.take_back_at is None:
            return tag("small", "Cancel after the next block")
        try:
            order.needs_take_back()
        except InvalidInput:
            return tag("small", f"Cancel from block {order.take_back_at:,}")
        return render_form(
            f"cancel-{order.handle}",
            f"{self._path}/cancel",
            "Cancel",
            render_hidden_field("order", order.handle),
            render_display_field(in_btc=self.units.in_btc),
            card="asked",
            sends_wallet=True,
            output="order-result",
            accessible_name="Cancel the sale of "
            f"{format_amount(order.amount_in, order.direction.sold)}",
        )


def _render_terms() -> Html:
    options = []
    for blocks in LIFETIMES:
        attributes = {"selected": ""} if blocks == LIMIT_BLOCKS else {}
        text = f"{describe_duration(blocks)}, {blocks:,} blocks"
        options.append(tag("option", text, value=blocks, **attributes))
    pace = "At Bitcoin's pace of ten minutes per block"
    lifetime = tag("select", *options, name="blocks", id="lifetime", data_count="", title=pace)
    tip = tag(
        "input", name="tip", id="tip-sats", value=f"{DEFAULT_TIP:,}", required="", data_number=""
    )
    return tag(
        "dl",
        tag("dt", tag("label", "Expires after", for_="lifetime")),
        tag("dd", lifetime),
        tag("dt", tag("label", "Tip for the keeper", for_="tip-sats")),
        tag("dd", tip, " sats"),
        class_="quote",
    )
