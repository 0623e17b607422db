"""Operators agree on the next roster by their enclaves, and may think again as often as they like."""

from __future__ import annotations

from dataclasses import replace

import pytest
from scenarios.enclave_world import ALICE, ask, rule, sign, vote
from scenarios.rosters_world import Rosters

from grail.crypto.schnorr import KeyPair
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Status
from grail.protocol.requests.roster import NextRoster


def test_R14_who_changes_his_mind_a_hundred_times_uses_nothing_up() -> None:
    """Nothing counts these turns: in the end all agree, and the chain has the next roster."""
    world = Rosters()
    members = world.members[-1]
    wanted = world._next(1, members)
    fickle = world.of()[0]
    for turn in range(100):
        other = NextRoster.gathered(replace(wanted, text=turn.to_bytes(32)), {})
        ask(fickle, frames.NEXT_ROSTER_AGREE, other.fields()).unwrap()
    world.named(members)
    assert {Status.from_fields(ask(e, frames.STATUS).unwrap()).epoch for e in world.of()} == {1}


@pytest.mark.parametrize(("quorum", "size"), [(2, 2), (3, 5), (4, 6)])
def test_R3_the_next_roster_keeps_the_least_quorum_and_more_than_two_thirds(quorum, size):
    world = Rosters()
    members = [*world.members[-1], KeyPair.generate(), KeyPair.generate()]
    roster = world._next(1, members)
    weak = NextRoster.gathered(replace(roster, keys=roster.keys[:size], quorum=quorum), {})
    reply = ask(world.of()[0], frames.NEXT_ROSTER_AGREE, weak.fields())
    assert (rule(reply), reply.refusal.got) == ("RosterInvalid", f"{quorum} of {size}")


def restart(world: Rosters, count: int) -> None:
    for key in world.members[0][:count]:
        world.restarted(key.public, world.lives[key.public]._records.copy())


def test_R14_restarted_enclaves_sign_the_rosters_spell_that_they_locked() -> None:
    world = Rosters()
    built = world.wanted(world.replaced(1))
    request = world.request(built, ALICE)
    votes = [vote(enclave, request) for enclave in world.of()]
    for enclave in world.of():
        sign(enclave, request, votes).unwrap()
    restart(world, 2)
    assert len(world.collected(built, ALICE).signers) == world.quorum


def test_R14_a_restarted_enclave_knows_which_choice_was_the_last() -> None:
    world = Rosters()
    earlier, later = (world.wanted(world.replaced(number)) for number in (1, 2))
    requests = [world.request(built, ALICE) for built in (earlier, later)]
    restart(world, 4)
    enclave = world.of()[0]
    assert rule(vote(enclave, requests[0])) == "RosterDoubted"
    vote(enclave, requests[1]).unwrap()
