"""A host copies entries that its enclave lacks; what a liar offers is not taken."""

from __future__ import annotations

import asyncio

import pytest
from enclave_world import World, ask
from passkeys import Signer
from peers_in_memory import reach
from quorum import group_key

from grail.errors import DecodeError
from grail.keystore.entry import Contents, Entry, Readers, written_entry
from grail.quorum.transport import Host
from grail.requests import frames
from grail.types import XOnlyKey
from grail_devnet.local.operators import EnclaveHere
from grail_enclave.enclave import Enclave
from grail_host import keystore_copier
from grail_host.keystore_copier import EntryCopier
from grail_host.peers import Peers

READERS = Readers(Signer.of().passkey)


def entry(world: World, owner: int, version: int = 0, readers: Readers = READERS) -> Entry:
    contents = Contents(bytes([owner]) * 32, "wallet alice", b"words", hardened=False)
    return written_entry(world.network.id, group_key(4, 3), contents, readers, version)


def put(enclave: Enclave, *entries: Entry) -> None:
    for each in entries:
        ask(enclave, frames.KEYSTORE_PUT, each.serialize()).unwrap()


def kept(enclave: Enclave) -> dict[XOnlyKey, int]:
    return {owner: each.entry.version for owner, each in enclave._entries._kept.items()}


def copier(new: Enclave, others: list[Enclave]) -> EntryCopier:
    hosts = [Host(f"http://peer/{n}", "", each._key.public) for n, each in enumerate(others)]
    return EntryCopier(EnclaveHere(new), Peers(hosts, reach(others)))


def look_at(other: Enclave, new: Enclave) -> None:
    """One look of a host, at this member."""
    transport = reach([other])([Host("http://peer/0", "")])
    asyncio.run(copier(new, [other])._copy(transport))


@pytest.fixture(scope="module")
def world() -> World:
    return World.begun(4, 3)


def test_an_enclave_gets_what_it_lacks(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("grail_enclave.keystore.LISTED", 2)
    monkeypatch.setattr(keystore_copier, "MOST", 4)
    new, *others = world.enclaves()
    for each in others:
        put(each, *(entry(world, owner, owner % 2) for owner in range(1, 7)))
    put(new, entry(world, 1), entry(world, 2, 5))  # one is older here, one newer
    watcher = copier(new, others)
    asyncio.run(watcher.look())
    assert kept(new) != {**kept(others[0]), entry(world, 2).owner: 5}
    asyncio.run(watcher.look())
    assert kept(new) == {**kept(others[0]), entry(world, 2).owner: 5}


def test_entries_that_nobody_signed_or_that_never_end(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    new, liar = world.enclaves(2)
    good, other = entry(world, 1), entry(world, 2)
    put(liar, good)
    forged = Entry(good.owner, 0, READERS, other.sealed)
    monkeypatch.setattr(liar._entries, "get", lambda _: forged)
    liar._handlers = liar._all_handlers()
    look_at(liar, new)
    assert kept(new) == {}
    monkeypatch.setattr(liar._entries, "after", lambda _: [(good.owner, 0)])
    liar._handlers = liar._all_handlers()
    put(new, good)
    with pytest.raises(DecodeError, match="the list is not sorted"):
        look_at(liar, new)


def test_an_entry_that_is_refused_keeps_no_other_from_being_copied(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its owner gave others one with other readers: they never agree, and the rest comes after."""
    monkeypatch.setattr(keystore_copier, "MOST", 2)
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

    monkeypatch.setattr(liar._entries, "after", listed)
    monkeypatch.setattr(liar._entries, "get", lambda _: None if len(asked) < 1_000 else 1 / 0)
    liar._handlers = liar._all_handlers()
    look_at(liar, new)
    assert len(asked) <= keystore_copier.MOST
