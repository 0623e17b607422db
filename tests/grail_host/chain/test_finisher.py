"""A host finishes what a user left, but gets no new decision for a lock that has lapsed."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path

import pytest
from fakes.peers_in_memory import reach
from scenarios.enclave_world import World, open_round, promise, sign, vote
from scenarios.host_world import running
from scenarios.rosters_world import Rosters

from grail.protocol.requests import frames
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.requests.frames import Frame
from grail.protocol.requests.key_frames import commit_frame
from grail.protocol.rounds.messages import Vote
from grail.quorum.transport import Host
from grail_enclave.enclave import Enclave


class Recorded:
    """An enclave that notes the kind of each frame."""

    def __init__(self, enclave: Enclave, kinds: list[str]) -> None:
        self._enclave, self._kinds = enclave, kinds

    def answer(self, raw: bytes) -> bytes:
        self._kinds.append(Frame.parse(raw).kind)
        return self._enclave.answer(raw)


def locked(request: SigningRequest, voters: Sequence[Enclave], lockers: Sequence[Enclave]) -> Frame:
    """The `commit` frame with which `lockers` have locked a request."""
    votes = [vote(enclave, request) for enclave in voters]
    for enclave in lockers:
        sign(enclave, request, votes).unwrap()
    return commit_frame([Vote.parse(reply.unwrap()) for reply in votes], request.serialize())


def finish(
    world: World, folder: Path, enclaves: Sequence[Enclave], frame: Frame
) -> tuple[list[str], list[str]]:
    """Let a host finish a transaction. Returns its mempool, and the kinds of frames it sent."""
    hosts = tuple(Host(f"http://peer/{i}", "") for i in range(len(enclaves)))
    kinds: list[str] = []
    connect = reach([Recorded(each, kinds) for each in enclaves])

    async def main() -> list[str]:
        made = running(world, folder, peers=hosts, connect=connect, enclave=enclaves[0])
        async with made as host, asyncio.timeout(30):
            host.finisher.watch_decided_tx(frame)
            await asyncio.gather(*host.finisher._pending.values())
            return list(host.node.mempool)

    return asyncio.run(main()), kinds


def test_S17_a_lapsed_lock_is_still_signed_by_its_own_votes(tmp_path: Path) -> None:
    world = World.begun(4, 3)
    built = world.peg_in(*world.paid())
    enclaves = world.enclaves()
    frame = locked(world.request(built), enclaves, enclaves)
    world.chain.mine()
    world.feed(*enclaves)
    mempool, kinds = finish(world, tmp_path, enclaves, frame)
    assert mempool == [str(built.tx.txid)]
    assert not {frames.VOTE, frames.OPEN, frames.BALLOT} & set(kinds)


@pytest.mark.parametrize("lapsed", [False, True])
def test_S23_only_a_live_lock_gets_a_new_decision(tmp_path: Path, lapsed: bool) -> None:
    """Two enclaves promised a later round before they saw the votes, so these no longer serve."""
    world = World.begun(4, 3)
    paid = world.paid()
    built, rival = world.peg_in(*paid), world.request(world.peg_in(*paid, rate=5))
    enclaves = world.enclaves()
    frame = locked(world.request(built), enclaves, enclaves[2:])
    opened = open_round(enclaves[1], 1, rival)
    for enclave in enclaves[:2]:
        promise(enclave, opened, rival).unwrap()
    if lapsed:
        world.chain.mine()
        world.feed(*enclaves)
    mempool, kinds = finish(world, tmp_path, enclaves, frame)
    assert mempool == ([] if lapsed else [str(built.tx.txid)])
    assert (frames.BALLOT in kinds) is not lapsed
    assert not lapsed or kinds.count(frames.OPEN) <= 1, "the host does not try again"


def test_S23_a_lock_of_an_ended_epoch_gets_no_new_decision(tmp_path: Path) -> None:
    world = Rosters()
    frame = locked(world.request(world.peg_in(*world.paid())), world.of(), world.of())
    world.named(world.replaced())
    world.pass_on()
    assert finish(world, tmp_path, world.of(), frame) == ([], [])


def test_S17_the_host_tries_again_while_its_node_lacks_the_parent(tmp_path: Path) -> None:
    world = World.begun(4, 3)
    deposit, coin = world.paid()
    enclaves = world.enclaves()
    frame = locked(world.request(world.peg_in(deposit, coin)), enclaves, enclaves)

    async def main() -> list[bool]:
        async with running(world, tmp_path, enclave=enclaves[0]) as host:
            family = frames.read_sign(frame.body)[0][0].family
            host.finisher._frames[family] = frame
            host.node._gettxout = lambda *_: None
            spent = await host.finisher._try_finish_tx(family)
            host.node._getrawtransaction = lambda txid, *_: {}[txid]
            return [spent, await host.finisher._try_finish_tx(family)]

    assert asyncio.run(main()) == [True, False]
