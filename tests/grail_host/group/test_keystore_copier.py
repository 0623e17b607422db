"""A host copies entries that its enclave lacks; what a liar offers is not taken."""

from __future__ import annotations

import asyncio

import pytest
from fakes.passkeys import Signer
from fakes.peers_in_memory import reach
from scenarios.enclave_world import World, ask
from scenarios.quorum import group_key
from scenarios.rosters_world import Rosters, fresh_key

from grail.errors import DecodeError, Unavailable
from grail.protocol.keystore.entry import Contents, Entry, Readers, written_entry
from grail.protocol.requests import frames
from grail.quorum.transport import Host
from grail.types import XOnlyKey
from grail_devnet.local.operators import EnclaveHere
from grail_enclave.enclave import Enclave
from grail_host.group import keystore_copier
from grail_host.group.keystore_copier import EntryCopier
from grail_host.runtime.peers import Peers

READERS = Readers(Signer.of().passkey)


def entry(world: World, owner: int, version: int = 0, readers: Readers = READERS) -> Entry:
    contents = Contents(bytes([owner]) * 32, "wallet alice", b"words", hardened=False)
    return written_entry(world.network.id, group_key(4, 3), contents, readers, version)


def put(enclave: Enclave, *entries: Entry) -> None:
    for each in entries:
        ask(enclave, frames.KEYSTORE_PUT, each.serialize()).unwrap()


def kept(enclave: Enclave) -> dict[XOnlyKey, int]:
    return {owner: each.entry.version for owner, each in enclave._entries._by_owner.items()}


def copier(new: Enclave, others: list[Enclave]) -> EntryCopier:
    hosts = [Host(f"http://peer/{n}", "", each._key.public) for n, each in enumerate(others)]
    return EntryCopier(EnclaveHere(new), Peers(hosts, reach(others)))


def look_at(other: Enclave, new: Enclave) -> None:
    """One look of a host, at this member."""
    transport = reach([other])([Host("http://peer/0", "")])
    asyncio.run(copier(new, [other])._copy_missing_entries(transport))


@pytest.fixture(scope="module")
def world() -> World:
    return World.begun(4, 3)


def test_an_enclave_gets_what_it_lacks(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("grail_enclave.group.keystore.LISTED", 2)
    monkeypatch.setattr(keystore_copier, "MAX_ENTRIES_PER_SYNC", 4)
    new, *others = world.enclaves()
    for each in others:
        put(each, *(entry(world, owner, owner % 2) for owner in range(1, 7)))
    put(new, entry(world, 1), entry(world, 2, 5))  # one is older here, one newer
    monkeypatch.setattr(keystore_copier, "COMPARE_SECONDS", 0)
    watcher = copier(new, others)
    asyncio.run(watcher.sync_entries())
    assert kept(new) != {**kept(others[0]), entry(world, 2).owner: 5}
    asyncio.run(watcher.sync_entries())
    assert kept(new) == {**kept(others[0]), entry(world, 2).owner: 5}


def test_entries_that_nobody_signed_or_that_never_end(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    new, liar = world.enclaves(2)
    good, other = entry(world, 1), entry(world, 2)
    put(liar, good)
    forged = Entry(good.owner, 0, READERS, other.sealed)
    monkeypatch.setattr(liar._entries, "get", lambda _: forged)
    liar._handlers = liar._build_handlers()
    look_at(liar, new)
    assert kept(new) == {}
    monkeypatch.setattr(liar._entries, "list_after", lambda _: [(good.owner, 0)])
    liar._handlers = liar._build_handlers()
    put(new, good)
    with pytest.raises(DecodeError, match="the list is not sorted"):
        asyncio.run(keystore_copier._list_newer_entries(EnclaveHere(liar).ask, {}))


def test_an_entry_that_is_refused_keeps_no_other_from_being_copied(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its owner gave others one with other readers: they never agree, and the rest comes after."""
    monkeypatch.setattr(keystore_copier, "MAX_ENTRIES_PER_SYNC", 2)
    new, other = world.enclaves(2)
    *quarrels, last = sorted(range(1, 5), key=lambda number: entry(world, number).owner)
    put(new, *(entry(world, number) for number in quarrels))
    theirs = Readers(Signer.of().passkey)
    put(other, *(entry(world, number, 1, theirs) for number in quarrels), entry(world, last))
    for _ in range(60):
        look_at(other, new)
    assert entry(world, last).owner in kept(new)


def test_a_liars_list_has_an_end(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """It names entries without end, and has none of them."""
    new, liar = world.enclaves(2)
    asked = []

    def listed(after: XOnlyKey) -> list[tuple[XOnlyKey, int]]:
        asked.append(after)
        return [(XOnlyKey((int.from_bytes(after, "big") + 1).to_bytes(32, "big")), 0)]

    monkeypatch.setattr(liar._entries, "list_after", listed)
    monkeypatch.setattr(liar._entries, "get", lambda _: None if len(asked) < 1_000 else 1 / 0)
    liar._handlers = liar._build_handlers()
    look_at(liar, new)
    assert len(asked) == keystore_copier.MAX_PAGES


def test_S33_what_too_few_members_store_does_not_spread(world: World) -> None:
    """Of four members one may be dishonest, so two must list an entry, and its version."""
    new, first, second, _ = enclaves = world.enclaves()
    put(first, entry(world, 1), entry(world, 2), entry(world, 3, 1))
    put(second, entry(world, 2), entry(world, 3))
    put(new, entry(world, 3))
    copying = copier(new, enclaves[1:])
    for _ in range(30):  # each comparison begins with a random member
        copying._next_sync_at = 0
        asyncio.run(copying.sync_entries())
    assert kept(new) == {entry(world, 2).owner: 0, entry(world, 3).owner: 0}


@pytest.fixture(scope="module")
def replaced() -> Rosters:
    """Three of four operators store five entries. The chain names four others in their place."""
    world = Rosters()
    for enclave in world.of(0)[:3]:
        put(enclave, *(entry(world, number) for number in range(1, 6)))
    world.named([fresh_key(number) for number in range(1, 5)])
    return world


def test_R14_a_new_member_fetches_all_entries_as_soon_as_its_roster_is_on_record(
    replaced: Rosters, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It waits for no routine comparison. A liar lists later versions, and delivers nothing."""
    monkeypatch.setattr(keystore_copier, "MAX_ENTRIES_PER_SYNC", 2)
    world = replaced.later()
    new, (liar, honest, *_) = world.of(1)[0], world.of(0)
    after = liar._entries.list_after
    monkeypatch.setattr(liar._entries, "list_after", lambda key: [(o, 9) for o, _ in after(key)])
    monkeypatch.setattr(liar._entries, "get", lambda _: None)
    liar._handlers = liar._build_handlers()
    copying = copier(new, list(world.lives.values()))
    copying._next_sync_at = float("inf")
    asyncio.run(copying.sync_entries())
    assert kept(new) == kept(honest)


def test_R14_a_new_member_tries_again_while_the_previous_roster_is_out_of_reach(
    replaced: Rosters, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(keystore_copier, "POLL_SECONDS", 0)
    world = replaced.later()
    new, old, dead = world.of(1)[0], world.of(0), [0, 1]
    hosts = [Host(f"http://peer/{n}", "", each._key.public) for n, each in enumerate(old)]
    copying = EntryCopier(EnclaveHere(new), Peers(hosts, reach(old, dead)))
    with pytest.raises(Unavailable):
        asyncio.run(copying.sync_entries())
    dead.pop()
    asyncio.run(copying.sync_entries())
    assert kept(new) == kept(old[0])


def test_R14_a_new_member_that_users_filled_first_inherits_the_entries(
    replaced: Rosters, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = replaced.later()
    new, old = world.of(1)[0], world.of(0)
    put(new, *(entry(world, number) for number in range(11, 17)))
    monkeypatch.setattr("grail_enclave.group.keystore.MAX_BYTES", new._entries._size)
    asyncio.run(copier(new, old).sync_entries())
    assert kept(old[0]).keys() < kept(new).keys()


def test_an_enclave_of_an_earlier_version_gets_entries_too(world: World) -> None:
    """It refuses `keystore/copy` as an invalid frame."""
    new, other = world.enclaves(2)
    del new._handlers[frames.KEYSTORE_COPY]
    put(other, entry(world, 1))
    look_at(other, new)
    assert kept(new) == kept(other)


def test_S33_a_liar_delivers_no_larger_entry_than_an_honest_member_has(world: World) -> None:
    new, liar, honest = world.enclaves(3)
    small = entry(world, 1)
    contents = Contents(bytes([1]) * 32, "wallet alice", bytes(16_000), hardened=False)
    put(honest, small)
    put(liar, written_entry(world.network.id, group_key(4, 3), contents, READERS, 1))
    transport = reach([liar, honest])([Host(f"http://peer/{n}", "") for n in range(2)])
    asyncio.run(
        copier(new, [])._copy_missing_entries(transport, [keystore_copier.EntryHolders((0, 1), 2)])
    )
    assert kept(new) == {small.owner: 0}
