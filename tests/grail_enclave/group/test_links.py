"""What befalls one link of an enclave is nothing to its others."""

from __future__ import annotations

import pytest
from scenarios.peers_world import IMAGE, NEXT, NEXT_PCRS, Towns, module

from grail.errors import Refused
from grail.protocol.links.link import LINK_SECONDS
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail.protocol.roster.state import Seat


def test_R10_strangers_take_no_place_of_who_is_expected(monkeypatch: pytest.MonkeyPatch) -> None:
    """Whoever runs the right image draws keys without end, before there is a roster to be in."""
    monkeypatch.setattr("grail_enclave.group.attested_peers.MAX_MEMBERS", 3)
    towns = Towns.of(operators=7, quorum=5)
    for stranger in (1, 2, 3):
        towns.dial(stranger, 0)
    with pytest.raises(Refused, match="TooManyPeers"):
        towns.dial(4, 0)
    keys = [bytes(towns.stations[at].key.public) for at in (0, 4, 5)]
    towns.stations[0].ask(Frame(frames.ROSTER_EXPECT, keys))
    for member in (4, 5):
        towns.dial(member, 0)
    with pytest.raises(Refused, match="TooManyPeers"):
        towns.dial(6, 0)
    assert towns.tick(0).links == 5


def test_A16_R18_who_was_dropped_is_nobody_to_a_newcomer() -> None:
    """It never saw them in a roster that rules, and no word of its operator brings them back."""
    both = tuple(sorted([IMAGE, NEXT]))
    towns = Towns.of(8, 6, images=both)
    del towns.stations[6:]
    for _ in range(2):
        towns.add(own=module(towns.configuration, NEXT_PCRS, clock=towns.date))
    first, newcomer = towns.start(), towns.add()
    dropped = {station.key.public for station in towns.stations[6:8]}
    seats = [seat for seat in first.seats if seat.key not in dropped]
    seats.append(Seat(newcomer.key.public, "new", "new", "z"))
    after = towns.following(first, seats, images=(IMAGE,))
    towns.settled(first, after)
    towns.say(after, [*range(6), 8])
    for peer in range(6):
        towns.dial(8, peer)
    towns.ticks(4, cut=[6, 7])
    newcomer.ask(Frame(frames.ROSTER_EXPECT, [bytes(key) for key in dropped]))
    with pytest.raises(Refused, match="PcrUnaccepted"):
        towns.dial(8, 7)
    assert (towns.tick(8).alive, towns.tick(8).members) == (7, 7)
    assert not newcomer.enclave._peers.alive & dropped


def test_R8_a_link_that_lapses_during_a_tick_costs_that_link_alone(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The own module takes a moment, in which the oldest of the links comes to its end."""
    towns = Towns.of(6, 5)
    towns.dial(5, 0)
    towns.now += 10
    for one in range(6):
        for two in range(one):
            if (one, two) != (5, 0):
                towns.dial(one, two)
    towns.agree()
    towns.now = LINK_SECONDS
    dates = towns.stations[5].enclave._peers.dates
    renew = dates.renew

    def slow() -> None:
        towns.now += 0.1
        renew()

    monkeypatch.setattr(dates, "renew", slow)
    made = towns.tick(5)
    assert len(made.dialled) == len(made.out) == 4
