"""Operators that left may switch off only when a quorum of the new roster has taken over."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest
from fakes.passkeys import Signer
from fakes.peers_in_memory import reach
from scenarios.enclave_world import ask
from scenarios.quorum import first_state, group_key
from scenarios.rosters_world import Rosters, fresh_key

from grail.errors import Unavailable
from grail.protocol.founding.statement import Statement
from grail.protocol.keystore.entry import Contents, Readers, written_entry
from grail.protocol.requests import frames
from grail.quorum.transport import Host
from grail_devnet.local.operators import EnclaveHere
from grail_host.founding import handover
from grail_host.runtime.peers import Peers


def test_R14_the_last_holders_of_an_entry_go_only_after_a_quorum_has_it(monkeypatch):
    world = Rosters()
    contents = Contents(bytes(range(32)), "wallet alice", b"words", hardened=False)
    entry = written_entry(world.network.id, group_key(4, 3), contents, Readers(Signer.of().passkey))
    for enclave in world.of(0)[:3]:
        ask(enclave, frames.KEYSTORE_PUT, entry.serialize()).unwrap()
    world.named([fresh_key(number) for number in range(1, 5)])
    old, new, dead = world.of(0), world.of(1), [0, 1]
    state = replace(first_state(world.roster(1).keys, 3), epoch=1)

    hosts = [Host(f"http://peer/{n}", "", each._key.public) for n, each in enumerate(old)]
    said = [Statement(seat) for seat in state.seats]

    def settle(place: int, apps_epoch: int = 1) -> None:
        peers = Peers(hosts, reach(old, dead))
        enclave = EnclaveHere(new[place])
        said[place] = asyncio.run(
            handover.complete_takeover(enclave, peers, said[place], apps_epoch)
        )

    settle(0)
    assert not said[0].settled, "it has no share of the key yet"
    world.pass_on()
    with pytest.raises(Unavailable):
        settle(0)
    dead.pop()
    with monkeypatch.context() as patch, pytest.raises(Unavailable):  # noqa: PT012
        patch.setattr("grail_enclave.group.keystore.MAX_BYTES", 0)
        settle(0)
    settle(0, apps_epoch=0)
    assert not said[0].settled, "its host lacks apps"
    for place in range(3):
        late = tuple(sorted(seat.owner for seat in state.seats[place:]))
        assert handover.find_handover_blocker(state, said).owners == late
        settle(place)
        assert new[place]._entries.get(entry.owner) == entry
    assert handover.find_handover_blocker(state, said) is None
