"""Finishes transactions that the operators decided on, but that their users did not publish.

A user may get a transaction signed and wait for a better price before publishing it. Or the user's
program may be killed. So the host checks later whether each transaction that its enclave locked
(agreed to sign) has appeared on the node. If the transaction's guarded outputs are still unspent,
the host collects the signatures from the operators and publishes the transaction (threat S17). A
journal stores these transactions, in case the host is killed. The host gets no new decision for a
lapsed lock: a transaction that no node takes would then block its coins for one more block.
"""

from __future__ import annotations

import asyncio
import logging
import random

from grail.bitcoin.network import Network
from grail.bitcoin.tx import Tx
from grail.errors import GrailError, NodeError, Refused
from grail.node.node import ALREADY_CONFIRMED, NOT_FOUND, Node
from grail.protocol.requests.frames import Frame, read_sign
from grail.protocol.requests.signing_job import SigningJob
from grail.protocol.rounds.messages import Family, Vote
from grail.quorum.client import collect
from grail.types import Txid
from grail_host.chain.rebroadcaster import Rebroadcaster
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.peers import Peers
from grail_host.storage.journal import CommitJournal

MAX_ATTEMPTS = 5
"""Number of attempts to finish a transaction. After that, an input was probably spent elsewhere."""

MAX_PENDING = 256
"""Maximum number of transactions that the host waits for at the same time."""

log = logging.getLogger("grail_host")


class Finisher:
    """Waits until locked transactions appear on the node, and finishes those that do not appear."""

    def __init__(
        self,
        node: Node,
        enclave: EnclaveClient,
        network: Network,
        peers: Peers,
        *,
        grace_seconds: float,
        rebroadcaster: Rebroadcaster | None = None,
        journal: CommitJournal | None = None,
    ) -> None:
        """`grace_seconds` is the time that a user has to publish the transaction."""
        self._node = node
        self._enclave = enclave
        self._network = network
        self._peers = peers
        self._grace_seconds = grace_seconds
        self._keeper = rebroadcaster
        self._journal = journal or CommitJournal()
        self._pending: dict[Family, asyncio.Task[None]] = {}
        self._frames: dict[Family, Frame] = {}

    @property
    def pending_count(self) -> int:
        """The number of transactions that the host still waits for."""
        return len(self._pending)

    async def aclose(self) -> None:
        """Stop waiting. The pending transactions stay in the journal."""
        tasks = list(self._pending.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def watch_decided_tx(self, frame: Frame) -> None:
        """Begin to wait for the transaction that the enclave locked with this `commit` frame.

        A later version of the same transaction, which pays a higher fee, replaces the earlier
        version. The enclave no longer signs the earlier one.
        """
        vote = Vote.parse(frame.body[0][0])  # the enclave has checked that all votes agree
        family = vote.family
        if self._keeper is not None:
            self._keeper.watch_tx(family, vote.outpoints[0])
        self._journal.put(family, frame)
        is_watched = family in self._frames
        if not is_watched and not (self._peers.hosts and len(self._pending) < MAX_PENDING):
            return
        self._frames[family] = frame
        if not is_watched:
            task = self._pending[family] = asyncio.create_task(self._finish_with_retries(family))
            task.add_done_callback(lambda _: self._remove_pending(family))

    def _remove_pending(self, family: Family) -> None:
        """After the task has ended, let a later version of the transaction start a new task."""
        self._pending.pop(family, None)
        self._frames.pop(family, None)

    def resume_from_journal(self) -> None:
        """After a restart, wait again for the transactions in the journal."""
        for frame in self._journal.frames():
            self.watch_decided_tx(frame)

    async def _finish_with_retries(self, family: Family) -> None:
        for attempt in range(MAX_ATTEMPTS):
            wait = self._grace_seconds * 2.0**attempt
            await asyncio.sleep(wait + random.SystemRandom().uniform(0, wait))
            self._journal.flush()
            try:
                if await self._try_finish_tx(family):
                    break
            except GrailError as exc:
                log.warning("could not finish a decided transaction: %s", exc)

    async def _try_finish_tx(self, family: Family) -> bool:
        """Try to finish a transaction. Returns whether it needs no further attempt."""
        votes, request = read_sign(self._frames[family].body)
        for outpoint in votes[0].outpoints:
            if await self._node.gettxout(outpoint) is None:
                # The node knows a spend, unless it lacks the parent, which may still arrive.
                return await self._is_known_to_node(outpoint.txid)
        scope = (await self._enclave.fetch_status()).scope
        if votes[0].head.roster != scope.roster:
            return True  # the lock has lapsed with its epoch
        job = await asyncio.to_thread(SigningJob.read, self._network, request)
        try:
            async with self._peers.open_transport(scope.keys) as transport:
                signing_result = await collect(
                    job,
                    self._network,
                    scope,
                    transport,
                    publish=self._broadcast_tx,
                    decided=votes,
                    helping=True,
                )
        except Refused as exc:
            if exc.rule in ("OutpointTaken", "InputSpent", "LockLapsed"):
                return True  # another transaction has spent the output, or may spend it
            raise
        await self._broadcast_tx(signing_result.tx)
        log.info("published %s, which its user had not published", signing_result.tx.txid)
        return False

    async def _is_known_to_node(self, txid: Txid) -> bool:
        try:
            await self._node.getrawtransaction(txid)
        except NodeError as exc:
            if exc.code != NOT_FOUND:
                raise
            return False
        return True

    async def _broadcast_tx(self, tx: Tx) -> None:
        try:
            await self._node.sendrawtransaction(tx.serialize())
        except NodeError as exc:
            if exc.code != ALREADY_CONFIRMED:
                raise
