"""The parts of a receipt's card in a notebook."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from grail.markup import Cell, Html, Id, card, format_cell_text, join, tag
from grail.markup.long_tables import FIRST_ROWS, select_ends
from grail.payments.flow import Flow
from grail.payments.status import CONFIRMED, REPLACED, WAITING, TxStatus

Rows = Sequence[Sequence[Cell]]

WARNING_LABELS = (
    "resumed",
    "notice",
    "retry of",
    "did not sign",
    "outdated quote",
    "partial sale",
    "left over",
)
"""The rows of a receipt that its card shows as notices."""


def render_heading(title: str, status: TxStatus | None, flow: Flow | None) -> Iterator[Html]:
    """Yield the heading of a transaction on a chain, and a notice if it may not confirm."""
    signers = _render_signers(flow) if flow and flow.signed else ""
    if status is None:
        yield card.heading(title, signers)
        return
    where = f"as of block {status.height:,}"
    if status.state not in (CONFIRMED, WAITING, REPLACED):
        yield card.heading(title, card.badge(status.state, "bad"), signers, where=where)
        yield card.notice("Final:", status.finality)
        return
    if status.final:
        badge = card.badge("final", "good")
    else:
        badge = card.badge(f"{status.depth:,} of {status.needed} confirmations", "warn")
    yield card.heading(title, badge, signers, where=where)
    if status.state == REPLACED and status.by:
        yield card.notice("Replaced by", Id(status.by), ", which makes the same payment.")


def _render_signers(flow: Flow) -> Html:
    operators = flow.operators
    tooltips = [f"{name} {'signed' if operators[name] else 'did not sign'}" for name in operators]
    squares = card.quorum(operators.values(), tooltips) if operators else ""
    return tag("span", join(squares, tag("small", f"signed by {flow.signed}"), separator=" "))


def render_warnings(rows: Rows) -> Iterator[Html]:
    """Yield a notice for each row that the user must not overlook."""
    for label, text in rows:
        if label in WARNING_LABELS:
            yield card.notice(f"{format_cell_text(label).capitalize()}:", format_cell_text(text))


def render_rows(title: str, rows: Rows, *, is_open: bool = True) -> Html:
    """Render rows of names and values as a section."""
    ends, omitted = select_ends(rows)
    visible = [(label, _draw_arrows(value)) for label, value in ends]
    gap = card.prose(f"{omitted:,} more rows: `print()` shows all") if omitted else ""
    preview = " · ".join(" ".join(map(format_cell_text, row)) for row in visible[:FIRST_ROWS])
    return card.section(title, card.pairs(visible, gap), preview=preview, is_open=is_open)


def _draw_arrows(cell: Cell) -> Cell:
    return cell.replace(" -> ", " \N{RIGHTWARDS ARROW} ") if type(cell) is str else cell


def render_coins(flow: Flow) -> Html:
    """Render the inputs and outputs. A plain payment has little else, so it shows them at once."""
    counts = {"input": len(flow.spent), "output": len(flow.visible_outputs)}
    preview = ", ".join(f"{count:,} {noun}{'s' * (count != 1)}" for noun, count in counts.items())
    is_plain = not any(part.charms for part in (*flow.spent, *flow.made))
    return card.section("Coins", flow.draw_coins(), preview=preview, is_open=is_plain)


def render_transaction(txid: str, rows: Rows, facts: Sequence[str]) -> Html:
    """Render the folded details of a transaction. `facts` are their preview."""
    whole_txid = tag("code", txid, class_="id")
    table = card.pairs(
        (format_cell_text(label).capitalize(), whole_txid if label == "txid" else value)
        for label, value in rows
    )
    preview = join(tag("code", f"{txid[:8]}\N{HORIZONTAL ELLIPSIS}"), *facts, separator=" · ")
    return card.section("Transaction", table, preview=preview)
