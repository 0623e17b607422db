"""The parts that several views share: avatars, tabs and tables of transactions."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from grail.display import Html, tag
from grail.types import Txid
from grail.web.site import render_view_link


class Tab(NamedTuple):
    """A tab and its panel. By its `key`, a live update keeps it selected."""

    key: str
    label: str
    panel: str


def render_tabs(
    name: str, label: str, tabs: Sequence[Tab], aside: str = "", selected: str = ""
) -> Html:
    """Render a card with tabs. They are radio buttons, so they need no script."""
    if tabs and all(tab.key != selected for tab in tabs):
        selected = tabs[0].key
    parts = list[Html]()
    for tab in tabs:
        checked = {"checked": ""} if tab.key == selected else {}
        button = tag("input", type="radio", name=name, **checked)
        parts.append(tag("label", button, tab.label, class_="tab", id=f"tab-{tab.key}"))
        parts.append(tag("div", tab.panel, class_="panel", id=f"panel-{tab.key}"))
    return tag("section", *parts, aside, id=name, class_="card tabs", aria_label=label)


def render_avatar(name: str, *, is_token: bool = True) -> Html:
    """Render a name's first letter, since tokens and apps have no logos."""
    if name in ("zkBTC", "sats"):
        return tag("span", "B", class_="avatar btc", aria_hidden="true")
    css_class = "avatar token" if is_token else "avatar"
    return tag("span", name[:1].upper(), class_=css_class, aria_hidden="true")


def render_named_link(name: str, *path: str, is_token: bool = False) -> Html:
    """Render an avatar and a link, for a list of apps or wallets."""
    return tag(
        "span",
        render_avatar(name, is_token=is_token),
        render_view_link(name, *path),
        class_="named",
    )


class TxColumn(NamedTuple):
    """A column's heading and CSS classes. Narrow screens omit an `optional` column."""

    heading: str
    css_class: str = ""


def render_tx_row(txid: Txid, height: int | None, *cells: Html, stage: int = 0) -> Html:
    """Render a row of `render_tx_table`: these cells, the block and the txid."""
    block = tag("span", "Unconfirmed", class_="badge waiting")
    if height is not None:
        block = render_view_link(f"{height:,}", "blocks", str(height))
    short_id = render_view_link(str(txid)[:8], "transactions", str(txid), class_="code soft")
    return tag(
        "tr",
        *cells,
        tag("td", block, class_="number block"),
        tag("td", short_id, class_="number optional"),
        id=f"tx-{txid}-{stage}" if stage else f"tx-{txid}",
    )


def render_tx_table(columns: Sequence[TxColumn], rows: Sequence[Html]) -> Html:
    """Render a table with one row for each transaction."""
    if not rows:
        return tag("p", "No transactions yet.", class_="empty")
    columns = [*columns, TxColumn("Block", "number"), TxColumn("Transaction", "number optional")]
    head = tag("tr", *(tag("th", column.heading, class_=column.css_class) for column in columns))
    return tag("table", tag("thead", head), tag("tbody", *rows), class_="transactions")
