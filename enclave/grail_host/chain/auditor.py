"""Has the enclave check afterwards the history of transactions that it accepted on trust.

An anchor is a transaction that a quorum has signed. An enclave accepts an anchor without its
history (protocol.md section 11). But an anchor can be incorrect: all enclaves may have the same
bug, and keys can be stolen. So the host follows each anchor's history on its own node, back to the
transactions that minted its tokens and app states. The enclave checks this history, and raises an
alarm if a quorum signed an incorrect transaction. The host sends a few transactions at a time (a
*part*), so that votes are hardly delayed. A host that withholds a part can prevent an alarm, but
cannot cause a wrong signature.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
import time
from collections import OrderedDict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from grail.bitcoin.spv import Inclusion, is_coinbase, prove_inclusion
from grail.bitcoin.tx import Tx
from grail.errors import (
    DecodeError,
    GrailError,
    InvalidInput,
    NodeError,
    Refused,
    TooLarge,
    Unavailable,
)
from grail.node.node import NOT_FOUND, Node
from grail.protocol.charms import spell
from grail.protocol.charms.bundle import vk_of
from grail.protocol.requests.evidence import KnownChain, SigningRequest, has_spell
from grail.protocol.requests.frames import HISTORY, MAX_FRAME, Frame
from grail.protocol.requests.full_history import parents_first, parts
from grail.runtime.lru import Bounded
from grail.types import BlockHash, OutPoint, Txid
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.off_loop import off_loop
from grail_host.runtime.periodic import run_periodically

PAUSE = 3.0
"""Seconds between two searches for anchors that have been confirmed."""
REST = 0.2
"""Seconds between two parts of a history, so that the enclave has time for other requests."""
PART = 8
"""Number of transactions in one part. Checking them delays a vote by up to 16 ms."""
TRIES = 8
"""Number of attempts to check an anchor, with exponential back-off."""
MAX_QUEUED = 1_024
"""Maximum number of anchors that wait for a check. The oldest anchor is dropped first."""
MAX_WHOLE = 2_048
"""Maximum number of checked transactions to remember. An enclave remembers at least as many."""
MAX_WALK = 50_000
"""Maximum number of transactions in the history of one anchor."""
MAX_KEPT_BUNDLES = 256
"""Maximum number of apps' bundles in memory. A bundle has at most 64 KiB."""
MAX_READ = 256
"""Maximum number of requests to remember, so that a repeated request is not parsed again."""

log = logging.getLogger("grail_host")


@dataclass
class _Queued:
    """An anchor that waits for its check. It was unconfirmed when `tip` was the newest block."""

    tip: BlockHash | None = None
    tries: int = 0
    again_at: float = 0.0


@dataclass(frozen=True, slots=True)
class _Step:
    block: BlockHash
    parents: tuple[Txid, ...]


@dataclass
class Auditor:
    """Collects anchors, and lets the enclave check the history of one anchor after the other."""

    node: Node
    enclave: EnclaveClient
    rest: float = REST
    _queue: OrderedDict[Txid, _Queued] = field(init=False, default_factory=OrderedDict)
    _whole: Bounded[Txid, Txid] = field(init=False, default_factory=lambda: Bounded(MAX_WHOLE))
    _bundles: Bounded[bytes, bytes] = field(
        init=False, default_factory=lambda: Bounded(MAX_KEPT_BUNDLES)
    )
    _read: Bounded[bytes, None] = field(init=False, default_factory=lambda: Bounded(MAX_READ))
    _blocks: dict[BlockHash, tuple[list[Txid], bytes]] = field(init=False, default_factory=dict)
    _alarm: Txid | None = field(init=False, default=None)

    async def note(self, request: bytes) -> None:
        """Queue what the enclave may have taken on trust for a request that it accepted."""
        name = hashlib.sha256(request).digest()
        if name in self._read:
            return
        self._read.put(name, None)
        try:
            parsed = await off_loop(len(request), SigningRequest.parse, request)
            txids = await off_loop(len(request), _to_audit, parsed)
        except InvalidInput:
            return
        self.learn(parsed.bundles)
        for txid in txids:
            if txid not in self._whole:
                self._queue[txid] = self._queue.pop(txid, _Queued())
                if len(self._queue) > MAX_QUEUED:
                    self._queue.popitem(last=False)

    def learn(self, bundles: Iterable[bytes]) -> None:
        """Store bundles. The enclave needs the bundles of all apps in a history."""
        for raw in bundles:
            self._bundles.put(vk_of(raw), raw)

    async def run(self) -> None:
        """Call `look` at intervals until cancelled. Errors are logged."""
        await run_periodically("full checks of anchors' ancestors", self.look, PAUSE, spread=0.5)

    async def look(self) -> None:
        """Check the queued anchors that are in a block.

        If the check of an anchor fails, the error is raised after the other anchors were checked.
        If the node or the enclave cannot be reached, the error is raised at once.
        """
        if not self._queue:
            return
        tip, trouble = await self.node.getbestblockhash(), list[GrailError]()
        for txid, queued in list(self._queue.items()):
            if txid not in self._queue or queued.tip == tip or time.monotonic() < queued.again_at:
                continue
            try:
                done = txid in self._whole or await self._check(txid)
            except GrailError as exc:
                if isinstance(exc, Unavailable) and getattr(exc, "code", None) != NOT_FOUND:
                    # The node or the enclave is down, so the other anchors would fail too.
                    self._queue.move_to_end(txid)
                    raise
                trouble.append(exc)
                self._put_off(txid, queued, exc)
            else:
                queued.tip = tip
                if done:
                    self._queue.pop(txid, None)
        if trouble:
            raise trouble[0]

    def _put_off(self, txid: Txid, queued: _Queued, why: GrailError) -> None:
        queued.tries += 1
        queued.again_at = time.monotonic() + PAUSE * 2.0**queued.tries
        if queued.tries < TRIES and not isinstance(why, TooLarge):
            return
        self._queue.pop(txid, None)
        # An error of the node affects all anchors. `look` raises it, so it is logged only once.
        level = logging.DEBUG if isinstance(why, NodeError) else logging.WARNING
        log.log(level, "the history of %s is not checked in full: %s", txid, why)

    async def _check(self, txid: Txid) -> bool:
        """Check the history of an anchor. Returns False if no block contains the anchor yet."""
        try:
            return await self._walk(txid)
        except Refused as exc:
            lost = exc.rule == "HistoryMissing" or exc.got in map(str, self._whole.values())
            if not lost or not self._whole:
                raise
            log.info("the enclave has lost cached results; sending the whole history of %s", txid)
        self._whole.clear()
        return await self._walk(txid)

    async def _walk(self, txid: Txid) -> bool:
        self._blocks.clear()
        steps = await self._back(txid)
        if steps is None:
            return False
        try:
            await self._show_all(txid, steps)
        except Refused as exc:
            # The enclaves of earlier versions also demand the ancestors of change outputs.
            if exc.rule not in ("HistoryMissing", "HistoryInvalid"):
                raise
            try:
                more = await self._back(txid, of_change=True)
                if more is None or more.keys() <= steps.keys():
                    raise
                await self._show_all(txid, more)
            except (Refused, InvalidInput):
                raise exc from None
        return True

    async def _show_all(self, txid: Txid, steps: dict[Txid, _Step]) -> None:
        order = parents_first([txid], lambda t: steps[t].parents if t in steps else None)
        for first in range(0, len(order), PART):
            if first:
                await asyncio.sleep(self.rest)
            await self._show(order[first : first + PART], steps)
        log.info(
            "%d transactions of the history of %s were sent for a full check", len(order), txid
        )

    async def _back(self, tip: Txid, *, of_change: bool = False) -> dict[Txid, _Step] | None:
        """The unchecked history of a transaction, or None if the transaction is unconfirmed.

        Without `of_change`, it ends at change outputs: no spell lists them, so they have no charms.
        """
        steps: dict[Txid, _Step] = {}
        listed: dict[Txid, int] = {}  # for each transaction, how many outputs need its history
        stack, seen = [OutPoint(tip, 0)], {tip}
        while stack:
            spent = stack.pop()
            txid = spent.txid
            if self._whole.get(txid) is not None:
                continue
            if txid in steps or (txid in listed and spent.vout >= listed[txid]):
                continue
            status = await self.node.transaction_status(txid)
            tx = Tx.parse(status.raw)
            spelled = has_spell(tx) and not is_coinbase(tx)
            needed = len(tx.outputs) if of_change else spell.listed(tx)
            listed[txid] = needed if spelled else 0
            if not spelled or (txid != tip and spent.vout >= listed[txid]):
                continue
            if status.block is None or not status.confirmations:
                if txid == tip:
                    return None
                raise InvalidInput(f"transaction {txid} is in no block")
            above = tuple(dict.fromkeys(txin.outpoint.txid for txin in tx.inputs))
            steps[txid] = _Step(status.block, above)
            stack += [txin.outpoint for txin in tx.inputs]
            seen.update(above)
            if len(seen) > MAX_WALK:
                raise TooLarge(f"its history has more than {MAX_WALK} transactions")
        return steps

    async def _show(self, judged: Sequence[Txid], steps: dict[Txid, _Step]) -> None:
        """Let the enclave check these transactions. Their parents are sent too."""
        needed = dict.fromkeys(t for txid in judged for t in (*steps[txid].parents, txid))
        txs = {txid: Tx.parse(await self.node.getrawtransaction(txid)) for txid in needed}
        proofs = {txid: await self._inclusion(txid, steps[txid].block) for txid in judged}
        bundles = self._named(txs[txid] for txid in judged)
        for part in parts(judged, KnownChain(txs, proofs), bundles, PART):
            frame = Frame(HISTORY, part.fields())
            if len(frame.raw) > MAX_FRAME:
                raise TooLarge(
                    f"a part of the history takes {len(frame.raw)} bytes, too many for a frame"
                )
            match (await self.enclave.ask(frame)).unwrap():
                case [int(), None]:
                    for item in part.evidence:
                        if item.inclusion is not None:
                            self._whole.put(item.tx.txid, item.tx.txid)
                case [int(), bytes() as alarm]:
                    self._alarmed(Txid(alarm))
                case _:
                    raise DecodeError("history: expected a count, and a txid or null")

    def _alarmed(self, txid: Txid) -> None:
        """Log the alarm once, and forget which transactions were checked.

        After an alarm, this enclave signs only roster changes. A new one needs the whole history.
        """
        if txid != self._alarm:
            log.error("ALARM: a quorum signed %s, which a full check found incorrect", txid)
        self._alarm = txid
        self._whole.clear()
        self._queue.clear()

    async def _inclusion(self, txid: Txid, block: BlockHash) -> Inclusion:
        if block not in self._blocks:
            txids = await self.node.getblock_txids(block)
            coinbase = await self.node.getrawtransaction(txids[0], block)
            self._blocks = {block: (txids, coinbase)}
        txids, coinbase = self._blocks[block]
        return prove_inclusion(block, txids, txid, coinbase)

    def _named(self, txs: Iterable[Tx]) -> list[bytes]:
        return [raw for vk in spell.vks(txs) if (raw := self._bundles.get(vk)) is not None]


def _to_audit(request: SigningRequest) -> list[Txid]:
    """Return the transactions to audit for a request. Raises `InvalidInput`.

    These are the nearest anchors among its ancestors, and the parents whose tokens or app states it
    spends. The parents' histories include any anchor that the sender did not mark as one, because
    the enclave had it in its cache. The parents come last, so a full queue drops them last.
    """
    above = {item.tx.txid: item for item in request.spelled_ancestors(past_anchors=False)}
    spent = [txin.outpoint for txin in request.read_psbt().tx.inputs]
    listed = {txid: spell.listed(above[txid].tx) for txid in above.keys() & {o.txid for o in spent}}
    parents = [each.txid for each in spent if each.vout < listed.get(each.txid, 0)]
    return [txid for txid, item in above.items() if item.prevouts is not None] + parents
