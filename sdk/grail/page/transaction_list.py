"""Lists transactions, with one row for each."""

from __future__ import annotations

import re
from collections.abc import Iterable

from grail.bitcoin.tx import Tx
from grail.client.apps.past_calls import find_callers
from grail.client.tracing.from_chain import list_actions_in_tx
from grail.display import Html, amount, tag
from grail.display.key_figures import abbreviate_id
from grail.display.transfers import CREATED, DESTROYED
from grail.page.api.values import format_app_name
from grail.page.names import build_named_flow
from grail.page.widgets import TxColumn, render_tx_row, render_tx_table
from grail.payments.flow import VAULT, Flow, format_senders
from grail.payments.session import Session
from grail.protocol.charms import spell
from grail.protocol.charms.history import COINBASE
from grail.types import Txid
from grail.wallet.names import DEPOSIT_OF
from grail.web.site import PageRequest, link, paged, section

ROWS_PER_PAGE = 12

COLUMNS = (
    TxColumn("Action"),
    TxColumn("What happened"),
    TxColumn("Signed by", "optional signed-by"),
    TxColumn("Fee", "number optional"),
)


def render_tx_list(request: PageRequest, txs: Iterable[Tx], name: str) -> Html:
    """Render a section with one page of transactions."""
    page_txs, pages = paged(request, txs, ROWS_PER_PAGE)
    rows = [_render_row(request.session, tx) for tx in page_txs]
    caption = tag("div", tag("h2", "Transactions"), pages, class_="split caption")
    return section(name, caption, render_tx_table(COLUMNS, rows))


def _render_row(session: Session, tx: Tx) -> Html:
    flow = build_named_flow(session, tx)
    action, summary = describe_transaction(session, tx, flow)
    action_link = link(action, "transactions", str(tx.txid))
    doubt = ""
    if flow and flow.doubt:
        doubt = tag("div", f"tokens not shown: {flow.doubt}", class_="bad")
    signers = flow.signed if flow else ""
    fee = compute_fee(flow)
    fee_parts = [f"{fee:,} ", tag("span", "sats", class_="soft")] if fee else []
    return render_tx_row(
        tx.txid,
        session.ledger.confirmed_at(tx.txid),
        tag("td", render_mark(session, tx.txid), action_link, class_="action"),
        tag("td", *_emphasize_amounts(summary), doubt, class_="detail"),
        tag("td", tag("div", signers, title=signers), class_="optional soft signed-by"),
        tag("td", *fee_parts, class_="number optional"),
    )


def _emphasize_amounts(text: str) -> list[str]:
    parts = re.split(r"(?<!\S)(\d[\d,.]* [\w.@-]+)", text)
    return [tag("b", part) if index % 2 else part for index, part in enumerate(parts)]


def compute_fee(flow: Flow | None) -> int:
    """Return the miners' fee, or 0 if the inputs are unknown."""
    if flow is None:
        return 0
    return sum(part.sats for part in flow.spent) - sum(part.sats for part in flow.made)


def render_mark(session: Session, txid: Txid) -> Html:
    """Render a mark that shows who signed a transaction."""
    verdict = session.ledger.verdict(txid)
    if verdict and (verdict.signed or (verdict.checked and verdict.checked.quorum_inputs)):
        return tag("i", class_="mark operators")
    height = session.ledger.confirmed_at(txid)
    is_coinbase = height is not None and session.ledger.block(height)[1][0] == txid
    return tag("i", class_="mark reward" if is_coinbase else "mark wallets")


def describe_transaction(session: Session, tx: Tx, flow: Flow | None) -> tuple[str, str]:
    """Return a transaction's action, such as `POOL.swap`, and who paid and got what."""
    if tx.inputs[0].outpoint == COINBASE:
        reward = amount(sum(output.sats for output in tx.outputs))
        return "Reward", f"{reward} to the miner of a block"
    if flow is None:
        return "Transaction", "unknown inputs"
    happened = flow.for_display().happened
    if calls := list_sender_calls(session, tx):
        actions = ", ".join(f"{name}.{action}" for name, action in calls)
        return actions, happened or f"{format_senders(flow)} paid only the fee"
    owners = " and ".join(flow.owners) or "somebody"
    return _classify_payment(flow), happened or f"{owners} made a self-transfer"


def _classify_payment(flow: Flow) -> str:
    if any(part.whose == VAULT for part in flow.spent + flow.made):
        for transfer in flow.transfers:
            if transfer.note in (CREATED, DESTROYED):
                return "Peg-in" if transfer.note == CREATED else "Peg-out"
    if any(part.whose.endswith(DEPOSIT_OF) for part in flow.made):
        return "Deposit"
    if any(transfer.giver == CREATED for transfer in flow.transfers):
        return "Issue"
    return "Transfer" if any(part.charms for part in flow.made) else "Payment"


def list_sender_calls(session: Session, tx: Tx) -> list[tuple[str, str]]:
    """Return the app and the action of the sender's own calls, but not of calls between apps."""
    tx_spell = spell.readable(tx)
    verdict = session.ledger.verdict(tx.txid)
    # Anybody can publish a spell that only claims a call.
    if tx_spell is None or verdict is None or not (verdict.checked or verdict.signed):
        return []
    callees = find_callers(session, tx, tx_spell)
    calls = []
    for contract, action in list_actions_in_tx(session, tx):
        if contract not in callees:
            name = abbreviate_id(format_app_name(session, contract))
            calls.append((name, action))
    return calls
