"""The coordinator against four real enclaves, when a rival has a lock or is in the mempools."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import replace
from random import Random
from typing import Any

import pytest
from fakes.memory_transport import Fault, MemoryTransport
from fakes.peers_in_memory import peer
from fakes.simulator import simulated
from reference_models.kernel import verify_spend
from scenarios.enclave_world import World, acting, open_round, promise, sign, vote

from grail.bitcoin.tx import Tx
from grail.draft.assembled import Assembled
from grail.errors import Refused, Unavailable
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.signing_job import SigningJob
from grail.protocol.rounds.messages import LockName, Promised, Told, Vote
from grail.quorum.client import Collected, collect


class Scene:
    """Two spends of one deposit. All operators have voted for `rival`, whose user has left.

    `precheck` stands for the hosts: it may raise before an enclave gets a frame.
    """

    def __init__(self) -> None:
        self.world = world = World.begun(4, 3)
        deposit = world.paid()
        self.rival, self.mine = (world.peg_in(*deposit, rate=rate) for rate in (2, 3))
        self.enclaves, self.left = world.enclaves(), world.request(self.rival)
        self.replies = [vote(enclave, self.left) for enclave in self.enclaves]
        self.votes = tuple(Vote.parse(reply.unwrap()) for reply in self.replies)
        self.transport = MemoryTransport([self._host(at) for at in range(4)])
        self.precheck: Callable[[int, Frame], None] = lambda *_: None
        self.asked: list[Frame] = []
        self.published: list[Tx] = []

    def _host(self, operator: int) -> Callable[[bytes], Awaitable[bytes]]:
        async def answer(raw: bytes) -> bytes:
            self.asked.append(Frame.parse(raw))
            self.precheck(operator, self.asked[-1])
            return await peer(self.enclaves[operator])(raw)

        return answer

    def lock(self) -> None:
        for enclave in self.enclaves:
            sign(enclave, self.left, self.replies).unwrap()

    def block(self) -> None:
        self.world.chain.mine()
        self.world.feed(*self.enclaves)

    def kinds(self, of: Assembled) -> set[str]:
        """The kinds of the frames that had this transaction's request."""
        request = self.world.request(of).serialize()
        return {frame.kind for frame in self.asked if request in frame.raw}

    def collect(self, built: Assembled, **more: Any) -> Collected:
        network, scope = self.world.network, acting(self.enclaves[0]).scope
        job = SigningJob.read(network, self.world.request(built).serialize())

        async def publish(tx: Tx) -> None:
            self.published.append(tx)

        more |= {"publish": publish, "chance": Random(1)}
        return simulated(lambda: collect(job, network, scope, self.transport, **more))

    def assert_taken(self) -> None:
        with pytest.raises(Refused) as caught:
            self.collect(self.mine)
        assert (caught.value.rule, caught.value.got) == ("OutpointTaken", str(self.rival.tx.txid))


@pytest.fixture
def scene() -> Scene:
    return Scene()


def test_S17_a_lapsed_rival_that_can_still_be_signed_is_published(scene: Scene) -> None:
    scene.lock()
    scene.block()
    scene.assert_taken()
    (published,) = scene.published
    verify_spend(published.serialize(), scene.rival.spent_outputs)
    assert scene.kinds(scene.rival) == {frames.COMMIT, frames.SHARE}


def overtaken(scene: Scene) -> None:
    """A block has come, and all have promised a higher ballot than the rival's."""
    scene.block()
    request = scene.world.request(scene.mine)
    opened = open_round(scene.enclaves[1], 1, request)
    for enclave in scene.enclaves:
        promise(enclave, opened, request).unwrap()


def test_S23_only_its_owner_gets_a_new_decision_for_a_lapsed_one(scene: Scene) -> None:
    """A helper's new decision would block the coins for one more block."""
    overtaken(scene)
    with pytest.raises(Refused) as caught:
        scene.collect(scene.rival, decided=scene.votes, helping=True)
    assert caught.value.rule == "LockLapsed"
    assert frames.BALLOT not in scene.kinds(scene.rival)
    assert scene.collect(scene.rival, decided=scene.votes).decision.round > 1


def test_S23_a_lapsed_rival_that_too_few_can_sign_gives_way(scene: Scene) -> None:
    sign(scene.enclaves[0], scene.left, scene.replies).unwrap()
    overtaken(scene)
    scene.transport.faults.update(dict.fromkeys((1, 2, 3), Fault(delay=0.01)))

    def shows_the_rival(frame: Frame, raw: bytes) -> bytes:
        reply = Reply.parse(raw)
        if frame.kind != frames.VOTE:
            return raw
        told = acting(scene.enclaves[0]).body(scene.votes[0].family)
        return replace(reply, blocker=replace(told, rule=reply.blocker.rule)).serialize()

    scene.transport.faults[0] = Fault(tamper=shows_the_rival)
    verify_spend(scene.collect(scene.mine).tx.serialize(), scene.mine.spent_outputs)
    assert frames.COMMIT in scene.kinds(scene.rival)
    assert frames.BALLOT not in scene.kinds(scene.rival)
    assert scene.published == []


def test_S16_a_liars_lapsed_lock_is_ignored(scene: Scene) -> None:
    """Another operator is down, so the liar's promise is needed for a quorum."""
    scene.block()
    first = scene.votes[0]

    def lie(frame: Frame, raw: bytes) -> bytes:
        reply = Reply.parse(raw)
        if frame.kind != frames.PROMISE or reply.refusal is not None:
            return raw
        true = Promised.from_fields(reply.body).promise
        told = tuple(Told(o, LockName(first.head.roster, 0, first.family)) for o in true.outpoints)
        false = replace(true, told=told).signed(scene.world.keys[0])
        return Reply(Promised(false, (scene.votes,)).fields()).serialize()

    scene.transport.faults.update({0: Fault(tamper=lie), 3: Fault(dead=True)})
    verify_spend(scene.collect(scene.mine).tx.serialize(), scene.mine.spent_outputs)
    assert (scene.kinds(scene.rival), scene.published) == (set(), [])


def in_mempools(scene: Scene, hosts: int) -> None:
    def precheck(operator: int, _frame: Frame) -> None:
        if operator < hosts:
            raise Refused("OutpointTaken", "in the mempool", got=str(scene.rival.tx.txid))

    scene.block()
    scene.precheck = precheck


@pytest.mark.parametrize("hosts", [2, 4])
def test_S16_a_rival_in_the_mempools_of_too_many_hosts_is_named_at_once(
    scene: Scene, hosts: int
) -> None:
    in_mempools(scene, hosts)
    scene.assert_taken()
    assert {frame.kind for frame in scene.asked} == {frames.VOTE}


def test_S16_one_host_that_names_a_rival_in_its_mempool_stops_nobody(scene: Scene) -> None:
    in_mempools(scene, 1)
    verify_spend(scene.collect(scene.mine).tx.serialize(), scene.mine.spent_outputs)


def test_S23_a_live_lock_that_cannot_be_finished_is_named_and_lasts_one_block(scene: Scene) -> None:
    scene.lock()

    def precheck(_operator: int, frame: Frame) -> None:
        if scene.left.serialize() in frame.raw:
            raise Unavailable("the hosts pass on no request for the rival")

    scene.precheck = precheck
    scene.assert_taken()
    scene.block()
    verify_spend(scene.collect(scene.mine).tx.serialize(), scene.mine.spent_outputs)
    assert scene.published == []
