"""Lists transactions, with one row for each."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable

from grail.bitcoin.tx import Tx
from grail.client.chain.transactions.summaries import NamedFlows, compute_fee, describe_transaction
from grail.client.overview.units import ViewUnits
from grail.display import Html, tag
from grail.page.call_names import name_transaction
from grail.page.widgets import TxColumn, render_tx_row, render_tx_table
from grail.payments.flow import QUORUM, Flow, build_flow
from grail.payments.session import Session
from grail.types import Txid
from grail.web.site import PageRequest, paged, render_section, render_view_link

ROWS_PER_PAGE = 12

COLUMNS = (
    TxColumn("Action"),
    TxColumn("What happened"),
    TxColumn("Signed by", "optional signed-by"),
    TxColumn("Fee", "number optional"),
)


async def render_tx_list(
    request: PageRequest, txs: Iterable[Tx], name: str, units: ViewUnits
) -> Html:
    """Render a section with one page of transactions. All rows count zkBTC in the same unit."""
    page_txs, pages = paged(request, txs, ROWS_PER_PAGE)
    flows = NamedFlows(request.session)
    rows = [await _render_row(request.session, tx, flows.build(tx), units) for tx in page_txs]
    caption = tag(
        "div",
        tag("h2", "Transactions"),
        pages,
        class_="split caption",
        data_in_btc=json.dumps(units.in_btc),
    )
    return render_section(name, caption, render_tx_table(COLUMNS, rows))


async def _render_row(session: Session, tx: Tx, flow: Flow | None, units: ViewUnits) -> Html:
    flow = flow.with_btc() if flow and units.in_btc else flow
    action, summary = describe_transaction(session, tx, flow)
    action_link = render_view_link(
        await name_transaction(session, tx) or action, "transactions", str(tx.txid)
    )
    doubt = ""
    if flow and flow.doubt:
        doubt = tag(
            "div",
            f"tokens not shown: {session.labels.replace_ids_with_names(flow.doubt)}",
            class_="bad",
        )
    signers = flow.signed if flow else ""
    fee = compute_fee(flow)
    fee_parts = [f"{fee:,} ", tag("span", "sats", class_="soft")] if fee else []
    return render_tx_row(
        tx.txid,
        session.ledger.get_confirmation_height(tx.txid),
        tag("td", render_mark(session, tx.txid), action_link, class_="action"),
        tag("td", *_emphasize_amounts(summary), doubt, class_="detail"),
        tag("td", tag("div", signers, title=signers), class_="optional soft signed-by"),
        tag("td", *fee_parts, class_="number optional"),
    )


def _emphasize_amounts(text: str) -> list[str]:
    parts = re.split(r"(?<!\S)(\d[\d,.]* [\w.@-]+)", text)
    return [tag("b", part) if index % 2 else part for index, part in enumerate(parts)]


def render_mark(session: Session, txid: Txid) -> Html:
    """Render a mark that shows who signed a transaction."""
    verdict = session.ledger.get_verdict(txid)
    if verdict and (verdict.signed or (verdict.checked and verdict.checked.quorum_inputs)):
        return tag("i", class_="mark operators")
    if verdict and verdict.refusal:  # dishonest operators may have signed it
        flow = build_flow(verdict.tx, session.ledger, session.labels)
        if flow and QUORUM in flow.owners:
            return tag("i", class_="mark operators")
    height = session.ledger.get_confirmation_height(txid)
    is_coinbase = height is not None and session.ledger.get_block(height)[1][0] == txid
    return tag("i", class_="mark reward" if is_coinbase else "mark wallets")
