"""Rosters follow each other: builds are accepted and dropped with them, operators come and go."""

from __future__ import annotations

from dataclasses import replace

import pytest
from scenarios.peers_world import IMAGE, NEXT, NEXT_PCRS, Station, Towns, module

from grail.errors import Refused
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail.protocol.roster.state import RosterState, Seat

BOTH = tuple(sorted([IMAGE, NEXT]))
OLD = (IMAGE,)


def refused(rule: str, call, *args) -> Refused:
    with pytest.raises(Refused) as caught:
        call(*args)
    assert caught.value.rule == rule, str(caught.value)
    return caught.value


def mixed(old: int = 6, new: int = 2, **changes: int) -> Towns:
    """Operators of two accepted builds, the newer ones last, who know the first roster."""
    count = old + new
    towns = Towns.of(count, 3 * count // 4, images=BOTH, **changes)
    towns.stations = []
    for at in range(count):
        own = module(towns.configuration, NEXT_PCRS, clock=towns.date) if at >= old else None
        towns.add(own=own)
    towns.start()
    return towns


def seat(station: Station, name: str = "newcomer") -> Seat:
    return Seat(station.key.public, name, name, "z")


def seats_of(state: RosterState, stations: list[Station]) -> list[Seat]:
    """The seats that these have."""
    keys = {station.key.public for station in stations}
    return [each for each in state.seats if each.key in keys]


def test_A16_a_build_is_dropped_with_those_who_run_it() -> None:
    """Out as soon as the chain says so; the six others are a quorum of fresh ones, and go on."""
    towns = mixed()
    first = towns.first_state()
    kept = towns.stations[:6]
    after = towns.following(first, seats_of(first, kept), images=OLD)
    towns.say(after, range(6))
    for station in kept:
        station.enclave._peers.check_next(after.roster)
    assert towns.tick(0).links == 7
    for station in kept:
        station.enclave._peers.follow_rosters([first.roster, after.roster])
    for at in range(6):
        assert (towns.tick(at).links, len(towns.shown(at).sights)) == (5, 6)
    refused("PcrUnaccepted", towns.dial, 7, 0)
    for _ in range(7):
        towns.now += 10
        towns.ticks(2)
    assert [len(station.enclave.trusted_state().alive) for station in kept] == [6] * 6


def test_A16_no_roster_follows_with_a_build_that_it_does_not_accept() -> None:
    """Neither with the own one, nor with another member's."""
    towns = mixed()
    first = towns.first_state()
    for images in (OLD, (NEXT,)):
        after = towns.following(first, first.seats, images=images)
        towns.say(after)
        for station in towns.stations:
            why = refused("RosterInvalid", station.enclave._peers.check_next, after.roster)
            assert "does not accept" in why.detail


def test_A16_a_document_is_good_for_one_interval() -> None:
    """Whoever never hears that a build was dropped asks for a new document all the same."""
    towns = Towns.of(reattest_seconds=300)
    towns.start()
    towns.now += 300
    assert towns.tick(1).links == 3
    towns.now += 1
    assert towns.tick(1).links == 0


def test_a_roster_whose_quorum_cannot_be_reached_is_not_agreed_to() -> None:
    """The chain would keep it, and nobody could sign; one that is down may stay, or go."""
    towns = Towns.of()
    first = towns.start()
    peers = towns.stations[0].enclave._peers
    after = towns.following(first, first.seats, images=BOTH)
    towns.say(after)
    peers.check_next(after.roster)
    towns.now += towns.configuration.attesting.reattest_seconds + 1
    towns.link_all()
    for _ in range(7):
        towns.now += 10
        towns.ticks(2, cut=[3])
    peers.check_next(after.roster)
    towns.now += towns.configuration.attesting.reattest_seconds + 1
    towns.tick(0, cut=range(4))
    why = refused("RosterInvalid", peers.check_next, after.roster)
    assert (why.got, why.expected) == ("1", "at least 3")


def exchanged(
    towns: Towns, rulers: list[RosterState], leaving: Station, new: Station
) -> RosterState:
    """One operator is replaced, as the chain settles it: the roster that all then know."""
    members = [station for station in towns.stations if station is not new]
    for station in members:
        station.ask(Frame(frames.ROSTER_EXPECT, [bytes(new.key.public)]))
    state = rulers[-1]
    seats = [each for each in state.seats if each.key != leaving.key.public] + [seat(new)]
    after = towns.following(state, seats)
    new.enclave._peers.follow_rosters([each.roster for each in rulers])
    at = towns.stations.index(new)
    towns.say(state, [at])
    towns.say(after, range(at))
    for peer in range(at):
        towns.dial(at, peer)
    for station in members:
        station.enclave._peers.check_next(after.roster)
    rulers.append(after)
    towns.settled(*rulers)
    towns.ticks(4)
    assert towns.states(range(1, len(towns.stations))) == {after}
    towns.stations.remove(leaving)
    renumbered(towns)
    return after


def renumbered(towns: Towns) -> None:
    """After the first one went: links are known by the places of their ends."""
    for station in towns.stations:
        links = station.links
        station.links = {peer - 1: ends for peer, ends in links.items() if peer > 0}


def test_operators_move_to_another_build_one_by_one() -> None:
    """Accept it beside the old one, replace each operator, then drop the old one."""
    towns = Towns.of()
    rulers = [towns.start()]
    rulers.append(towns.following(rulers[0], rulers[0].seats, images=BOTH))
    towns.say(rulers[-1])
    towns.settled(*rulers)
    towns.ticks(2)
    for _ in range(4):
        newcomer = towns.add(own=module(towns.configuration, NEXT_PCRS, clock=towns.date))
        exchanged(towns, rulers, towns.stations[0], newcomer)
        towns.ticks(2)
        assert towns.tick(0).alive == 4
    last = towns.following(rulers[-1], rulers[-1].seats, images=(NEXT,))
    towns.say(last)
    for station in towns.stations:
        station.enclave._peers.check_next(last.roster)
    towns.settled(*rulers, last)
    towns.ticks(2)
    assert {towns.tick(at).links for at in range(4)} == {3}


def test_R16_silence_is_by_the_own_clock_and_heard_heights() -> None:
    towns = Towns.of(fresh_seconds=10, silent_seconds=60)
    towns.start()
    for _ in range(7):
        towns.now += 10
        towns.ticks(2, cut=[3])
    gone = towns.stations[3].key.public
    sights = {sight.key: sight for sight in towns.shown(0).sights}
    assert [sights[each.key.public].silent for each in towns.stations] == [False] * 3 + [True]
    assert sights[gone].height == towns.configuration.pinned.height
    towns.dial(3, 0)
    towns.dial(3, 1)
    towns.ticks(3)
    assert not any(sight.silent for sight in towns.shown(0).sights)


def test_one_that_asks_to_leave_says_so_to_all() -> None:
    towns = Towns.of()
    towns.start()
    towns.stations[2].ask(Frame(frames.ROSTER_LEAVE, True))
    towns.ticks(3)
    leaving = towns.stations[2].key.public
    for at in range(4):
        assert [s.key for s in towns.shown(at).sights if s.leaving] == [leaving]
    assert towns.tick(0).alive == 4  # and goes on
    towns.stations[2].ask(Frame(frames.ROSTER_LEAVE, False))
    towns.ticks(3)
    assert not any(sight.leaving for sight in towns.shown(0).sights)
    refused("FrameInvalid", towns.stations[2].ask, Frame(frames.ROSTER_LEAVE, None))


def test_R18_a_liar_gets_no_seat_in_the_next_roster() -> None:
    towns = Towns.of()
    first = towns.start()
    peers, liar = towns.stations[0].enclave._peers, towns.stations[1]
    pulse = liar.enclave._peers._liveness
    said = pulse.newest(liar.key.public)
    for each in (said, replace(said, roster=bytes(32)).signed(liar.key, pulse.ground)):
        peers._liveness.take(each)
    after = towns.following(first, first.seats, images=BOTH)
    towns.say(after)
    assert refused("NotMember", peers.check_next, after.roster).got == str(liar.key.public)
    refused("NotMember", towns.dial, 1, 0)
    peers.expect([liar.key.public])
    refused("NotMember", towns.dial, 1, 0)
    others = [station for station in towns.stations if station is not liar]
    without = towns.following(first, seats_of(first, others))
    towns.say(without, [0])
    peers.check_next(without.roster)


def test_R15_joins_and_leaves_without_end() -> None:
    """Twelve times one comes and one goes; all stay in step and alive."""
    towns = Towns.of()
    rulers = [towns.start()]
    for _ in range(12):
        exchanged(towns, rulers, towns.stations[0], towns.add())
        towns.ticks(2)
        assert [towns.tick(at).alive for at in range(4)] == [4] * 4
        assert [len(station.enclave.trusted_state().alive) for station in towns.stations] == [4] * 4
    assert rulers[-1].epoch == 12
