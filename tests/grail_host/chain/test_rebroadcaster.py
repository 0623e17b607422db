"""Signed transactions are kept: published again when they vanish, until they are deep."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

import pytest

from grail.bitcoin.network import REGTEST, Network
from grail.bitcoin.tx import Tx, TxIn
from grail.errors import NodeError
from grail.protocol.requests.frames import COMMIT, Frame
from grail.protocol.rounds.certificates import family_of
from grail.protocol.rounds.messages import Family
from grail.types import OutPoint, Txid, TxOut
from grail_host.chain import rebroadcaster
from grail_host.chain.rebroadcaster import Rebroadcaster

NETWORK = Network(REGTEST, OutPoint(Txid(bytes(32)), 0))


def spending(outpoint: OutPoint, sats: int = 1_000) -> Tx:
    return Tx(2, (TxIn(outpoint),), (TxOut(sats, b"\x51"),))


PORT = OutPoint(Txid(b"\x01" * 32), 0)
PARENT = spending(PORT)
CHILD = spending(PARENT.outpoint(0), 900)


@dataclass
class Mempool:
    """A node that takes any transaction whose first input exists, even a rival."""

    txs: dict[Txid, Tx] = field(default_factory=dict)
    mined: list[Tx] = field(default_factory=list)
    sent: list[Txid] = field(default_factory=list)
    asked: list[int] = field(default_factory=list)
    height: int = 100

    def _exists(self, outpoint: OutPoint) -> bool:
        known = {PORT.txid, *self.txs, *(tx.txid for tx in self.mined)}
        spent = {txin.outpoint for tx in self.mined for txin in tx.inputs}
        return outpoint.txid in known and outpoint not in spent

    async def getblockcount(self) -> int:
        return self.height

    async def getrawtransaction(self, txid: Txid) -> bytes:
        return self.txs[txid].serialize()

    async def spenders(self, outpoints: Sequence[OutPoint]) -> dict[OutPoint, Txid]:
        spent = {txin.outpoint: tx.txid for tx in self.txs.values() for txin in tx.inputs}
        return {each: spent[each] for each in outpoints if each in spent}

    async def gettxouts(self, outpoints: Sequence[OutPoint]) -> list[object]:
        self.asked.append(len(outpoints))
        waits = await self.spenders(outpoints)
        return [each if self._exists(each) and each not in waits else None for each in outpoints]

    async def sendrawtransaction(self, raw: bytes) -> Txid:
        tx = Tx.parse(raw)
        self.sent.append(tx.txid)
        if not self._exists(tx.inputs[0].outpoint):
            raise NodeError("bad-txns-inputs-missingorspent", code=-25)
        self.txs[tx.txid] = tx
        return tx.txid


@pytest.fixture
def node() -> Mempool:
    return Mempool()


@pytest.fixture
def kept(node: Mempool) -> Rebroadcaster:
    """A keeper that saw a parent and its child in the mempool."""
    return keeping(node, PARENT, CHILD)


def keeping(node: Mempool, *txs: Tx) -> Rebroadcaster:
    """A keeper that saw these transactions in the mempool, and has them in its journal."""
    made = Rebroadcaster(node, NETWORK)  # type: ignore[arg-type]
    for tx in txs:
        node.txs[tx.txid] = tx
        made.journal.put(name(tx), Frame(COMMIT))
        made.watch_tx(name(tx), tx.inputs[0].outpoint)
    asyncio.run(made.rebroadcast_lost_txs())
    return made


def name(tx: Tx) -> Family:
    return family_of(NETWORK.id, tx)


def test_what_waits_is_left_alone(node: Mempool, kept: Rebroadcaster) -> None:
    asyncio.run(kept.rebroadcast_lost_txs())
    assert node.sent == []


def test_G11_what_vanished_is_sent_again_parents_first(node: Mempool, kept: Rebroadcaster) -> None:
    node.txs.clear()
    asyncio.run(kept.rebroadcast_lost_txs())
    assert node.sent == [PARENT.txid, CHILD.txid]


def test_what_a_block_holds_is_not_sent_and_after_a_reorg_it_is(
    node: Mempool, kept: Rebroadcaster
) -> None:
    node.txs.clear()
    node.mined = [PARENT, CHILD]
    asyncio.run(kept.rebroadcast_lost_txs())
    assert node.sent == []
    node.height += NETWORK.k - 1
    asyncio.run(kept.rebroadcast_lost_txs())
    node.mined.clear()
    asyncio.run(kept.rebroadcast_lost_txs())
    assert node.sent == [PARENT.txid, CHILD.txid]


@pytest.mark.parametrize("mined", [[PARENT, CHILD], [spending(PORT, 500)]], ids=["own", "rival"])
def test_what_is_deep_is_forgotten(node: Mempool, kept: Rebroadcaster, mined: list[Tx]) -> None:
    node.txs.clear()
    node.mined = list(mined)
    asyncio.run(kept.rebroadcast_lost_txs())
    assert len(kept.journal.frames()) == 2
    node.height += NETWORK.k
    asyncio.run(kept.rebroadcast_lost_txs())
    assert kept.journal.frames() == []
    node.mined.clear()
    asyncio.run(kept.rebroadcast_lost_txs())
    assert node.sent == []


def test_what_confirmed_unseen_is_not_asked_for_once_it_is_deep(node: Mempool) -> None:
    """Each block has one transaction, which was signed and mined between two looks."""
    made = keeping(node)
    for number in range(10 * NETWORK.k):
        tx = spending(OutPoint(PORT.txid, number))
        made.watch_tx(name(tx), tx.inputs[0].outpoint)
        node.height += 1
        node.mined.append(tx)
        asyncio.run(made.rebroadcast_lost_txs())
    assert max(node.asked) == NETWORK.k + 1


def test_what_is_published_late_is_still_kept(node: Mempool) -> None:
    made = keeping(node)
    made.watch_tx(name(PARENT), PORT)
    asyncio.run(made.rebroadcast_lost_txs())
    node.height += 2 * NETWORK.k
    for waiting in ({}, {PARENT.txid: PARENT}, {}):
        node.txs = waiting
        asyncio.run(made.rebroadcast_lost_txs())
    assert node.sent == [PARENT.txid]


@pytest.mark.parametrize("taken", [0, 1], ids=["guarded coin", "user's coin"])
def test_S23_a_rival_in_the_mempool_is_never_replaced(node: Mempool, taken: int) -> None:
    """The operators may have signed the rival after the first lock lapsed."""
    ours = replace(PARENT, inputs=(TxIn(PORT), TxIn(OutPoint(PORT.txid, 1))))
    rival = spending(ours.inputs[taken].outpoint, 500)
    made = keeping(node, ours)
    node.txs = {rival.txid: rival}
    asyncio.run(made.rebroadcast_lost_txs())
    assert node.sent == []
    node.txs.clear()
    asyncio.run(made.rebroadcast_lost_txs())
    assert node.sent == [ours.txid]


def test_what_the_node_does_not_take_is_tried_less_and_less(
    node: Mempool, kept: Rebroadcaster, monkeypatch: pytest.MonkeyPatch
) -> None:
    tries: list[float] = []
    now = 0.0

    async def refused(_raw: bytes) -> Txid:
        tries.append(now)
        raise NodeError("min relay fee not met", code=-26)

    monkeypatch.setattr(rebroadcaster.time, "monotonic", lambda: now)
    monkeypatch.setattr(node, "sendrawtransaction", refused)
    del node.txs[CHILD.txid]
    for second in range(120):
        now = float(second)
        asyncio.run(kept.rebroadcast_lost_txs())
    assert len(tries) == 6
    assert max(b - a for a, b in itertools.pairwise(tries)) <= rebroadcaster.MAX_BACKOFF_SECONDS
    node.height += rebroadcaster.GIVEN_UP + 1
    now = 1_000.0
    asyncio.run(kept.rebroadcast_lost_txs())
    assert len(tries) == 6
    assert kept.journal.frames() == []


def test_another_spend_of_the_output_is_not_taken_for_ours(node: Mempool) -> None:
    made = keeping(node)
    made.watch_tx(name(PARENT), PORT)
    other = spending(PORT, 500)
    node.txs[other.txid] = other
    asyncio.run(made.rebroadcast_lost_txs())
    node.txs.clear()
    asyncio.run(made.rebroadcast_lost_txs())
    assert node.sent == []


def test_S33_no_more_than_so_many_are_kept(node: Mempool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rebroadcaster, "MAX_WATCHED", 3)
    txs = [spending(OutPoint(PORT.txid, number)) for number in range(10)]
    made = keeping(node, *txs)
    assert list(made._watched) == list(made.journal.kept) == [name(tx) for tx in txs[-3:]]
