"""News reach everybody, whatever the wire does, and nothing that comes over it is believed or too much."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest
from scenarios.roster_world import (
    GROUND,
    OTHER_IMAGE,
    Member,
    Network,
    exchanged,
    first_state,
    following,
    keys,
    spare,
)

from grail.codec import encode
from grail.errors import DecodeError, InvalidInput, SignatureInvalid
from grail.protocol.roster.gossip import LAST, MAX_RAW, Talk
from grail.protocol.roster.heartbeat import MAX_ECHOES, Equivocation, Heartbeat


def test_two_tell_each_other_all_in_one_exchange() -> None:
    net = Network.of(2)
    net.talk(0, 1)
    assert net.equal()
    assert net.messages == 3
    net.talk(0, 1)
    assert net.messages == 5  # nothing was left for the third


@pytest.mark.parametrize("seed", range(5))
def test_R7_R9_all_know_the_same_after_any_partition(seed: int) -> None:
    """Twelve against four; lost, repeated and reordered; then it heals, and the chain went on."""
    net = Network.of(16, seed)
    net.rounds_until_equal(10)
    net.lost = 0.3
    small = set(net.rng.sample(range(16), 4))
    net.joined = lambda one, two: (one in small) == (two in small)
    first = first_state(keys(16))
    second = following(first, images=tuple(sorted([first.images[0], OTHER_IMAGE])))
    for at, member in enumerate(net.members):
        member.follow(first, second)
        if at == min(set(range(16)) - small):
            member.texts.say(second)
        member.beat()
    net.rounds_until_equal(40, set(range(16)) - small)
    assert {net.members[at].texts.state for at in small} == {first}
    net.joined = lambda _one, _two: True
    net.rounds_until_equal(15)
    assert {member.texts.state for member in net.members} == {second}


def test_R5_a_liar_in_a_partition_is_expelled_everywhere_after_it() -> None:
    net = Network.of(16, 2)
    net.rounds_until_equal(10)
    net.joined = lambda one, two: (one < 8) == (two < 8)
    liar = net.members[0]
    said, other = liar.beat(), liar.lie()
    net.members[1].pulse.take(said)
    net.members[9].pulse.take(other)
    for _ in range(10):
        net.round()
    assert {member.pulse.guilty for member in net.members} == {frozenset()}
    net.joined = lambda _one, _two: True
    for _ in range(8):
        net.round()
    others = {member.pulse.guilty for member in net.members[1:]}
    assert others == {frozenset([liar.pair.public])}


def test_R7_one_that_was_away_needs_the_newest_text_alone() -> None:
    """A hundred rosters later: the record tells which text it wants, and one exchange brings it."""
    net = Network.of(4, 3)
    rosters, members = [first_state(keys(4))], list(keys(4))
    for epoch in range(100):
        rosters.append(exchanged(rosters[-1], members[:1], [spare(epoch)]))
        members = [*members[1:], spare(epoch)]
    knowing, away = net.members[:2]
    for member in (knowing, away):
        member.follow(*rosters)
    knowing.texts.say(rosters[-1])
    assert away.texts.state == rosters[0]
    net.talk(1, 0)
    assert away.texts.state == rosters[-1]


def test_R7_R12_a_text_that_the_chain_does_not_name_is_not_taken() -> None:
    """Neither an old roster's, nor one of a member's own making."""
    net = Network.of(4, 4)
    first = first_state(keys(4))
    made = exchanged(first, [keys(4)[0]], [spare(0)])
    own = replace(made, images=(OTHER_IMAGE,))
    member = net.members[0]
    member.follow(first, made)
    for text in (own, first):
        member.gossip.take(Talk(LAST, None, text=text).serialize())
        assert member.texts.state == first
        assert member.texts.lacking == made.digest
    member.gossip.take(Talk(LAST, None, text=made).serialize())
    assert member.texts.state == made


def test_rounds_grow_with_the_logarithm() -> None:
    """All say that they live at once: how many rounds until everybody has heard everybody."""
    found = {}
    for count in (16, 100):
        net = Network.of(count, 4)
        found[count] = net.rounds_until_equal(30)
    assert found[16] <= 10
    assert found[100] <= 14


def test_R10_what_one_member_sends_takes_no_room_of_others() -> None:
    """A liar signs a thousand signs of life; two of them are kept, and those of all others come."""
    net = Network.of(16, 5)
    liar, honest = net.members[0], net.members[1]
    liar.beat()
    for each in range(1_000):
        said = liar.pulse.newest(liar.pair.public)
        assert said is not None
        honest.pulse.take(replace(said, roster=each.to_bytes(32)).signed(liar.pair, GROUND))
    assert len(honest.pulse.proofs) == 1
    message = honest.gossip.begin()
    assert len(message) < 500
    net.rounds_until_equal(12, range(1, 16))
    assert len(net.members[5].gossip.begin()) < 500


def long(member: Member, count: int) -> Heartbeat:
    """A sign of life that is as long as one can be."""
    said = member.beat()
    return replace(said, count=count, echoes=bytes(MAX_ECHOES)).signed(member.pair, GROUND)


def test_R10_long_signs_of_life_of_four_leave_the_others_theirs() -> None:
    """They tell one member a newer one each time: four fill a message, and nobody's would go out."""
    net = Network.of(16, 5)
    net.rounds_until_equal()
    one, other = net.members[2], net.members[9]
    liars = net.members[3:7]  # whose turn comes first when it tells what it knows
    honest = [*net.members[:2], *net.members[7:]]
    for member in honest:
        one.pulse.take(member.beat())
    for member in liars:
        one.pulse.take(long(member, 1_000))
    net.talk(9, 2)
    for member in honest:
        key = member.pair.public
        assert other.pulse.newest(key) == one.pulse.newest(key)


def test_R5_long_lies_are_proven_to_all() -> None:
    """Two signs of life as long as they can be are half a message; three liars sign such."""
    net = Network.of(16, 5)
    one, other = net.members[5], net.members[9]
    for at in range(3):
        said = long(net.members[at], 7)
        for each in (said, replace(said, roster=bytes(32)).signed(net.members[at].pair, GROUND)):
            one.pulse.take(each)
    for _ in range(3):
        net.talk(9, 5)  # whoever dialled begins each time
    assert other.pulse.guilty == one.pulse.guilty
    assert len(one.pulse.guilty) == 3


def test_R10_messages_fit_a_link_however_many_members_there_are() -> None:
    """All of 450 come, in several messages; nobody's signs of life are always the last."""
    net = Network.of(450, 5)
    full, empty = net.members[0], net.members[1]
    for member in net.members:
        said = member.pulse.newest(member.pair.public)
        assert said is not None
        full.pulse.take(said)
    exchanges, biggest = 0, 0
    while full.known != empty.known:
        ends = (empty.gossip, full.gossip)
        message, at = ends[0].begin(), 1
        while message is not None:
            biggest = max(biggest, len(message))
            message, at = ends[at].take(message), 1 - at
        exchanges += 1
        assert exchanges < 200
    assert biggest <= MAX_RAW


def test_R10_any_bytes_end_in_a_typed_error() -> None:
    net = Network.of(4, 6)
    member = net.members[0]
    good = net.members[1].gossip.begin()
    rng = random.Random(6)
    for raw in (
        b"",
        b"\x80",
        encode([0]),
        encode([0, None, [], []]),
        encode([0, [bytes(32), b"", b"x", b""], [], [], None]),
        encode([0, [bytes(31), b"", b"", b""], [], [], None]),
        encode([0, None, [[1]], [], None]),
        encode([0, None, [], [[1, 2]], None]),
        encode([0, None, [], [], b"text"]),
        *(bytes(rng.choices(good, k=len(good))) for _ in range(50)),
    ):
        before = member.known
        with pytest.raises((DecodeError, InvalidInput)):
            member.gossip.take(raw)
        assert member.known == before
    assert Talk.parse(good)


def test_R6_forged_news_stop_the_exchange_and_change_nothing() -> None:
    """Signs of life that their member did not sign, and proofs that prove nothing."""
    net = Network.of(4, 7)
    net.rounds_until_equal()
    member, other = net.members[:2]
    other.beat()
    said = other.pulse.newest(other.pair.public)
    assert said is not None
    again = said.signed(other.pair, GROUND)
    next_one = replace(said, count=said.count + 1).signed(other.pair, GROUND)
    elsewhere = replace(said, start=bytes(16), roster=bytes(32)).signed(other.pair, GROUND)
    forged = replace(said, roster=bytes(32))
    before = member.known
    for talk in (
        Talk(LAST, None, (forged,)),
        *(
            Talk(LAST, None, (), (Equivocation(said, two),))
            for two in (again, next_one, elsewhere, forged)
        ),
    ):
        with pytest.raises(SignatureInvalid):
            member.gossip.take(talk.serialize())
        assert member.known == before
