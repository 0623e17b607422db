"""Sends the block headers of the operator's own node to the enclave.

This runs in the host, the untrusted process beside the enclave. After a reorganisation the host
sends the new branch from the fork on; the enclave compares the work itself and follows the heavier
branch. A host that hides or invents headers harms only liveness. After a downtime this module sends
the missed headers; `roster_spells` sends the missed transactions.
"""

from __future__ import annotations

import asyncio
import time

from grail.bitcoin.spv import MAX_HEADERS
from grail.errors import NodeError, Unavailable
from grail.node.node import NOT_FOUND, Node
from grail.protocol.requests.frames import HEADERS, Frame, Status
from grail.protocol.rounds.messages import BestHeader
from grail.types import BlockHash
from grail_host.runtime.enclave_client import EnclaveClient

POLL_SECONDS = 1.0
"""Seconds between two polls of the node. A request for a vote also triggers a poll."""

STATUS_REFRESH_SECONDS = 1.0
"""Seconds after which the host asks for the enclave's best header again, in case it restarted."""
MAX_FORK_DEPTH = 100
"""Maximum number of blocks to search back for a fork. No reorganisation has been that deep."""


class NodeBehind(Unavailable):
    """The node lacks a block that the enclave already has."""


def compute_frame_end_height(first: int, last: int) -> int:
    """The last height in the frame (message to the enclave) whose headers begin at `first`.

    Frames end at fixed heights, so that all enclaves get equal frames. In `grail.local()`, where
    the enclaves share one process, each frame is then checked only once.
    """
    return min(first - first % MAX_HEADERS + MAX_HEADERS - 1, last)


class HeaderFollower:
    """Keeps the enclave's headers in sync with the node's chain."""

    def __init__(self, node: Node, enclave: EnclaveClient) -> None:
        self._node = node
        self._enclave = enclave
        self._synced_tip: BlockHash | None = None
        self._checked_at = 0.0
        self._lock = asyncio.Lock()

    async def sync(self) -> BlockHash:
        """Send the enclave the headers that it lacks. Returns the node's best block.

        Raises `Unavailable`, `NodeError` or `Refused`.
        """
        async with self._lock:
            tip = await self._node.getbestblockhash()
            is_due = time.monotonic() - self._checked_at >= STATUS_REFRESH_SECONDS
            if tip != self._synced_tip or is_due:
                await self._sync_to(tip)
            return tip

    async def fetch_synced_status(self) -> tuple[BlockHash, Status]:
        """Like `sync`, and also return the enclave's status after the new headers."""
        async with self._lock:
            tip = await self._node.getbestblockhash()
            status = await self._sync_to(tip)
        return tip, status if status.best.hash == tip else await self._enclave.fetch_status()

    async def _sync_to(self, tip: BlockHash) -> Status:
        """Send the missing headers. Returns the status that the enclave had before."""
        now = time.monotonic()
        status = await self._enclave.fetch_status()
        if status.best.hash != tip:
            await self._send_missing_headers(status.best)
        self._synced_tip = tip
        self._checked_at = now
        return status

    async def _send_missing_headers(self, best: BestHeader) -> None:
        first = await self._find_fork_height(best) + 1
        last = await self._node.getblockcount()
        while first <= last:
            end_height = compute_frame_end_height(first, last)
            headers = await self._node.headers(first, end_height)
            (await self._enclave.ask(Frame(HEADERS, headers))).unwrap()
            first = end_height + 1

    async def _find_fork_height(self, best: BestHeader) -> int:
        """The height of the last header that the enclave's best chain shares with the node's."""
        block = best.hash
        while True:
            try:
                info = await self._node.getblockheader_info(block)
            except NodeError as exc:
                if exc.code != NOT_FOUND:
                    raise
                return await self._probe_fork_height(best)
            if info.confirmations >= 0 or info.previous is None:
                return info.height
            block = info.previous

    async def _probe_fork_height(self, best: BestHeader) -> int:
        """Find the height of the fork when the node does not know the enclave's best block.

        The enclave accepts a header only if it has the parent, so the node's headers are tried one
        by one, backwards.
        """
        if await self._node.getblockcount() >= best.height:
            for height in range(best.height, max(best.height - MAX_FORK_DEPTH, 0), -1):
                reply = await self._enclave.ask(
                    Frame(HEADERS, await self._node.headers(height, height))
                )
                if reply.refusal is None:
                    return height
        raise NodeBehind(
            f"the node does not know the enclave's block {best.hash}",
            hint="wait until the node has caught up with the chain",
        )
