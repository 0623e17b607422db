"""A host proves conflicts to an enclave of release 0.3, and to no newer one."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from fakes.peers_in_memory import reach
from scenarios.enclave_world import ALICE, World, double_spend
from scenarios.host_world import FakeNode

from grail.bitcoin.spv import Inclusion, check_inclusion
from grail.bitcoin.tx import Tx
from grail.compat.voting.spent import Lost, Spend, read_spend
from grail.errors import Refused
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.key_frames import commit_frame
from grail.protocol.rounds.certificates import family_of
from grail.protocol.rounds.messages import Vote
from grail_host.chain import rebroadcaster
from grail_host.host import OperatorHost
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.peers import Peers
from grail_host.storage.journal import Journal


class Line(EnclaveClient):
    """Records `spent` frames. With `old`, it refuses an empty one, as release 0.3 does."""

    def __init__(self, world: World, *, old: bool = True) -> None:
        self.world, self.old, self.enclave = world, old, world.enclave()
        self.probed, self.told = asyncio.Event(), asyncio.Event()
        self.reports: list[Frame] = []

    async def ask_raw(self, frame: bytes) -> bytes:
        parsed = Frame.parse(frame)
        if parsed.kind == frames.SPENT and parsed.body is None:
            self.probed.set()
            if self.old:
                return self.enclave.answer(Frame(frames.VOTE).raw)  # a refusal of an empty body
        elif parsed.kind == frames.SPENT:
            self.reports.append(parsed)
            self.told.set()
        return self.enclave.answer(frame)

    async def aclose(self) -> None:
        """There is no connection."""

    def spends(self) -> list[Spend]:
        """The reports, read and checked as the old enclave does."""
        headers = {header.hash: header for header in self.world.chain.headers}
        found = []
        for raw, fields, path in (frame.body for frame in self.reports):
            tx, proof = Tx.parse(raw), Inclusion.from_fields(fields)
            check_inclusion(headers[proof.block], tx, proof)
            lost = [Tx.parse(each) for each in path]
            found.append(read_spend(self.world.network.id, tx, proof.block, lost))
        return found


class Scene:
    """A decided peg-out, whose parent is a peg-in that waits in the mempool."""

    def __init__(self, folder: Path) -> None:
        self.world = world = World.begun(4, 3)
        self.folder, self.journal, self.node = folder, Journal(), FakeNode(world)
        deposit, self.deposited = world.paid()
        peg_in = world.peg_in(deposit, self.deposited)
        self.parent = world.signed(peg_in, world.voted(world.request(peg_in)))
        minted = self.parent.outputs[0].sats
        self.held = world.coin(self.parent, 1, {world.zkbtc.token: minted})
        built = world.peg_out(world.coin(self.parent, 0), self.held, 60_000)
        request = world.request(built, ALICE)
        votes = [Vote.parse(reply.unwrap()) for reply in world.voted(request)]
        self.tx, self.commit = built.tx, commit_frame(votes, request.serialize())
        self.node.accept(self.parent)

    @contextlib.asynccontextmanager
    async def host(self, line: Line) -> AsyncIterator[OperatorHost]:
        """A running host that has found out which enclave it has."""
        node, terms = self.node.client(self.folder), self.world.configuration
        peers = Peers((), reach([]))
        host = OperatorHost(node, line, terms, peers, "", finish_after=60, journal=self.journal)
        async with contextlib.aclosing(node), asyncio.timeout(30), host.running():
            await line.probed.wait()
            yield host

    async def ask_again(self, host: OperatorHost) -> None:
        """Send the `commit` frame after a conflict. The host first reads the new blocks."""
        with pytest.raises(Refused) as caught:
            await host.service.relay(self.commit)
        assert caught.value.rule == "InputSpent"

    def replace_the_parent(self) -> Tx:
        self.node.mempool.clear()
        self.node.spent |= {self.parent.outpoint(0), self.parent.outpoint(1)}
        self.world.confirm(conflict := double_spend(self.deposited))
        return conflict

    def lost(self, *txs: Tx) -> tuple[Lost, ...]:
        return tuple(Lost(tx.txid, family_of(self.world.network.id, tx)) for tx in txs)


@pytest.fixture
def scene(tmp_path: Path) -> Scene:
    return Scene(tmp_path)


def test_S23_an_old_enclave_is_shown_a_conflict_with_its_path(scene: Scene) -> None:
    async def main() -> None:
        line = Line(scene.world)
        async with scene.host(line) as host:
            Reply.parse(await host.service.relay(scene.commit)).unwrap()
            assert line.reports == []
            conflict = scene.replace_the_parent()
            await scene.ask_again(host)
        (spend,) = line.spends()
        assert (spend.txid, spend.lost) == (conflict.txid, scene.lost(scene.parent, scene.tx))

    asyncio.run(main())


def test_S23_the_journal_keeps_an_old_enclaves_lock_until_its_conflict_is_final(scene) -> None:
    """The lock does not lapse, so a host that restarts must still search for its conflict."""

    async def main() -> None:
        line = Line(scene.world)
        async with scene.host(line) as host:
            await host.service.relay(scene.commit)
            keeper = host.service.finisher._keeper
            await keeper.rebroadcast_lost_txs()
            scene.world.chain.mine_many(rebroadcaster.GIVEN_UP + 1)
            await keeper.rebroadcast_lost_txs()
            assert not keeper._watched
        assert scene.journal.frames() == [scene.commit]
        conflict = scene.replace_the_parent()
        scene.world.chain.mine()
        line.probed.clear()
        async with scene.host(line) as host:
            await line.told.wait()
            assert [spend.txid for spend in line.spends()] == [conflict.txid]
            scene.world.chain.mine_many(scene.world.network.k)
            await scene.ask_again(host)
        assert scene.journal.frames() == []

    asyncio.run(main())


def test_G10_no_coinbase_reaches_an_old_enclave_as_a_conflict(scene: Scene) -> None:
    scene.world.confirm(double_spend(scene.deposited))
    block = scene.world.chain.blocks[-1]
    coinbase, plain = (frames.spent_frame(t.serialize(), block.prove(t.txid)) for t in block.txs)

    async def main() -> None:
        line = Line(scene.world)
        async with scene.host(line) as host:
            with pytest.raises(Refused) as caught:
                await host.service.relay(Frame.parse(coinbase.raw))
            assert caught.value.rule == "FrameInvalid"
            await host.service.relay(Frame.parse(plain.raw))
        assert [spend.txid for spend in line.spends()] == [block.txs[1].txid]

    asyncio.run(main())


def test_beside_a_new_enclave_no_old_part_runs(scene: Scene) -> None:
    async def main() -> None:
        line = Line(scene.world, old=False)
        async with scene.host(line) as host:
            Reply.parse(await host.service.relay(scene.commit)).unwrap()
            scene.replace_the_parent()
            await scene.ask_again(host)
            assert (host.service.observers, line.reports) == ([], [])
            assert host.service.finisher._keeper.journal is scene.journal

    asyncio.run(main())
