"""The browser page's views of the chain: the newest blocks, and each block's transactions."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence

from grail.bitcoin.tx import Tx
from grail.display import Html, tag
from grail.errors import InvalidInput
from grail.page.transactions import cards
from grail.payments.session import Session
from grail.types import Txid
from grail.web.site import PageRequest, PageResponse, facts, link, section, whole

BLOCKS = 12
"""Number of the newest blocks that are shown."""

MARKS = 24
"""Maximum number of coloured marks in a block's tile. Each mark stands for a transaction."""

LEGEND = tag(
    "p",
    "Each mark is a transaction: ",
    *(tag("i", class_="own"), "\N{NO-BREAK SPACE}signed by wallets "),
    *(tag("i", class_="kept"), "\N{NO-BREAK SPACE}signed by the operators "),
    *(tag("i", class_="fee"), "\N{NO-BREAK SPACE}the miner's reward"),
    class_="legend",
)


async def chain(visit: PageRequest) -> PageResponse:
    """The newest blocks, the waiting transactions, and the newest transactions."""
    session = visit.session
    await session.refresh()
    ledger = session.ledger
    heights = range(ledger.height, max(ledger.first - 1, ledger.height - BLOCKS), -1)
    times = await _times(session, heights[-1], heights[0])
    tiles = [_tile(session, "next block", ledger.waiting, "")]
    for height in heights:
        txids = ledger.block(height)[1]
        tile = _tile(session, link(f"{height:,}", "blocks", str(height)), txids, times[height])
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
            cards(visit, ledger.newest(), "newest", "Transactions"),
        ],
    )


async def _times(session: Session, first: int, last: int) -> dict[int, str]:
    """The time of each block in this machine's time zone, by height."""
    headers = await session.node.headers(first, last)
    found = (int.from_bytes(header[68:72], "little") for header in headers)
    return {first + at: time.strftime("%H:%M", time.localtime(t)) for at, t in enumerate(found)}


def _tile(session: Session, name: str, txids: Sequence[Txid], when: str) -> Html:
    """A block in the row of blocks, with a mark for each transaction, coloured by who signed."""
    marks = [tag("i", class_=_look(session, txid)) for txid in txids[:MARKS]]
    count = f"{len(txids):,} transaction{'' if len(txids) == 1 else 's'}"
    waits = {} if when else {"class_": "waits"}
    return tag(
        "li",
        tag("b", name),
        tag("span", *marks, class_="marks", aria_hidden="true"),
        tag("small", count),
        tag("small", when or "waiting"),
        **waits,
    )


def _look(session: Session, txid: Txid) -> str:
    """The CSS class of a transaction's mark: operators signed, only owners signed, or coinbase."""
    verdict = session.ledger.verdict(txid)
    if verdict is not None and (
        verdict.signed or (verdict.checked and verdict.checked.quorum_inputs)
    ):
        return "kept"
    height = session.ledger.confirmed_at(txid)
    mined = height is not None and session.ledger.block(height)[1][0] == txid
    return "fee" if mined else "own"


async def block(visit: PageRequest) -> PageResponse:
    """A block and its transactions."""
    session = visit.session
    await session.refresh()
    number = visit.named["height"]
    if not number.isdecimal() or len(number) > 9:
        raise InvalidInput("this is not a block height", hint="give a whole number, from 0")
    height = int(number)
    name, txids = session.ledger.block(height)
    [when] = (await _times(session, height, height)).values()
    is_first = height == session.ledger.first
    beside = [] if is_first else [link("Earlier block", "blocks", str(height - 1))]
    beside += (
        [link("Later block", "blocks", str(height + 1))] if height < session.ledger.height else []
    )
    about = facts(("hash", whole(name)), ("mined", when), ("transactions", f"{len(txids):,}"))
    return PageResponse(
        f"Block {height:,}",
        [
            section("about", about, tag("nav", *beside, class_="pages")),
            cards(visit, _of(session, txids), "transactions", "Transactions"),
        ],
    )


def _of(session: Session, txids: Sequence[Txid]) -> Iterator[Tx]:
    """The transactions of a block. The coinbase comes last."""
    found = (session.ledger.ever_seen(txid) for txid in (*txids[1:], txids[0]))
    return (tx for tx in found if tx is not None)
