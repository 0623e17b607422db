"""An enclave that starts with the records of the process before it, among attested others."""

from __future__ import annotations

import pytest
from scenarios.peers_world import Station, Towns

from grail.crypto.frost import GroupKey
from grail.crypto.schnorr import KeyPair
from grail.errors import Refused
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail.protocol.requests.key_frames import KeyTerms
from grail.protocol.requests.roster import roster_fields
from grail.protocol.roster.state import RosterState
from grail_enclave.state.records import Records


def recorded(enclave) -> Records:
    """What the next process gets."""
    records = Records(dict(enclave._records.items()))
    records.count_start()
    return records


def begun() -> tuple[Towns, Station, RosterState]:
    """Four that agreed on a first roster; the last one's records are kept."""
    towns = Towns.of()
    towns.stations.pop()
    last = towns.add(records=Records())
    last.enclave._records.count_start()
    return towns, last, towns.start()


def held(station: Station, terms: KeyTerms) -> list[GroupKey]:
    """The group keys of which it has a share."""
    return [share.group for share in station.enclave._keys.shares(terms)]


def test_it_has_its_seat_its_share_and_the_rosters_text_and_is_heard_again():
    towns, last, state = begun()
    terms = KeyTerms(state.roster.keys, state.quorum)
    before = held(last, terms)
    assert before

    again = towns.add(last.key, records=recorded(last.enclave), restored=True)
    towns.stations = [*towns.stations[:3], again]
    assert held(again, terms) == before
    assert towns.shown(3).state == state  # told by nobody
    for station in towns.stations:
        station.links.clear()
    towns.link_all()
    towns.ticks(4)
    assert (towns.tick(0).alive, towns.tick(3).alive) == (4, 4)


def test_it_signs_the_first_roster_that_it_signed_and_no_other():
    towns, last, state = begun()
    signed = last.ask(Frame(frames.FIRST_ROSTER_SIGN, roster_fields(state.roster)))
    again = towns.add(last.key, records=recorded(last.enclave), restored=True)
    towns.stations = [*towns.stations[:3], again]
    for station in towns.stations:
        station.links.clear()
    towns.link_all()
    same = again.ask(Frame(frames.FIRST_ROSTER_SIGN, roster_fields(state.roster)))
    assert same == signed


def test_P22_a_key_that_was_sealed_gets_no_new_seat():
    """Whoever got at a store has a key by it, and no more than its seat."""
    towns = Towns.of()
    towns.start()
    stranger = KeyPair.generate()
    for given, message in (({}, "no seat"), ({"restored": True}, "restored from a store")):
        towns.add(stranger, **given)
        place = len(towns.stations) - 1
        towns.stations[0].ask(
            Frame(frames.ROSTER_EXPECT, [] if not given else [bytes(stranger.public)])
        )
        with pytest.raises(Refused, match=message) as caught:
            towns.dial(place, 0)
        assert caught.value.rule == "NotMember"


def test_R14_it_has_the_text_of_a_roster_that_reaches_the_chain_after_its_restart():
    """If all enclaves restarted, nobody could send it. A later text is not displaced by it."""
    towns, last, first = begun()
    second = towns.following(first, first.seats)
    third = towns.following(second, first.seats)
    towns.say(second)

    def restart(*states: RosterState) -> None:
        before = towns.stations[-1].enclave
        towns.stations = [towns.add(last.key, records=recorded(before), restored=True)]
        for count in range(len(states)):
            towns.settled(*states[: count + 1])

    restart(first, second)
    assert towns.states() == {second}
    towns.settled(first, second, third)
    towns.say(third)
    restart(first, second, third)
    assert towns.states() == {third}
