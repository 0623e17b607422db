"""Connects clients to a Bitcoin node in this process. JSON-RPC messages stay Python objects.

`Node.over(MemoryNodeTransport(Bitcoin()))` has the same calls as a client of a real bitcoind.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
from collections.abc import Callable
from itertools import takewhile

import anyio

from grail.bitcoin.tx import Tx
from grail.errors import NodeError, Unavailable
from grail.node.node import OUT_OF_RANGE, IdleBlocks, Node
from grail.types import BlockHash
from grail_devnet.local.node.bitcoin import Bitcoin
from grail_devnet.local.node.blocks import LocalBlock, idle_coinbase
from grail_devnet.local.node.calls import Calls, answer

PATIENCE = 30.0
"""Default timeout of an answer in seconds. It is the same as over HTTP."""


class _BlockWaiter:
    """A client that waits for a block. Clients may have different event loops and threads."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._event = asyncio.Event()

    async def wait(self, timeout: float) -> None:  # noqa: ASYNC109
        """Wait until `wake()` is called, or for this many seconds."""
        with anyio.move_on_after(timeout):
            await self._event.wait()

    def wake(self) -> None:
        """End the wait. This may be called from any thread."""
        with contextlib.suppress(RuntimeError):  # the loop was closed
            self._loop.call_soon_threadsafe(self._event.set)


class MemoryNodeTransport:
    """Lets clients in any threads and event loops call one node, one client at a time.

    While the node is not `up`, every request fails.
    """

    def __init__(self, bitcoin: Bitcoin, url: str = "memory") -> None:
        self.url = url
        self._bitcoin = bitcoin
        self._up = True
        self.automine: bytes | None = None
        """If set, a block that pays this script confirms each new transaction at once."""
        self._started = bitcoin.now
        self._lock = threading.Lock()
        self._sleepers: set[_BlockWaiter] = set()

    async def aclose(self) -> None:
        """Do nothing, because other clients use the same node."""

    @property
    def up(self) -> bool:
        """Whether the node runs. Switching it off empties its mempool, but keeps its chain."""
        return self._up

    @up.setter
    def up(self, wanted: bool) -> None:
        with self._lock:
            self._set_running(wanted)

    def use[T](self, work: Callable[[Bitcoin], T]) -> T:
        """Call `work` with the node's state, for changes that no RPC call can make.

        The state is locked during the call. `work` must not keep a reference to it.
        """
        with self._lock:
            tip = self._bitcoin.chain.tip
            try:
                return work(self._bitcoin)
            finally:
                if self._bitcoin.chain.tip is not tip:
                    self._wake_waiters()

    def save(self) -> Bitcoin:
        """Return a copy of the node's current state, for `restore()`."""
        return self.use(Bitcoin.copy)

    def restore(self, saved: Bitcoin) -> None:
        """Return to a saved state. The same state can be restored many times."""
        with self._lock:
            self._bitcoin = saved.copy()
            self._wake_waiters()

    async def ask(self, method: str, request: object, patience: float | None = None) -> object:
        """Return the decoded answer to a JSON-RPC request, or to a list of requests.

        Raises `Unavailable` if the node is off or goes off meanwhile, and if an expected block does
        not come within `patience` seconds.
        """
        if method == "waitfornewblock" and isinstance(request, dict):
            await self._wait_for_new_block(*request["params"][:2], timeout=patience)
        response = self.use(lambda bitcoin: self._handle_request(method, bitcoin, request))
        if method == "stop":
            self.up = False
        return response

    def block(self, named: BlockHash) -> LocalBlock | None:
        """Return the block with this hash, if there is one. Raises `Unavailable`."""

        def read_block(bitcoin: Bitcoin) -> LocalBlock | None:
            self._check_node_running("getblock")
            return bitcoin.chain.known.get(named)

        return self.use(read_block)

    def blocks(self, first: int, last: int) -> list[LocalBlock]:
        """Return the best chain's blocks from height `first` to `last`, inclusive.

        Raises `Unavailable` if the node is off, and `NodeError` if one of these blocks does not
        exist.
        """

        def read_blocks(bitcoin: Bitcoin) -> list[LocalBlock]:
            self._check_node_running("getblock")
            if first > last:
                return []
            if first < 0 or last > bitcoin.chain.tip.height:
                raise NodeError("getblockhash: Block height out of range", code=OUT_OF_RANGE)
            return bitcoin.chain.blocks[first : last + 1]

        return self.use(read_blocks)

    def _handle_request(self, method: str, bitcoin: Bitcoin, request: object) -> object:
        self._check_node_running(method)
        calls = Calls(bitcoin, self._started)
        if isinstance(request, list):  # `Node.without_automine` needs a batch to mine no block
            return [answer(calls, batch_item) for batch_item in request]
        if self.automine is None or method not in ("sendrawtransaction", "submitpackage"):
            return answer(calls, request)
        old_txids = set(bitcoin.mempool.entries)
        response = answer(calls, request)
        if not old_txids.issuperset(bitcoin.mempool.entries):
            bitcoin.mine(self.automine)
        return response

    async def _wait_for_new_block(
        self,
        milliseconds: int = 0,
        known_tip: str = "",
        *,
        timeout: float | None,  # noqa: ASYNC109
    ) -> None:
        """Wait until the tip is not `known_tip`, for at most `milliseconds` (0: no limit)."""
        timeout = PATIENCE if timeout is None else timeout
        wait_seconds = milliseconds / 1_000 if milliseconds else timeout + 1
        start = time.monotonic()
        while (elapsed := time.monotonic() - start) < min(wait_seconds, timeout):
            waiter = _BlockWaiter()
            with self._lock:
                self._check_node_running("waitfornewblock")
                tip = str(self._bitcoin.chain.tip.hash)
                known_tip = known_tip or tip
                if tip != known_tip:
                    return
                self._sleepers.add(waiter)
            try:
                await waiter.wait(min(wait_seconds, timeout) - elapsed)
            finally:
                with self._lock:
                    self._sleepers.discard(waiter)
        if timeout < wait_seconds:
            raise self._make_unavailable_error("waitfornewblock: no answer in time")

    def _check_node_running(self, method: str) -> None:
        if not self._up:
            raise self._make_unavailable_error(f"{method}: the node is off", "is the node up?")

    def _make_unavailable_error(self, message: str, hint: str = "") -> Unavailable:
        error = Unavailable(f"node {self.url}: {message}", hint=hint)
        error.is_node = True
        return error

    def _set_running(self, is_up: bool) -> None:
        if is_up and not self._up:
            self._started = self._bitcoin.now
        if not is_up:
            self._bitcoin.forget()
        self._up = is_up
        self._wake_waiters()

    def _wake_waiters(self) -> None:
        for waiter in self._sleepers:
            waiter.wake()


class NodeHere(Node):
    """The client of a node in this process. It reads many blocks at once, without JSON."""

    def __init__(self, line: MemoryNodeTransport) -> None:
        super().__init__(line.url, "", line=line)
        self._blocks = line.blocks
        self._known = line.block

    async def hashes(self, first: int, last: int) -> list[BlockHash]:
        """Do the same as `Node.hashes()`."""
        return [block.hash for block in self._blocks(first, last)]

    async def headers(self, first: int, last: int) -> list[bytes]:
        """Do the same as `Node.headers()`."""
        return [block.header for block in self._blocks(first, last)]

    async def getblock_transactions(self, block: BlockHash) -> list[bytes]:
        """Do the same as `Node.getblock_transactions()`."""
        stored_block = self._known(block)
        if stored_block is None:
            return await super().getblock_transactions(block)  # raises the node's own error
        return [tx.serialize() for tx in stored_block.txs]

    async def idle_blocks(self, first: int, last: int) -> IdleBlocks | None:
        """Do the same as `Node.idle_blocks()`."""
        if first > last or self._blocks(first, first)[0].stored:
            return None
        idle = list(takewhile(lambda block: not block.stored, self._blocks(first, last)))
        return IdleBlocks([b.hash for b in idle], [b.txids for b in idle], idle_coinbase)

    async def blocks(self, first: int, last: int) -> list[tuple[BlockHash, list[Tx]]]:
        """Do the same as `Node.blocks()`."""
        return [(block.hash, list(block.txs)) for block in self._blocks(first, last)]
