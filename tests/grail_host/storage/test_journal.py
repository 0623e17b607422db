"""What a host has to finish is on its disk: killed and started again, it goes on."""

from __future__ import annotations

import asyncio
from pathlib import Path
from unittest.mock import patch

import pytest
from fakes.peers_in_memory import reach
from scenarios.enclave_world import World, sign, vote
from scenarios.host_world import running
from simulation.book import book
from simulation.market import market

from grail.errors import Unavailable
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail.protocol.requests.key_frames import commit_frame
from grail.protocol.rounds.messages import Vote
from grail.quorum.transport import Host
from grail_enclave.enclave import Enclave
from grail_host.chain.finisher import Finisher
from grail_host.chain.rebroadcaster import Rebroadcaster
from grail_host.runtime.peers import Peers
from grail_host.storage import journal as journals
from grail_host.storage.journal import FolderJournal
from grail_host.storage.store_journal import StoreJournal


def decided(world: World) -> tuple[Frame, list[Enclave], str]:
    """A sign frame that twelve enclaves answered, whose signatures nobody published."""
    built = world.peg_in(*world.paid())
    request, enclaves = world.request(built), world.enclaves()
    votes = [vote(enclave, request) for enclave in enclaves]
    for enclave in enclaves[:12]:
        assert sign(enclave, request, votes).refusal is None
    certificate = [Vote.parse(reply.unwrap()) for reply in votes[:12]]
    return commit_frame(certificate, request.serialize()), enclaves, str(built.tx.txid)


def test_S17_a_host_that_was_killed_finishes_what_it_waited_for(host, world, tmp_path):
    frame, enclaves, txid = decided(world)
    hosts = tuple(Host(f"http://peer/{i}", "") for i in range(16))

    async def main() -> None:
        async with host() as running:

            def finisher(patience: float) -> Finisher:
                return Finisher(
                    running.rpc,
                    running.link,
                    world.network,
                    Peers(hosts, reach(enclaves)),
                    grace_seconds=patience,
                    journal=FolderJournal(tmp_path / "journal"),
                )

            killed = finisher(60)
            killed.watch_decided_tx(frame)
            await asyncio.sleep(0)
            await killed.aclose()  # no more than a kill does: nothing is finished, nothing written
            assert txid not in running.node.mempool
            again = finisher(0.01)
            again.resume_from_journal()
            async with asyncio.timeout(30):
                await asyncio.gather(*again._pending.values())
            assert txid in running.node.mempool

    asyncio.run(main())


def test_S33_a_restarted_host_drops_what_is_final_from_its_journal(tmp_path: Path) -> None:
    world = World.begun(4, 3)
    built = world.peg_in(*world.paid())
    request = world.request(built)
    votes = [Vote.parse(reply.unwrap()) for reply in world.voted(request)]
    frame, folder = commit_frame(votes, request.serialize()), tmp_path / "journal"
    FolderJournal(folder).put(votes[0].family, frame)
    world.confirm(built.tx)

    async def main() -> None:
        async with running(world, tmp_path) as host:
            journal = FolderJournal(folder)
            keeper = Rebroadcaster(host.rpc, world.network, journal)
            Finisher(
                host.rpc,
                host.link,
                world.network,
                Peers((), reach([])),
                grace_seconds=60,
                rebroadcaster=keeper,
                journal=journal,
            ).resume_from_journal()
            await keeper.rebroadcast_lost_txs()
            assert journal.frames() == [frame]
            world.chain.mine_many(world.network.k)
            await keeper.rebroadcast_lost_txs()

    asyncio.run(main())
    assert FolderJournal(folder).frames() == []


def test_S17_a_wait_that_ends_in_a_bug_can_begin_again(host, world) -> None:
    frame, enclaves, txid = decided(world)
    hosts = tuple(Host(f"http://peer/{i}", "") for i in range(16))

    async def main() -> None:
        async with host(peers=hosts, connect=reach(enclaves)) as running:
            with patch.object(running.finisher, "_finish_with_retries", side_effect=RuntimeError):
                running.finisher.watch_decided_tx(frame)
                await asyncio.gather(*running.finisher._pending.values(), return_exceptions=True)
            running.finisher.watch_decided_tx(frame)
            await asyncio.gather(*running.finisher._pending.values())
            assert txid in running.node.mempool

    asyncio.run(main())


def test_S17_what_pays_more_is_finished_where_two_had_signed_it(host, tmp_path):
    """A fee raise is signed by two operators and left; no other quorum is up for what it raised."""
    world, less, more = market().world, book()["A1"], book()["A1+"]
    enclaves = world.enclaves()
    votes = [enclave.reply(frames.vote_frame(less.request).raw) for enclave in enclaves]
    certificate = [Vote.parse(reply.blob()) for reply in votes]
    commits = [commit_frame(certificate, entry.request) for entry in (less, more)]
    for enclave in enclaves[:12]:
        enclave.reply(commits[0].raw).unwrap()
    for enclave in enclaves[10:12]:
        enclave.reply(commits[1].raw).unwrap()
    hosts = tuple(Host(f"http://peer/{i}", "") for i in range(16))

    async def main() -> None:
        async with host(world=world) as running:
            finisher = Finisher(
                running.rpc,
                running.link,
                world.network,
                Peers(hosts, reach(enclaves, dead=(12, 13, 14, 15))),
                grace_seconds=0.01,
                journal=FolderJournal(tmp_path / "journal"),
            )
            for frame in commits:
                finisher.watch_decided_tx(frame)
            assert FolderJournal(tmp_path / "journal").frames() == commits[1:]
            async with asyncio.timeout(30):
                await asyncio.gather(*finisher._pending.values())
            assert list(running.node.mempool) == [str(more.tx.txid)]

    asyncio.run(main())


def test_damaged_files_are_dropped_and_a_full_disk_hinders_nobody(world, tmp_path, monkeypatch):
    frame, _, _ = decided(world)
    family = frames.read_sign(frame.body)[0][0].family
    journal = FolderJournal(tmp_path)
    journal.put(family, frame)
    (tmp_path / ("0" * 64)).write_bytes(frame.raw)  # another's name
    (tmp_path / "junk").write_bytes(b"\x80")
    assert journal.frames() == [frame]
    assert [path.name for path in tmp_path.iterdir()] == [family.hex()]
    journal.drop(family)
    journal.drop(family)

    def full(_path: Path, _data: bytes) -> None:
        raise Unavailable("no room")

    monkeypatch.setattr(journals, "write_private", full)
    journal.put(family, frame)
    assert journal.frames() == []


@pytest.mark.parametrize("mode", [0o755, 0o770])
def test_D8_a_journal_others_can_enter_is_refused(mode, tmp_path):
    folder = tmp_path / "open"
    folder.mkdir()
    folder.chmod(mode)
    with pytest.raises(ValueError, match="expected 0700"):
        FolderJournal(folder)


def test_the_machine_that_takes_over_finds_what_the_lost_one_had_to_finish(world, tmp_path):
    frame, _, _ = decided(world)
    family = frames.read_sign(frame.body)[0][0].family
    place = str(tmp_path / "store")
    lost = StoreJournal(place)
    lost.put(family, frame)
    assert [each.raw for each in lost.frames()] == [frame.raw]
    following = StoreJournal(place)
    assert [each.raw for each in following.frames()] == [frame.raw]
    following.drop(family)
    assert following.frames() == []
    lost.close()
    following.close()
