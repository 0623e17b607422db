"""The web UI's views of the chain: the newest blocks, and each block's transactions."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence

from grail.bitcoin.tx import Tx
from grail.client.overview.units import ViewUnits
from grail.display import Html, tag
from grail.errors import InvalidInput
from grail.page.transaction_list import render_mark, render_tx_list
from grail.payments.session import Session
from grail.types import Txid
from grail.web.site import (
    PageRequest,
    PageResponse,
    render_definitions,
    render_section,
    render_unabbreviated,
    render_view_link,
)

MAX_BLOCKS = 7
"""Number of the newest blocks that are shown."""

MAX_MARKS = 18
"""Maximum number of coloured marks in a block's tile. Each mark stands for a transaction."""

LEGEND = tag(
    "p",
    tag("span", tag("i", class_="mark operators"), "Signed by the operators"),
    tag("span", tag("i", class_="mark wallets"), "Signed by wallets only"),
    tag("span", tag("i", class_="mark reward"), "Miner's reward"),
    class_="legend",
)


async def render_chain_page(request: PageRequest) -> PageResponse:
    """The newest blocks, the waiting transactions, and the newest transactions."""
    session = request.session
    await session.refresh()
    ledger = session.ledger
    heights = range(ledger.height, max(ledger.first - 1, ledger.height - MAX_BLOCKS), -1)
    times = await _fetch_block_times(session, heights[-1], heights[0])
    mempool = tag(
        "div",
        tag("b", "Mempool"),
        _render_marks(session, ledger.unconfirmed_txids),
        tag("small", f"{len(ledger.unconfirmed_txids):,} unconfirmed"),
        tag("small", "Awaits a block" if ledger.unconfirmed_txids else "Empty", class_="depth"),
        class_="card mempool",
    )
    tiles = [mempool, *(_render_block_tile(session, height, times[height]) for height in heights)]
    strip = tag("ol", *(tag("li", tile) for tile in tiles), class_="blocks", aria_label="Blocks")
    units = ViewUnits.for_network(session.labels)
    return PageResponse(
        "Chain",
        [
            tag("div", strip, LEGEND, id="blocks"),
            await render_tx_list(request, ledger.iter_newest_first(), "newest", units),
        ],
        subtitle="Blocks and transactions, the newest first.",
    )


async def _fetch_block_times(session: Session, first: int, last: int) -> dict[int, str]:
    """The time of each block in this machine's time zone, by height."""
    headers = await session.node.headers(first, last)
    timestamps = (int.from_bytes(header[68:72], "little") for header in headers)
    return {
        first + offset: time.strftime("%H:%M", time.localtime(t))
        for offset, t in enumerate(timestamps)
    }


def _render_block_tile(session: Session, height: int, block_time: str) -> Html:
    txids = session.ledger.get_block(height)[1]
    depth = session.ledger.height - height + 1
    status = tag("small", f"{depth} confirmation{'' if depth == 1 else 's'}", class_="depth")
    return tag(
        "a",
        tag("span", tag("b", f"{height:,}"), tag("small", block_time), class_="split"),
        _render_marks(session, [*txids[1:], *txids[:1]]),
        tag("small", f"{len(txids):,} transaction{'' if len(txids) == 1 else 's'}"),
        tag("small", "Final", class_="depth good") if depth >= session.network.k else status,
        href=f"blocks/{height}",
        class_="card",
    )


def _render_marks(session: Session, txids: Sequence[Txid]) -> Html:
    # The count of the others takes the room of three marks.
    shown = txids if len(txids) <= MAX_MARKS else txids[: MAX_MARKS - 3]
    marks = [render_mark(session, txid) for txid in shown]
    if hidden_count := len(txids) - len(shown):
        marks.append(tag("small", f"+{hidden_count:,}"))
    return tag("span", *marks, class_="marks")


async def render_block_page(request: PageRequest) -> PageResponse:
    """A block and its transactions."""
    session = request.session
    await session.refresh()
    height_text = request.named["height"]
    if not height_text.isdecimal() or len(height_text) > 9:
        raise InvalidInput("this is not a block height", hint="enter an integer, 0 or higher")
    height = int(height_text)
    block_hash, txids = session.ledger.get_block(height)
    [block_time] = (await _fetch_block_times(session, height, height)).values()
    is_first = height == session.ledger.first
    neighbor_links = (
        [] if is_first else [render_view_link("Previous block", "blocks", str(height - 1))]
    )
    neighbor_links += (
        [render_view_link("Next block", "blocks", str(height + 1))]
        if height < session.ledger.height
        else []
    )
    summary = render_definitions(
        ("hash", render_unabbreviated(block_hash)),
        ("mined", block_time),
        ("transactions", f"{len(txids):,}"),
    )
    units = ViewUnits.for_network(session.labels)
    return PageResponse(
        f"Block {height:,}",
        [
            render_section("about", summary, tag("nav", *neighbor_links, class_="pages")),
            await render_tx_list(
                request, _iter_block_transactions(session, txids), "transactions", units
            ),
        ],
    )


def _iter_block_transactions(session: Session, txids: Sequence[Txid]) -> Iterator[Tx]:
    """The transactions of a block. The coinbase comes last."""
    txs = (session.ledger.get_seen_tx(txid) for txid in (*txids[1:], txids[0]))
    return (tx for tx in txs if tx is not None)
