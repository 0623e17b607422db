"""The judge of the roster's part of the schedules: planted evidence makes each check fail."""

from __future__ import annotations

from dataclasses import replace
from random import Random

import pytest
from adversaries.forged_documents import PCRS
from scenarios.enclave_world import KEYS, QUORUM
from simulation import Ask, Event, Schedule, Unsafe, drawn, play
from simulation.campaigns import why
from simulation.elders import ROUNDS, Elders, Sight
from simulation.schedule import alive

from grail.crypto.schnorr import KeyPair
from grail.protocol.roster.liveness import LivenessTracker
from grail_enclave.group.attested_peers import AttestedPeers

MEMBERS = tuple(key.public for key in KEYS)
ONE, TWO = bytes([1]) * 32, bytes([2]) * 32


@pytest.fixture
def elders() -> Elders:
    return Elders(frozenset(MEMBERS), PCRS)


def test_I7_nobody_is_framed_and_no_liar_gets_away(elders):
    elders.spoke((MEMBERS[3], ONE, 1), ONE)
    elders.spoke((MEMBERS[3], ONE, 1), ONE)
    elders.spoke((MEMBERS[3], ONE, 2), TWO)
    elders.spoke((MEMBERS[3], TWO, 1), TWO)
    with pytest.raises(Unsafe, match="I7: one: 1 framed"):
        elders.blames("one", [MEMBERS[3]])
    elders.spoke((MEMBERS[3], ONE, 1), TWO)
    elders.blames("one", [MEMBERS[3]])
    with pytest.raises(Unsafe, match="I7: one: 1 framed"):
        elders.blames("one", MEMBERS[3:5])
    assert not elders.complete([], ROUNDS)
    with pytest.raises(Unsafe, match="I7: 1 liars not known"):
        elders.complete([], ROUNDS + 1)
    assert elders.complete([MEMBERS[3]], ROUNDS + 1)


def test_I7_links_with_members_only(elders):
    elders.linked("one", dict.fromkeys(MEMBERS, PCRS))
    with pytest.raises(Unsafe, match=r"I7: one: linked with .*, which has no seat"):
        elders.linked("one", {KeyPair(bytes([9]) * 32).public: PCRS})
    with pytest.raises(Unsafe, match=r"I7: one: linked with .*, whose code is another"):
        elders.linked("one", {MEMBERS[1]: {**PCRS, 2: bytes(48)}})


def test_I7_no_member_looks_younger_than_it_can_be_known_to_be(elders):
    sight = Sight("one", {MEMBERS[1]: 5.0})
    elders.seen(sight, {MEMBERS[1]: 15.0}, 20.0)
    with pytest.raises(Unsafe, match=r"I7: one: .* looks alive 14.900 s ago"):
        elders.seen(sight, {MEMBERS[1]: 14.9}, 20.0)
    sight.told({MEMBERS[1]: 5.1, MEMBERS[2]: 4.0})
    elders.seen(sight, {MEMBERS[1]: 14.9, MEMBERS[2]: 16.0}, 20.0)
    with pytest.raises(Unsafe, match="I7: one: "):
        elders.seen(sight, {MEMBERS[3]: 16.0}, 20.0)


def test_I7_who_is_cut_off_votes_for_nothing_new(elders):
    sight = Sight("one", dict.fromkeys(MEMBERS[:QUORUM], 5.0))
    elders.votes(sight, 10, QUORUM, 15.0)
    with pytest.raises(Unsafe, match="I7: one: votes while it can know of 0 living members"):
        elders.votes(sight, 10, QUORUM, 15.1)
    sight.told(dict.fromkeys(MEMBERS[1:QUORUM], 8.0))
    with pytest.raises(Unsafe, match="can know of 11 living"):
        elders.votes(sight, 10, QUORUM, 17.0)


def test_I7_all_know_the_same_liars_in_time(elders):
    none, one = frozenset(), frozenset(MEMBERS[:1])
    assert elders.equal({"one": one, "two": one}, 3)
    assert not elders.equal({"one": one, "two": none}, ROUNDS)
    with pytest.raises(Unsafe, match="I7: not all know the same liars 21 rounds"):
        elders.equal({"one": one, "two": none}, ROUNDS + 1)


def test_living_schedules_are_text():
    every = [alive(drawn(seed), Random(seed)) for seed in range(8)]
    schedule = next(each for each in every if "eclipse" in {event.kind for event in each.events})
    assert Schedule.from_json(schedule.to_json()) == schedule


@pytest.mark.nightly
def test_living_schedules_play_the_same_twice():
    schedule = alive(drawn(8, 4), Random(8))
    one, two = play(schedule), play(schedule)
    assert (one.seconds, one.counts) == (two.seconds, two.counts)
    assert [c.outcome for c in one.clients] == [c.outcome for c in two.clients]


# Take a defence out, and a schedule shows it.

BLIND = Schedule(
    1,
    (Ask("D1", start=32),),
    (Event(0.5, "eclipse", 3, seconds=40),),
    roster=True,
    operators=4,
)


def test_R8_a_schedule_shows_votes_without_a_fresh_view(monkeypatch):
    assert why(BLIND) == ""
    everybody = frozenset(key.public for key in KEYS)
    monkeypatch.setattr(AttestedPeers, "alive", property(lambda _: everybody))
    assert why(BLIND) == "I7"


HELD = replace(BLIND, events=(Event(3, "hold", 3, seconds=8),))
LYING = Schedule(1, (Ask("D1", start=8),), (), {2: "equivocating"}, roster=True, operators=4)
STRANGE = replace(BLIND, events=(Event(1, "stranger", 3), Event(2, "stranger", 3, which=1)))


def test_R8_R16_a_schedule_shows_members_that_look_too_young(monkeypatch):
    assert why(HELD) == ""
    monkeypatch.setattr(LivenessTracker, "age", lambda *_: 0.0)
    assert why(HELD) == "I7"


def test_R5_a_schedule_shows_a_liar_that_gets_away(monkeypatch):
    assert why(LYING) == ""
    monkeypatch.setattr(LivenessTracker, "_record_equivocation", lambda *_: None)
    assert why(LYING) == "I7"


def test_R5_R18_a_schedule_on_real_links(monkeypatch):
    """Noise and documents as they are: what the quiet links leave out changes nothing."""
    both = replace(LYING, events=(*LYING.events, *STRANGE.events), sealed=True)
    assert why(both) == ""
    monkeypatch.setattr(LivenessTracker, "_record_equivocation", lambda *_: None)
    assert why(both) == "I7"


def test_R18_a_schedule_shows_a_stranger_that_is_let_in(monkeypatch):
    assert why(STRANGE) == ""
    monkeypatch.setattr(AttestedPeers, "_admit_peer", lambda *_: None)
    assert why(STRANGE) == "I7"
