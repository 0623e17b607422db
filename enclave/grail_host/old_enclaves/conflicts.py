"""Searches new blocks for spends that conflict with the enclave's votes, and reports them.

A transaction is *decided* once a quorum has voted for it. Before or after that, somebody may spend
one of its inputs elsewhere. Once such a spend is in a block, the transaction cannot confirm and the
guarded coins among its inputs are free again. An enclave of release 0.3 sees only
headers, so its host sends it the spend with a Merkle proof. The host also sends the voted
transactions themselves, once they confirm. If the host hides or misses something, only liveness
suffers. A *family* is all versions of a transaction that differ only in the change output's amount.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import itertools
import logging
from collections import OrderedDict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from grail.bitcoin.network import Network
from grail.bitcoin.spv import prove_inclusions
from grail.bitcoin.tx import Tx
from grail.codec import MAX_BYTES
from grail.compat.voting.spent import MAX_PATH
from grail.errors import InvalidInput, NodeError, Refused
from grail.node.node import NOT_FOUND, Node
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.requests.frames import Frame, spent_frame
from grail.protocol.rounds.certificates import Decision, family_of
from grail.protocol.rounds.messages import Family
from grail.types import BlockHash, OutPoint, Txid
from grail_host.chain.follower import Follower
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.off_loop import off_loop
from grail_host.runtime.periodic import run_periodically
from grail_host.storage.journal import Journal

PAUSE = 1.0
"""Seconds between two polls of the node. A request for a vote also triggers a poll."""

MAX_WATCHED = 4_096
"""Maximum number of undecided transactions to watch. The enclave remembers as many.

The oldest are dropped first. Decided transactions do not count, and are never dropped. Otherwise
anybody could evict them by asking for many votes, which cost nothing. The enclave itself limits the
number of decided transactions.
"""

LOOKBACK = 144
"""Maximum number of past blocks to search, after a downtime or for a newly watched transaction."""

MAX_ASKED = 16
"""Maximum number of blocks in `Watched.made` whose heights are looked up, to shorten a search."""

MAX_BATCH = 1_000_000
"""Maximum number of bytes of invalidated transactions in one message (frame) to the enclave."""

Spend = tuple[int, Family, tuple[bytes, ...]]
"""A spend in a block: the index of the spending transaction, the watched family that it affects,
and the transactions that it invalidates (one of `Watched.paths`)."""

log = logging.getLogger("grail_host")


@dataclass(frozen=True, slots=True)
class Watched:
    """A transaction, with the outpoints that it or its unconfirmed ancestors spend.

    `paths` maps each outpoint to a chain of raw transactions: the one that spends the outpoint, its
    child, and so on to the watched transaction itself. All of them become invalid if another
    transaction spends the outpoint. A path is empty where the signing request is unknown. `made`
    has the blocks in which the spent outputs were created, as far as the request names them. No
    earlier block can spend these outputs.
    """

    family: Family
    paths: dict[OutPoint, tuple[bytes, ...]]
    made: frozenset[BlockHash]


def read_watched(network: Network, request: bytes) -> Watched:
    """The transaction of a signing request, to watch for conflicts. Raises `InvalidInput`."""
    parsed = SigningRequest.parse(request)
    tx = parsed.read_psbt().tx
    unconfirmed = {item.tx.txid: item.tx for item in parsed.evidence if item.inclusion is None}
    paths: dict[OutPoint, tuple[bytes, ...]] = {}
    queue: list[tuple[Tx, tuple[bytes, ...]]] = [(tx, ())]
    while queue:
        each, descendants = queue.pop()
        path = (each.serialize_unsigned(), *descendants)
        for txin in each.inputs:
            if txin.outpoint not in paths:
                paths[txin.outpoint] = path
                parent = unconfirmed.pop(txin.outpoint.txid, None)
                if parent is not None:
                    queue.append((parent, path))
    spent = {outpoint.txid for outpoint in paths}
    blocks = {
        item.inclusion.block
        for item in parsed.evidence
        if item.inclusion is not None and item.tx.txid in spent
    }
    return Watched(family_of(network.id, tx), paths, frozenset(blocks))


class Conflicts:
    """Watches the transactions that the enclave voted for, and searches blocks for conflicts."""

    def __init__(
        self,
        node: Node,
        enclave: EnclaveClient,
        follower: Follower,
        network: Network,
        journal: Journal | None = None,
    ) -> None:
        """A transaction is removed from `journal` when it is no longer watched."""
        self._journal = journal or Journal()
        self._node = node
        self._enclave = enclave
        self._follower = follower
        self._network = network
        self._watched: OrderedDict[Family, Watched] = OrderedDict()
        self._decided: set[Family] = set()
        self._names: OrderedDict[bytes, Family] = OrderedDict()
        self._index: dict[OutPoint, set[Family]] = {}
        self._found: dict[Family, int] = {}
        self._seen: list[tuple[int, BlockHash]] = []
        self._one_at_a_time = asyncio.Lock()
        self.looked = asyncio.Event()
        """Set once the enclave has the headers of the node's chain."""

    @property
    def height(self) -> int:
        """The height of the newest block that was searched; 0 before the first search."""
        return self._seen[-1][0] if self._seen else 0

    async def run(self) -> None:
        """Repeat `look` until cancelled. This also tells the enclave of new blocks."""
        await run_periodically("headers, and spends in blocks", self.look, PAUSE)

    async def watch(self, request: bytes, *, late: bool = False, decided: bool = False) -> None:
        """Watch a request's transaction. Raises `Unavailable` or `NodeError`.

        With `late`, past blocks are searched too, because one of them may hold a conflict already.
        `decided` says that the enclave has stored a quorum's decision for the transaction.
        """
        digest = hashlib.sha256(request).digest()  # the same request comes again for signatures
        family = self._names.get(digest)
        if family not in self._watched:
            try:
                watched = await off_loop(len(request), read_watched, self._network, request)
            except InvalidInput:
                return
            family = self._names[digest] = watched.family
            if len(self._names) > MAX_WATCHED:
                self._names.popitem(last=False)
            if family not in self._watched:
                self._add_watched(watched, decided=decided)
                if late and await self._may_be_spent(watched):
                    tip = self.height or await self._node.getblockcount()
                    first = max(await self._find_scan_start(watched), tip - LOOKBACK + 1)
                    await self._scan_past_blocks(first, family)
        if decided and family is not None and family in self._watched:
            self._decided.add(family)

    async def watch_lock(
        self, lock: Decision, first: int, requests: Iterable[bytes] = ()
    ) -> bytes | None:
        """Watch a transaction that an earlier set of operators decided, from height `first` on.

        Returns the decision's signing request, if it is among the `requests` that other operators
        sent. Without the request, only the guarded outpoints are watched. Raises `Unavailable` or
        `NodeError`.
        """
        watched = Watched(lock.family, dict.fromkeys(lock.outpoints, ()), frozenset())
        matching = None
        for request in requests:
            with contextlib.suppress(InvalidInput):
                candidate = await off_loop(len(request), read_watched, self._network, request)
                if candidate.family == lock.family:
                    watched, matching = candidate, request
                    break
        known = self._watched.get(lock.family)
        if known is None or len(known.paths) < len(watched.paths):
            self._add_watched(watched, decided=True)
            if await self._may_be_spent(watched):
                await self._scan_past_blocks(max(first, 1), lock.family)
        return matching

    def _add_watched(self, watched: Watched, *, decided: bool) -> None:
        self._watched[watched.family] = watched
        if decided:
            self._decided.add(watched.family)
        for outpoint in watched.paths:
            self._index.setdefault(outpoint, set()).add(watched.family)
        if len(self._watched) - len(self._decided) > MAX_WATCHED:
            self._unwatch(next(name for name in self._watched if name not in self._decided))

    async def _scan_past_blocks(self, first: int, family: Family) -> None:
        """Search past blocks for conflicts with a newly watched transaction."""
        async with self._one_at_a_time:
            last = self.height or await self._node.getblockcount()
            for height, block in enumerate(await self._node.hashes(first, last), first):
                await self._scan_block(height, block, {family})

    async def _find_scan_start(self, watched: Watched) -> int:
        """The lowest height at which a block can spend one of the transaction's inputs."""
        heights = []
        for block in watched.made if len(watched.made) <= MAX_ASKED else ():
            header = await self._node.getblockheader_info(block)
            # If a reorganisation has removed the block, its height sets no lower bound.
            heights.append(header.height if header.confirmations > 0 else 1)
        return min(heights, default=1)

    async def look(self) -> None:
        """Show the enclave new headers, then the conflicts in new blocks.

        Raises `Unavailable`, `NodeError` or `Refused`.
        """
        tip = await self._follower.sync()
        async with self._one_at_a_time:
            if self._seen and self._seen[-1][1] == tip:
                return
            last = await self._node.getblockcount()
            # If a reorganisation undid all blocks that were searched, the fork is below them:
            # search the last `LOOKBACK` blocks.
            first = last if not self._seen else 1
            await self._drop_reorged_blocks(last)
            first = self._seen[-1][0] + 1 if self._seen else first
            first = max(first, last - LOOKBACK + 1)
            for height, block in enumerate(await self._node.hashes(first, last), first):
                await self._scan_block(height, block, self._watched.keys())
                self._seen.append((height, block))
            del self._seen[:-LOOKBACK]
            for family, height in list(self._found.items()):
                if last - height >= self._network.k:
                    self._unwatch(family)
            self.looked.set()

    async def _drop_reorged_blocks(self, last: int) -> None:
        """Forget the blocks that a reorganisation took off the chain.

        Their transactions are unconfirmed again. If the new branch has a conflict with such a
        transaction, all its descendants become invalid, too.
        """
        undone: dict[Txid, Tx] = {}
        while self._seen:
            height, block = self._seen[-1]
            if height <= last and await self._node.getblockhash(height) == block:
                break
            if self._watched:
                undone |= await self._fetch_undone_txs(block)
            self._seen.pop()
            for family in [f for f, spent_at in self._found.items() if spent_at >= height]:
                del self._found[family]
        if undone:
            self._watch_undone_inputs(undone)

    async def _fetch_undone_txs(self, block: BlockHash) -> dict[Txid, Tx]:
        """The transactions of an undone block; none if the node no longer has it."""
        try:
            raws = await self._node.getblock_transactions(block)
        except NodeError as exc:
            log.warning("could not read the reorganised block %s: %s", block, exc)
            return {}
        return {tx.txid: tx for tx in map(Tx.parse, raws[1:])}

    def _watch_undone_inputs(self, undone: Mapping[Txid, Tx]) -> None:
        """Watch the inputs of undone transactions on which a watched transaction depends."""
        for family, watched in self._watched.items():
            queue = [outpoint for outpoint in watched.paths if outpoint.txid in undone]
            while queue:
                outpoint = queue.pop()
                tx = undone[outpoint.txid]
                path = (tx.serialize_unsigned(), *watched.paths[outpoint])
                for txin in tx.inputs:
                    if len(path) > MAX_PATH or txin.outpoint in watched.paths:
                        continue
                    watched.paths[txin.outpoint] = path
                    self._index.setdefault(txin.outpoint, set()).add(family)
                    if txin.outpoint.txid in undone:
                        queue.append(txin.outpoint)

    async def _scan_block(
        self, height: int, block: BlockHash, families: Collection[Family]
    ) -> None:
        """Show the enclave the spends in a block that concern these transactions."""
        if not families:
            return
        raws = await self._node.getblock_transactions(block)
        if len(raws) == 1:
            return  # a coinbase spends nothing
        size = sum(map(len, raws))
        txs = await off_loop(size, lambda: [Tx.parse(raw) for raw in raws])
        # Requests may change the watched transactions, so only this event loop reads them.
        spends = self._find_spends(txs, set(families))
        # Even a small block can conflict with thousands of watched transactions.
        work = sum(size + sum(map(len, path)) for _, _, path in spends)
        for frame, batch in await off_loop(work, _build_frames, block, raws, txs, spends):
            if not await self._report_spend(frame, block) and len(batch) > 1:
                for spend in batch:  # one bad path must not hide the other conflicts
                    ((alone, _),) = await off_loop(size, _build_frames, block, raws, txs, [spend])
                    await self._report_spend(alone, block)
            self._found.update({family: height for _, family, _ in batch})

    async def _report_spend(self, frame: Frame, block: BlockHash) -> bool:
        """Send the enclave a spend in a block. Returns whether the enclave accepted it."""
        try:
            (await self._enclave.ask(frame)).unwrap()
        except Refused as exc:
            if exc.rule == "NotConfirmed":
                raise  # the enclave does not have the header yet: retry
            log.warning("a spend in block %s: %s", block, exc)
            return False
        return True

    def _find_spends(self, txs: Sequence[Tx], families: set[Family]) -> list[Spend]:
        spends = []
        for index, tx in enumerate(txs):
            hits = [txin.outpoint for txin in tx.inputs if txin.outpoint in self._index]
            if not hits:
                continue
            own, raw, seen = family_of(self._network.id, tx), tx.serialize_unsigned(), set[Family]()
            for outpoint in hits:
                for family in sorted((self._index[outpoint] & families) - seen):
                    path = self._watched[family].paths[outpoint]
                    if path and family != own and path[0] == raw:
                        continue  # an ancestor of the watched transaction has confirmed
                    seen.add(family)
                    spends.append((index, family, () if family == own else path))
        return spends

    async def _may_be_spent(self, watched: Watched) -> bool:
        """Whether a block may have spent one of the transaction's inputs already.

        That is so if a coin that it spends is missing from the UTXO set, unless the parent that
        creates the coin is still in the mempool. The inputs of parents are not checked, because
        they are always spent once the parent confirms.
        """
        own = [outpoint for outpoint, path in watched.paths.items() if len(path) <= 1]
        for outpoint in own:
            if await self._node.gettxout(outpoint, mempool=False) is None:
                try:
                    await self._node.getmempoolentry(outpoint.txid)
                except NodeError as exc:
                    if exc.code != NOT_FOUND:
                        raise
                    return True
        return False

    def _unwatch(self, family: Family) -> None:
        watched = self._watched.pop(family, None)
        self._found.pop(family, None)
        self._decided.discard(family)
        self._journal.drop(family)
        for outpoint in watched.paths if watched else ():
            families = self._index[outpoint]
            families.discard(family)
            if not families:
                del self._index[outpoint]


def _build_frames(
    block: BlockHash, raws: Sequence[bytes], txs: Sequence[Tx], spends: Sequence[Spend]
) -> list[tuple[Frame, list[Spend]]]:
    """The frames that prove these spends to the enclave, each with the spends that it reports.

    Each frame repeats the spending transaction, so one frame carries many paths. A path is sent
    only once, even if several transactions of the block conflict with it.
    """
    txids, sent = [tx.txid for tx in txs], set[tuple[bytes, ...]]()
    proofs = prove_inclusions(block, txids, {index for index, _, _ in spends}, raws[0])
    frames: list[tuple[Frame, list[Spend]]] = []
    for index, group in itertools.groupby(spends, key=lambda spend: spend[0]):
        paths = []
        for spend in group:
            _, _, path = spend
            paths.append((spend, () if path in sent else path))
            sent.add(path)
        # The frame also holds the spending transaction, and the coinbase as a part of the proof.
        room = min(MAX_BATCH, MAX_BYTES - len(raws[index]) - len(raws[0]))
        for lost, batch in _batch_paths(paths, room):
            frames.append((spent_frame(raws[index], proofs[index], lost), batch))
    return frames


def _batch_paths(
    paths: Iterable[tuple[Spend, tuple[bytes, ...]]], room: int
) -> Iterator[tuple[list[bytes], list[Spend]]]:
    """Join paths into lists of at most `MAX_PATH` transactions and `room` bytes, with their spends.

    A path is never split. A path that exceeds a limit gets a list of its own, so the enclave cannot
    refuse other paths because of it.
    """
    lost, batch, size = list[bytes](), list[Spend](), 0
    for spend, path in paths:
        path_size = sum(map(len, path))
        if batch and (len(lost) + len(path) > MAX_PATH or size + path_size > room):
            yield lost, batch
            lost, batch, size = [], [], 0
        lost += path
        batch.append(spend)
        size += path_size
    yield lost, batch
