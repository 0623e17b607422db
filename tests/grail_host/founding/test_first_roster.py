"""Founders who exchange only statements, and whose hosts and enclaves restart at every step."""

from __future__ import annotations

from dataclasses import replace

import pytest
from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st
from scenarios.founders import Founders, HostDied

from grail.errors import GrailError, InvalidInput
from grail.protocol.founding.statement import MAX_STATEMENT, Statement
from grail.protocol.requests import frames
from grail.protocol.requests.key_frames import KeyTerms
from grail_host.founding import first_roster
from grail_host.founding.progress import StartAfresh, StatementInvalid

STEPS = {
    "first": frames.KEY_BEGIN,
    "parts": frames.KEY_DEAL,
    "group": frames.KEY_FINISH,
    "signature": frames.FIRST_ROSTER_SIGN,
    "founded": frames.FIRST_ROSTER_ACCEPT,
}
nightly = pytest.mark.nightly
PLACES = [pytest.param(0, marks=nightly), pytest.param(1, marks=nightly), 2]


def check_founded(founders: Founders) -> None:
    """All enclaves have accepted one roster, and have shares of one dealing of its key."""
    founders.run()
    assert founders.missing() is None
    roster = first_roster.build_accepted_roster(founders.towns.configuration, founders.said)
    enclaves = [station.enclave for station in founders.towns.stations]
    assert {each._members.accepted for each in enclaves} == {roster}
    (group,) = {each._keys.share(KeyTerms(roster.keys, roster.quorum)).group for each in enclaves}
    assert group.key == roster.internal_key


@pytest.mark.parametrize(("count", "attested"), [(1, True), (1, False), (4, True), (4, False)])
def test_founders_need_only_each_others_statements(count, attested):
    founders = Founders.of(count, min(count, 3), attested=attested)
    assert (
        first_roster.build_accepted_roster_state(founders.towns.configuration, founders.said)
        is None
    )
    check_founded(founders)
    state = first_roster.build_accepted_roster_state(founders.towns.configuration, founders.said)
    assert (state is not None) == attested
    assert {each.attempt for each in founders.said} == {1}


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("field", STEPS)
def test_an_enclave_restarts_after_any_step(place, field):
    founders = Founders.of()
    founders.until(place, field)
    founders.restart(place)
    check_founded(founders)


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("kind", STEPS.values())
@pytest.mark.parametrize("enclave_too", [pytest.param(False, marks=nightly), True])
def test_a_host_dies_before_it_stores_its_enclaves_answer(place, kind, enclave_too):
    founders = Founders.of()
    founders.lines[place].dies_after = kind
    with pytest.raises(HostDied):
        founders.run()
    if enclave_too:
        founders.restart(place)
    check_founded(founders)


def test_all_enclaves_restart_with_their_shares():
    founders = Founders.of()
    for place in range(3):
        founders.until(place, "group")
    founders.restart(0, 1, 2)
    check_founded(founders)


def test_a_founder_that_lost_its_statement_begins_a_new_attempt():
    founders = Founders.of(attested=False)
    founders.until(0, "parts")
    founders.said[0] = Statement(founders.said[0].seat)
    check_founded(founders)


def test_a_restored_key_that_a_new_enclave_never_met_must_start_afresh():
    founders = Founders.of()
    founders.until(1, "group")
    assert not founders.said[2].group
    founders.restart(1, 2)
    founders.step(1)
    with pytest.raises(StartAfresh) as caught:
        founders.run()
    assert caught.value.owners == founders.missing().owners == ("bob",)
    assert founders.missing().is_stuck
    founders.restart(1, empty=True)
    founders.step(1)
    check_founded(founders)


def test_those_who_signed_for_a_lost_key_must_start_afresh():
    founders = Founders.of(attested=False)
    founders.until(0, "signature")
    signed = tuple(each.seat.owner for each in founders.said[:2] if each.signature)
    founders.restart(2, empty=True)
    founders.step(2)
    with pytest.raises(StartAfresh) as caught:
        founders.step(2)
    assert caught.value.owners == signed


def test_a_new_attempt_after_a_signature_is_not_followed():
    founders = Founders.of(attested=False)
    founders.until(0, "signature")
    signed = tuple(each.seat.owner for each in founders.said[:2] if each.signature)
    honest = founders.said[2]
    founders.said[2] = replace(honest, attempt=2, signature=b"")
    with pytest.raises(StartAfresh) as caught:
        founders.step(1)
    assert caught.value.owners == founders.missing().owners == signed
    founders.said[2] = honest
    check_founded(founders)


def test_missing_names_who_has_not_started_and_who_has_no_link():
    founders = Founders.of()
    policy = founders.towns.configuration
    assert first_roster.find_founding_blocker(
        policy, founders.said[:2], ["ann", "bob", "cat"]
    ).owners == ("cat",)
    founders.restart(2)
    for place in (2, 0):
        founders.step(place)
    assert founders.missing().owners == ("ann", "cat")
    founders.link()
    founders.step(0)
    assert founders.missing().owners == ("bob", "cat")


def flipped(value):
    if isinstance(value, tuple):
        return tuple(part and flipped(part) for part in value)
    return value[:-1] + bytes([value[-1] ^ 1])


@pytest.mark.parametrize("field", ["first", "first_signature", "parts", "group", "signature"])
def test_F13_a_wrong_message_names_its_owner(field):
    founders = Founders.of(attested=False)
    honest = founders.others

    def shown(place):
        return [
            replace(each, **{field: flipped(getattr(each, field))})
            if place == 0 and each.seat.owner == "bob" and getattr(each, field)
            else each
            for each in honest(place)
        ]

    founders.others = shown
    for _ in range(2):  # the error stays
        with pytest.raises(StatementInvalid) as caught:
            founders.run()
        assert caught.value.owners == ("bob",)
    founders.others = honest
    check_founded(founders)


def test_F7_a_signed_first_message_that_is_invalid_names_its_owner():
    founders = Founders.of(attested=False)
    founders.step(1)
    policy, bob = founders.towns.configuration, founders.said[1]
    digest = KeyTerms(bob.keys, 3).first_digest(policy.network.id, policy.digest, b"junk")
    signature = founders.towns.stations[1].key.sign(digest)
    founders.said[1] = replace(bob, first=b"junk", first_signature=signature)
    founders.step(2)
    founders.step(0)
    for _ in range(2):
        with pytest.raises(StatementInvalid) as caught:
            founders.step(0)
        assert caught.value.owners == ("bob",)


def test_a_copied_key_and_an_endless_attempt_name_their_owners():
    founders = Founders.of(attested=False)
    ann, bob, _ = founders.said
    for changed, owners in (
        (replace(bob, seat=replace(bob.seat, key=ann.seat.key)), ("ann", "bob")),
        (replace(bob, attempt=2**32 - 1), ("bob",)),
    ):
        founders.said[1] = changed
        with pytest.raises(StatementInvalid) as caught:
            founders.step(0)
        assert caught.value.owners == owners


def test_F13_a_founder_who_skips_to_the_last_attempt_gets_no_other_one_blamed():
    founders = Founders.of(attested=False)
    founders.until(1, "first")
    founders.said[1] = replace(founders.said[1], attempt=first_roster.MAX_ATTEMPT)
    founders.until(0, "parts")
    founders.said[0] = replace(founders.said[0], parts=())  # ann's host died before it stored them
    with pytest.raises(InvalidInput):
        founders.step(0)
    assert founders.said[0].attempt == first_roster.MAX_ATTEMPT


@pytest.fixture(scope="module")
def done():
    founders = Founders.of(attested=False)
    founders.run()
    return founders


@settings(max_examples=sample_size(50), derandomize=True, deadline=None)
@given(data=st.data())
def test_a_changed_statement_gives_the_same_roster_or_none(done, data):
    policy, raw = done.towns.configuration, bytearray(done.said[0].serialize())
    raw[data.draw(st.integers(0, len(raw) - 1))] = data.draw(st.integers(0, 255))
    try:
        said = [Statement.parse(bytes(raw)), *done.said[1:]]
        first_roster.find_founding_blocker(policy, said)
        roster = first_roster.build_accepted_roster(policy, said)
    except GrailError:
        return
    assert roster in (None, first_roster.build_accepted_roster(policy, done.said))


def test_the_statement_of_the_most_founders_fits(done):
    one = done.said[0]
    part, keys = max(one.parts, key=len), one.keys[:1] * 64
    most = replace(one, keys=keys, unlinked=keys, parts=(part,) * 64, first=bytes(4096))
    most = replace(most, group=bytes(4096))
    assert len(most.serialize()) < MAX_STATEMENT
    assert Statement.parse(most.serialize()) == most
