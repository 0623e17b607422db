"""The web UI's views of the chain: the newest blocks, and each block's transactions."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence

from grail.bitcoin.tx import Tx
from grail.display import Html, tag
from grail.errors import InvalidInput
from grail.page.transactions import render_tx_cards
from grail.payments.session import Session
from grail.types import Txid
from grail.web.site import PageRequest, PageResponse, facts, link, section, whole

MAX_BLOCKS = 12
"""Number of the newest blocks that are shown."""

MAX_MARKS = 24
"""Maximum number of coloured marks in a block's tile. Each mark stands for a transaction."""

LEGEND = tag(
    "p",
    "Each mark is a transaction: ",
    *(tag("i", class_="own"), "\N{NO-BREAK SPACE}signed by wallets "),
    *(tag("i", class_="kept"), "\N{NO-BREAK SPACE}signed by the operators "),
    *(tag("i", class_="fee"), "\N{NO-BREAK SPACE}the miner's reward"),
    class_="legend",
)


async def render_chain_page(request: PageRequest) -> PageResponse:
    """The newest blocks, the waiting transactions, and the newest transactions."""
    session = request.session
    await session.refresh()
    ledger = session.ledger
    heights = range(ledger.height, max(ledger.first - 1, ledger.height - MAX_BLOCKS), -1)
    times = await _fetch_block_times(session, heights[-1], heights[0])
    tiles = [_render_block_tile(session, "next block", ledger.waiting, "")]
    for height in heights:
        txids = ledger.block(height)[1]
        tile = _render_block_tile(
            session, link(f"{height:,}", "blocks", str(height)), txids, times[height]
        )
        tiles.append(tile)
    return PageResponse(
        "Chain",
        [
            section(
                "blocks",
                tag(
                    "ol",
                    *tiles,
                    class_="blocks",
                    tabindex="0",
                    aria_label="Blocks, the newest first",
                ),
                LEGEND,
            ),
            render_tx_cards(request, ledger.newest(), "newest", "Transactions"),
        ],
    )


async def _fetch_block_times(session: Session, first: int, last: int) -> dict[int, str]:
    """The time of each block in this machine's time zone, by height."""
    headers = await session.node.headers(first, last)
    timestamps = (int.from_bytes(header[68:72], "little") for header in headers)
    return {
        first + offset: time.strftime("%H:%M", time.localtime(t))
        for offset, t in enumerate(timestamps)
    }


def _render_block_tile(session: Session, name: str, txids: Sequence[Txid], block_time: str) -> Html:
    """A block in the row of blocks, with a mark for each transaction, coloured by who signed."""
    marks = [tag("i", class_=_choose_mark_class(session, txid)) for txid in txids[:MAX_MARKS]]
    count = f"{len(txids):,} transaction{'' if len(txids) == 1 else 's'}"
    attributes = {} if block_time else {"class_": "waits"}
    return tag(
        "li",
        tag("b", name),
        tag("span", *marks, class_="marks", aria_hidden="true"),
        tag("small", count),
        tag("small", block_time or "waiting"),
        **attributes,
    )


def _choose_mark_class(session: Session, txid: Txid) -> str:
    """The CSS class of a transaction's mark: operators signed, only owners signed, or coinbase."""
    verdict = session.ledger.verdict(txid)
    if verdict is not None and (
        verdict.signed or (verdict.checked and verdict.checked.quorum_inputs)
    ):
        return "kept"
    height = session.ledger.confirmed_at(txid)
    is_coinbase = height is not None and session.ledger.block(height)[1][0] == txid
    return "fee" if is_coinbase else "own"


async def render_block_page(request: PageRequest) -> PageResponse:
    """A block and its transactions."""
    session = request.session
    await session.refresh()
    height_text = request.named["height"]
    if not height_text.isdecimal() or len(height_text) > 9:
        raise InvalidInput("this is not a block height", hint="give an integer, from 0")
    height = int(height_text)
    block_hash, txids = session.ledger.block(height)
    [block_time] = (await _fetch_block_times(session, height, height)).values()
    is_first = height == session.ledger.first
    neighbor_links = [] if is_first else [link("Previous block", "blocks", str(height - 1))]
    neighbor_links += (
        [link("Next block", "blocks", str(height + 1))] if height < session.ledger.height else []
    )
    summary = facts(
        ("hash", whole(block_hash)), ("mined", block_time), ("transactions", f"{len(txids):,}")
    )
    return PageResponse(
        f"Block {height:,}",
        [
            section("about", summary, tag("nav", *neighbor_links, class_="pages")),
            render_tx_cards(
                request, _iter_block_transactions(session, txids), "transactions", "Transactions"
            ),
        ],
    )


def _iter_block_transactions(session: Session, txids: Sequence[Txid]) -> Iterator[Tx]:
    """The transactions of a block. The coinbase comes last."""
    txs = (session.ledger.ever_seen(txid) for txid in (*txids[1:], txids[0]))
    return (tx for tx in txs if tx is not None)
