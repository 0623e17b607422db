"""Waits for the confirmations of a transaction: `net.wait()`."""

from __future__ import annotations

import anyio

from grail.bitcoin.network import REGTEST
from grail.display.progress import open_progress_bar
from grail.errors import Unavailable
from grail.payments.session import Session
from grail.types import Txid

REGTEST_TIMEOUT = 60.0
"""Default timeout on regtest, where a block comes only if somebody asks for it."""

TIMEOUT_BLOCK_INTERVALS = 12
"""Elsewhere, the default timeout for each confirmation, in times between two blocks: two hours."""

POLL_SECONDS, SLOW_POLL_SECONDS = 0.05, 1.0
"""Seconds between two looks at the node: on regtest, and elsewhere."""


async def wait_for_confirmations(
    session: Session,
    txid: Txid,
    confirmations: int,
    timeout: float | None,  # noqa: ASYNC109
    *,
    show_progress: bool,
) -> int:
    """Return the transaction's confirmations once it has enough. See `Connection.wait`."""
    chain = session.network.chain
    is_slow = chain != REGTEST
    if timeout is None:
        timeout = (
            confirmations * TIMEOUT_BLOCK_INTERVALS * chain.target_spacing
            if is_slow
            else REGTEST_TIMEOUT
        )
    deadline = anyio.current_time() + timeout
    reported_depth = 0
    with open_progress_bar("confirmations", confirmations, shown=show_progress and is_slow) as step:
        while True:
            status = await session.fetch_tx_status(txid)
            status.check()
            if status.depth >= confirmations:
                return status.depth
            while reported_depth <= status.depth:
                step(f"{reported_depth} of {confirmations}")
                reported_depth += 1
            if anyio.current_time() >= deadline:
                break
            await anyio.sleep(SLOW_POLL_SECONDS if is_slow else POLL_SECONDS)
    hint = "wait longer; on a devnet, call net.mine(), or run `grail devnet mine`"
    if is_slow:
        minutes = (confirmations - status.depth) * chain.target_spacing // 60
        hint = f"wait longer, or omit the timeout: the rest takes about {minutes:,} minutes"
    elif not session.mines:
        hint = session.block_hint
    raise Unavailable(
        f"transaction {txid} has {status.depth} of {confirmations} confirmations after "
        f"{timeout:.0f} s",
        hint=hint,
    )
