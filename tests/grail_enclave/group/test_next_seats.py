"""Who may come next is asked before there is a vote for the spell that the chain keeps (R2, R15)."""

from __future__ import annotations

from dataclasses import replace

import pytest
from scenarios.enclave_world import World
from scenarios.peers_world import Towns, deployed, sixteen

from grail.errors import Refused
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail.protocol.requests.roster import NextRoster
from grail.protocol.roster.state import RosterState


@pytest.fixture(scope="module")
def towns() -> Towns:
    return sixteen()[1]


def agreed(towns: Towns, state: RosterState) -> None:
    """An operator tells his enclave a roster's text, and that he wants it to follow."""
    first = towns.stations[0]
    towns.say(state, [0])
    body = NextRoster.gathered(state.roster, {}).fields()
    first.ask(Frame(frames.NEXT_ROSTER_AGREE, body))


def next_state(towns: Towns, members: int, **changes: object) -> RosterState:
    """A roster of the first so many members."""
    state = towns.shown(0).state
    assert state is not None
    return towns.following(state, state.seats[:members], **changes)


def refused(towns: Towns, state: RosterState) -> Refused:
    """It is refused, and the enclave wants nothing else than before."""
    enclave = towns.stations[0].enclave
    before = enclave.state_hash()
    with pytest.raises(Refused) as caught:
        agreed(towns, state)
    assert enclave.state_hash() == before
    return caught.value


def test_R2_a_fifth_seat_of_one_owner_gets_no_vote_for_its_spell(towns: Towns) -> None:
    state = next_state(towns, 13)
    for what in ("owner", "account"):
        seats = (
            *(replace(seat, **{what: "one firm"}) for seat in state.seats[:5]),
            *state.seats[5:],
        )
        why = refused(towns, replace(state, seats=seats))
        assert (why.rule, why.got, why.expected) == ("RosterInvalid", "5", "at most 4")


def test_R15_more_seats_than_may_change_get_no_vote_for_their_spell() -> None:
    """No state could follow such a roster, so nothing would be signed once the chain had it."""
    _, towns = deployed(World.begun(7, 5), churn=1)
    why = refused(towns, next_state(towns, 5))
    assert (why.rule, why.got, why.expected) == ("RosterInvalid", "2", "at most 1")
    agreed(towns, next_state(towns, 6))


def test_the_text_is_that_of_the_roster(towns: Towns) -> None:
    """Whose seats and builds the operator has not seen he does not agree to."""
    state, other = next_state(towns, 13), next_state(towns, 14)
    unseen = replace(state, seats=tuple(replace(seat, zone="x") for seat in state.seats))
    towns.say(state, [0])
    for roster in (unseen.roster, replace(other.roster, text=state.digest)):
        with pytest.raises(Refused) as caught:
            towns.stations[0].ask(
                Frame(frames.NEXT_ROSTER_AGREE, NextRoster.gathered(roster, {}).fields())
            )
        assert (caught.value.rule, caught.value.got) == ("RosterInvalid", roster.text.hex())
