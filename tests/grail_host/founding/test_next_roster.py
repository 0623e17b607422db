"""Members and newcomers who agree to a next roster, each through its own enclave."""

from __future__ import annotations

from dataclasses import replace

import anyio
import pytest
from scenarios.enclave_world import World
from scenarios.founders import Founders
from scenarios.peers_world import NEXT, Towns, attesting

from grail.errors import InvalidInput, Refused, Unavailable
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame
from grail.protocol.roster.state import Seat
from grail.types import XOnlyKey
from grail_enclave.state.records import Records
from grail_host.founding import next_roster
from grail_host.founding.progress import StatementInvalid, reset_if_key_changed

EVE = 4


class Change(Founders):
    """Four members with the deploy on record, and a newcomer who is to replace the last one."""

    def __init__(self) -> None:
        self.world = world = World.begun(4, 3)
        world.configuration = replace(world.configuration, attesting=attesting())
        towns = Towns(world.configuration, [])
        for key in world.keys:
            towns.add(key, records=Records())
        self.last = towns.start()
        super().__init__(towns)
        self.add()
        self.read_chain(*range(5))
        self.propose()

    def propose(self) -> None:
        new, leaving = [self.said[EVE].seat], [self.said[3].seat.key]
        self.proposed = next_roster.propose_roster(
            self.last, self.towns.configuration, add=new, remove=leaving
        )

    def read_chain(self, *places: int) -> None:
        for place in places:
            station = self.towns.stations[place]
            self.world.feed(station.enclave)
            station.ask(Frame(frames.RECORD, self.world.deploy_record().fields()))

    def agree(self, *places: int) -> None:
        for _ in range(3):
            for place in places:
                given = self.last, self.proposed, self.said[place], self.others(place)
                self.said[place] = anyio.run(next_roster.agree_to_roster, self.lines[place], *given)
            self.link()

    def missing(self):
        return next_roster.find_proposal_blocker(self.last, self.proposed, self.said)

    def check_votable(self, *places: int) -> None:
        for place in places:
            enclave = self.towns.stations[place].enclave
            assert enclave._members.agreed == (self.proposed.roster,)
            enclave._check_first_vote(self.proposed.roster)


def test_the_newcomer_agrees_first_and_then_a_quorum():
    change = Change()
    change.agree(0)
    assert (change.said[0].agreed, change.missing().owners) == (b"", ("eve",))
    change.agree(EVE, 0, 1)
    late = {seat.owner for seat in change.last.seats if seat.key in change.keys(2, 3)}
    assert set(change.missing().owners) == late
    change.agree(2)
    assert change.missing() is None
    change.check_votable(0, 1, 2)


def test_R19_a_newcomer_does_not_take_a_seat_with_another_name():
    change = Change()
    false = replace(change.said[EVE].seat, owner="fay")
    change.proposed = next_roster.propose_roster(
        change.last, change.towns.configuration, add=[false], remove=change.keys(3)
    )
    with pytest.raises(InvalidInput):
        change.agree(EVE)
    assert frames.NEXT_ROSTER_SIGN not in change.lines[EVE].asked


def test_the_newcomer_and_a_member_restart_after_they_have_agreed():
    change = Change()
    change.agree(EVE, 0, 1, 2)
    change.restart(EVE, 0)
    with pytest.raises(Unavailable):
        change.agree(0)
    change.read_chain(EVE, 0)
    change.agree(EVE, 0, 1, 2)
    change.towns.ticks(4)
    assert change.said[EVE].restarted
    assert change.missing() is None
    change.check_votable(0, 1, 2)


def test_P22_a_newcomer_that_restarts_before_a_quorum_has_met_it_must_start_afresh():
    change = Change()
    change.agree(EVE, 0)
    change.restart(EVE)
    change.read_chain(EVE)
    change.agree(EVE, 0, 1, 2)
    assert (change.missing().owners, change.missing().is_stuck) == (("eve",), True)
    with pytest.raises(Refused, match="restored from a store"):
        change.towns.dial(EVE, 1)

    change.restart(EVE, empty=True)
    change.read_chain(EVE)
    with pytest.raises(InvalidInput):
        change.agree(EVE)
    change.said[EVE] = reset_if_key_changed(change.said[EVE], change.towns.stations[EVE].key.public)
    assert (change.missing().owners, change.missing().is_stuck) == (("eve",), True)
    change.propose()
    change.agree(EVE, 1, 2, 3)
    assert change.missing() is None


def test_P22_a_key_that_was_met_under_an_earlier_roster_gets_no_link_after_a_restart():
    change = Change()
    change.agree(EVE, 0)
    change.restart(EVE)
    change.towns.settled(change.last, change.towns.following(change.last, change.last.seats))
    with pytest.raises(Refused, match="restored from a store"):
        change.towns.dial(EVE, 0)


@pytest.fixture(scope="module")
def change():
    return Change()


def test_a_newcomers_wrong_signature_names_its_owner(change):
    change.said[EVE] = replace(
        change.said[EVE], agreed=change.proposed.digest, next_signature=bytes(64)
    )
    with pytest.raises(StatementInvalid) as caught:
        change.agree(0)
    assert caught.value.owners == ("eve",)


def test_only_a_member_asks_to_leave(change):
    anyio.run(next_roster.request_removal, change.lines[0])
    assert change.towns.stations[0].enclave._peers._liveness.leaving
    with pytest.raises(InvalidInput):
        anyio.run(next_roster.request_removal, change.lines[EVE])


def seats(count: int, owner: str = "") -> list[Seat]:
    keys = World.begun().keys[-count:]
    return [Seat(XOnlyKey(k.public), owner or f"o{n}", f"a{n}", "z") for n, k in enumerate(keys)]


@pytest.mark.parametrize(
    ("given", "caps", "cause"),
    [
        (lambda _: {}, {}, "nothing would change"),
        (lambda _: {"remove": ["nobody"]}, {}, "'nobody' is not in the roster"),
        (lambda last: {"add": last.seats[:1], "quorum": 4}, {}, "has a seat already"),
        (lambda _: {"add": seats(1)}, {}, "quorum 3 of 5"),
        (lambda last: {"remove": last.keys[:2], "quorum": 2}, {}, "quorum 2 of 2"),
        (lambda _: {"add": seats(2), "quorum": 5}, {"churn": 1}, "2 operators cannot come"),
        (lambda _: {"add": seats(2, "big"), "quorum": 5}, {"per_owner": 1}, "seats: big"),
        (lambda _: {"images": [NEXT]}, {}, "none of the present images"),
    ],
)
def test_R2_R3_R15_a_proposal_that_enclaves_would_refuse_is_not_made(change, given, caps, cause):
    policy = replace(change.towns.configuration, attesting=attesting(**caps))
    with pytest.raises(InvalidInput, match=cause):
        next_roster.propose_roster(change.last, policy, **given(change.last))
