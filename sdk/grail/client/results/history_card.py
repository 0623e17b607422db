"""The card of an app's history in a notebook."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from grail.client.app_coins import CoinView, diff_main_utxo, list_displayed_tokens
from grail.contract.app_class.call import DEPLOY
from grail.display.amounts import BTC, Denomination, Denominations, get_denominations
from grail.display.card_sections import format_preview
from grail.display.key_figures import abbreviate_id
from grail.markup import Cell, Html, NumberHtml, NumberText, card, join, tag
from grail.wallet.named_values import Gets, label_owner

MAX_COLUMNS = 6
"""If the changes would make the table wider, they get their own section."""

_BOOKKEEPING_FIELDS = ("last_block", "opened")


class HistoryRow(NamedTuple):
    """A call, with the app's states around it. `journal` has its map writes and events as text."""

    height: int | None
    action: str
    sender: str | None
    gets: Gets
    before: CoinView | None
    after: CoinView
    journal: str


def render_history(rows: Sequence[HistoryRow], omitted: int, units_note: str) -> Iterator[Html]:
    """Yield the parts of the card. `rows` is not empty."""
    count = len(rows) + omitted
    yield card.heading(
        "History",
        card.badge(abbreviate_id(rows[-1].after.what)),
        note=f"{count:,} call{'s' * (count != 1)}",
        where=_describe_blocks(rows),
    )
    held_tokens = list_displayed_tokens(row.after for row in rows)
    tokens = _collect_denominations(rows, held_tokens)
    columns: dict[str, Sequence[Cell]] = {
        "Block": [tag("small", f"{row.height:,}" if row.height else "unconfirmed") for row in rows],
        "Action": [tag("code", row.action) for row in rows],
        "Wallet": [label_owner(row.sender) for row in rows],
        "Paid": [_render_payments(row.gets, -1, tokens) for row in rows],
        "Received": [_render_payments(row.gets, 1, tokens) for row in rows],
    }
    for token in (tokens.get_denomination(token.name) for token in held_tokens):
        name = abbreviate_id(token.name if token.decimals else token.symbol)
        # Two ids can have the same abbreviation.
        name = token.name if f"{name} held" in columns else name
        columns[f"{name} held"] = _format_holdings(rows, token)
    changes = list(map(_render_changes, rows))
    has_room = sum(map(any, columns.values())) < MAX_COLUMNS
    if has_room:
        columns["Changes"] = changes
    gap = card.prose(f"{omitted:,} more calls: see `.to_frame()`") if omitted else ""
    yield card.pad(card.table(list(columns), list(zip(*columns.values(), strict=True)), gap))
    note = units_note and tag("small", units_note)
    if any(changes) and has_room:
        yield card.pad(note)
    elif any(changes):
        cells = list(zip(columns["Block"], columns["Action"], changes, strict=True))
        table = card.table(["Block", "Action", "Changes"], cells, gap)
        # The table above says nothing about a call without payments.
        is_open = any(text and not row.gets for row, text in zip(rows, changes, strict=True))
        preview = "each call's fields, writes and events"
        yield card.section("Changes", table, note, preview=preview, is_open=is_open)
    if rows[0].before is None:
        yield _render_first_state(rows[0], "" if any(changes) else units_note)


def _describe_blocks(rows: Sequence[HistoryRow]) -> str:
    heights = [row.height for row in rows if row.height]
    if not heights:
        return ""
    if rows[-1].height is None:
        return f"since block {heights[0]:,}"
    if heights[0] == heights[-1]:
        return f"block {heights[0]:,}"
    return f"blocks {heights[0]:,} to {heights[-1]:,}"


def _collect_denominations(rows: Sequence[HistoryRow], held: list[Denomination]) -> Denominations:
    """Return one denomination for each token, so that all rows count zkBTC in the same unit."""
    tokens = Denominations({token.name: token.decimals for token in held if token.decimals})
    for row in rows:
        tokens |= get_denominations(row.gets).select(row.gets)
    return tokens.select_for_display(tokens.decimals)


def _render_payments(gets: Gets, sign: int, tokens: Denominations) -> NumberHtml:
    lines = []
    for name, units in gets.items():
        if units * sign > 0:
            token = tokens.get_denomination(name)
            is_btc = name == "zkBTC" and token.decimals and BTC.name not in gets
            unit = BTC.name if is_btc else abbreviate_id(token.symbol)
            lines.append(tag("div", card.quantity(token.format_number(abs(units)), unit)))
    return NumberHtml(join(*lines, separator=" "))


def _format_holdings(rows: Sequence[HistoryRow], token: Denomination) -> list[Cell]:
    """Format all with as many decimals as the longest needs, so that the points line up."""
    texts = (token.format_number(row.after.holds.get(token.name, 0)) for row in rows)
    parts = [text.partition(".") for text in texts]
    decimals = max(len(fraction) for _, _, fraction in parts)
    return [
        NumberText(f"{integer}.{fraction.ljust(decimals, '0')}" if decimals else integer)
        for integer, _, fraction in parts
    ]


def _diff_fields(row: HistoryRow) -> dict[str, str]:
    changes = diff_main_utxo(row.before, row.after)
    return {
        name: new
        for name, (_, new) in changes.items()
        if not name.startswith("holds ") and name not in _BOOKKEEPING_FIELDS
    }


def _render_changes(row: HistoryRow) -> Html:
    fields = {} if row.before is None else _diff_fields(row)
    text = join(*(f"{name}={value}" for name, value in fields.items()), row.journal, separator=", ")
    return tag("code", text, class_="changes") if text else Html("")


def _render_first_state(row: HistoryRow, units_note: str) -> Html:
    """Render the fields after the first call. All of them would make the table too wide."""
    fields = _diff_fields(row)
    table = card.pairs((tag("code", name), value) for name, value in fields.items())
    return card.section(
        "Initial state" if row.action == DEPLOY else "State after the first call",
        table,
        table and units_note and tag("small", units_note),
        preview=tag("code", format_preview(f"{name}={value}" for name, value in fields.items())),
    )
