"""Waits for a wallet's turn to use an app. Each use spends the one coin with the app's state."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import anyio

from grail.charms.app import Contract
from grail.errors import ChainFull
from grail.submission.receipt import Receipt
from grail.submission.session import Session, Step
from grail.types import Txid

LAST_SECONDS = 1.0
"""Maximum number of seconds to wait until the node has the transaction of the previous turn."""

BLOCK_PAUSE = 0.1
"""Seconds between two checks for a new block."""


async def in_turn(
    session: Session,
    contract: Contract,
    attempt: Callable[[], Awaitable[Receipt]],
    *,
    patience: float = 0,
    step: Step = lambda _: None,
) -> Receipt:
    """Call `attempt` when it is this wallet's turn, and return its result.

    A proof is for one particular coin of the app. Without turns, another user could spend that coin
    first, and the wallet would have to prove again. If too many uses of the app are unconfirmed,
    this function waits up to `patience` seconds for a block, and then raises `ChainFull`.
    """
    until = anyio.current_time() + patience
    while True:
        try:
            async with session.turn(contract) as turn:
                await _catch_up(session, turn.last)
                receipt = await attempt()
                turn.txid = str(receipt.txid)
                return receipt
        except ChainFull:
            step("wait for a block")
            if not await _new_block(session, until):
                raise


async def _catch_up(session: Session, last: str) -> None:
    deadline = anyio.current_time() + LAST_SECONDS
    while True:
        await session.refresh()
        if not last or session.ledger.is_live(Txid.from_hex(last)):
            return
        if anyio.current_time() >= deadline:
            return
        await anyio.sleep(0.02)


async def _new_block(session: Session, until: float) -> bool:
    """Wait for the next block. Returns False if none comes before the time `until`."""
    height, tip = session.ledger.height, await session.node.getbestblockhash()
    while anyio.current_time() < until:
        await anyio.sleep(BLOCK_PAUSE)
        if await session.node.getbestblockhash() != tip:
            return True
        if session.ledger.height != height:
            return True
    return False
