"""A roster's lost text is rebuilt from the previous one, and checked against the chain's digest."""

import pytest
from scenarios.rosters_world import fresh_key

from grail.errors import Unavailable
from grail.protocol.roster.state import RosterState, Seat
from grail_devnet.network.roster_text import rebuild_roster_text

SEATS = sorted(Seat(fresh_key(n).public, f"owner-{n}", "account", "zone") for n in range(5))
A, B, C, D = ((bytes([n]) * 48,) * 3 for n in range(1, 5))
PREVIOUS = RosterState(0, tuple(SEATS[:4]), 3, fresh_key(9).public, (A, B, C))


def make_next(images):
    return RosterState(1, tuple(SEATS[1:]), 4, PREVIOUS.internal_key, images)


@pytest.mark.parametrize("images", [(A, B, C), (A, B, C, D), (A, C), (C,)])
def test_the_text_of_each_kind_of_change_is_rebuilt(images):
    lost = make_next(images)
    assert rebuild_roster_text(lost.roster, PREVIOUS, SEATS[4:], [D]) == lost


@pytest.mark.parametrize(("seats", "builds"), [([], [D]), (SEATS, [])])
def test_no_text_is_made_up_for_an_unknown_seat_or_build(seats, builds):
    with pytest.raises(Unavailable):
        rebuild_roster_text(make_next((A, B, C, D)).roster, PREVIOUS, seats, builds)
