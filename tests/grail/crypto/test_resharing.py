"""Passing a group's key on (grail.crypto.frost): other members and quorums, and the key is the same."""

from __future__ import annotations

import copy
import pickle
from types import SimpleNamespace

import pytest
from reference_models import plain_frost as plain
from scenarios.ceremonies import generated, passed_on, signature, three

from grail.bitcoin import taproot
from grail.crypto import schnorr
from grail.crypto.frost import Resharing, Share
from grail.errors import InvalidInput, PartInvalid

DIGEST, SESSION = bytes(range(32)), b"a ceremony"


def test_the_key_stays_through_every_change_of_members_and_quorum():
    """One founds it, others join, some leave, the quorum grows and falls, and one is left."""
    shares = {1: Share.alone()}
    key = shares[1].group.key
    output_key = taproot.output(key).output_key
    for members, quorum in (((1, 2, 3), 2), ((2, 3, 70, 65_535), 3), ((2, 3, 70), 2), ((9,), 1)):
        dealers = list(shares)[: shares[min(shares)].group.quorum]
        shares = passed_on(shares, dealers, members, quorum)
        (group,) = {share.group for share in shares.values()}
        assert (group.key, group.quorum, tuple(group.shares)) == (key, quorum, members)
        schnorr.verify(output_key, DIGEST, signature(shares, members[-quorum:], DIGEST))


def test_more_dealers_than_a_quorum_are_as_good():
    shares = passed_on(three(), (1, 2, 3), (1, 2, 3), 2)
    assert shares[1].group.key == three()[1].group.key
    assert len(signature(shares, (1, 3), DIGEST)) == 64


def test_F16_shares_of_two_generations_do_not_go_together():
    """The old ones go on working by themselves: they are as dangerous as before until deleted."""
    old, new = three(), passed_on(three(), (1, 3), (1, 2, 3), 2)
    assert old[1].group != new[1].group
    with pytest.raises(PartInvalid):
        signature({1: old[1], 2: new[2]}, (1, 2), DIGEST)
    assert len(signature(old, (1, 2), DIGEST)) == 64


def test_an_independent_frost_passes_the_same_key_on():
    """A plain member deals beside one of ours, and another takes its share beside ours."""
    group = three()[1].group
    heir, ours = plain.Member.drawn(5, 1), Resharing(4, group, (4, 5), 2)
    firsts = {4: ours.first, 5: heir.key}
    dealt = {seat: three()[seat].deal(firsts, 2, SESSION) for seat in (1, 3)}
    share = ours.finish(dealt, SESSION)
    theirs = plain.reshared(heir, (4, 5), 2, dealt, SESSION)
    assert theirs.group == share.group

    # and back: the plain member's share is dealt, and ours takes it
    dealer = plain.Member(5, [theirs.secret, 7, 9])
    again = Resharing(8, share.group, (7, 8, 9), 3)
    keys = {7: again.first, 8: again.first, 9: heir.key}
    both = {4: share.deal(keys, 3, SESSION), 5: plain.dealt(dealer, keys, SESSION)}
    assert again.finish(both, SESSION).group.key == group.key


def test_F8_F13_F17_a_dealer_that_deals_anything_but_its_share_is_named():
    """Another secret, another quorum, members more or fewer, a part that is not ours."""
    old = generated(3, 2)
    group = old[1].group
    resharing = Resharing(1, group, (1, 2, 4), 2)
    firsts = dict.fromkeys((1, 2, 4), resharing.first)
    good = {seat: old[seat].deal(firsts, 2, SESSION) for seat in (1, 2)}
    stranger = plain.Member.drawn(2, 2)
    own = 66 + 80 * 0
    lies = {
        "another's share": good[1],
        "another secret": plain.dealt(stranger, firsts, SESSION),
        "a lower quorum": old[2].deal(firsts, 1, SESSION),
        "a higher quorum": old[2].deal(firsts, 3, SESSION),
        "a member too many": old[2].deal(firsts | {5: resharing.first}, 2, SESSION),
        "a member too few": old[2].deal({1: resharing.first, 2: resharing.first}, 2, SESSION),
        "another ceremony": old[2].deal(firsts, 2, b"another ceremony"),
        "another's packet": good[2][:own] + good[2][own + 80 : own + 160] + good[2][own + 80 :],
        "no point": good[2][:33] + b"\x02" + b"\xff" * 32 + good[2][66:],
        "another coefficient": good[2][:33] + plain.write(plain.G) + good[2][66:],
        "nothing": b"",
    }
    for lie in lies.values():
        for act in (
            lambda lie=lie: resharing.check(2, lie, SESSION),
            lambda lie=lie: resharing.finish(good | {2: lie}, SESSION),
        ):
            with pytest.raises(PartInvalid) as caught:
                act()
            assert caught.value.seats == (2,)
    resharing.check(2, good[2], SESSION)
    assert resharing.finish(good, SESSION).group.key == group.key
    assert len(signature(old, (1, 3), DIGEST)) == 64


def test_F17_what_adds_up_to_another_key_is_refused():
    """Where the verifying shares were not those of the key, which a `GroupKey` does not let in."""
    other = generated(3, 2)[1].group
    quorum, _, shares = three()[1].group.fields()
    mixed = SimpleNamespace(fields=lambda: (quorum, bytes(other.key), shares))
    resharing = Resharing(1, mixed, (1, 2), 2)
    firsts = dict.fromkeys((1, 2), resharing.first)
    dealt = {seat: three()[seat].deal(firsts, 2, SESSION) for seat in (1, 2)}
    with pytest.raises(InvalidInput, match="another key"):
        resharing.finish(dealt, SESSION)


@pytest.mark.parametrize(
    ("seat", "members", "quorum"),
    [
        (0, (0, 1), 1),
        (3, (1, 2), 2),
        (1, (1, 1, 2), 2),
        (1, (1, 65_536), 2),
        (1, (1, 2), 0),
        (1, (1, 2), 3),
    ],
)
def test_F12_F17_impossible_members_are_refused(seat, members, quorum):
    group = three()[1].group
    with pytest.raises(InvalidInput):
        Resharing(seat, group, members, quorum)


def test_too_few_or_unknown_dealers_are_refused():
    resharing = Resharing(1, three()[1].group, (1, 2), 2)
    firsts = dict.fromkeys((1, 2), resharing.first)
    dealt = three()[1].deal(firsts, 2, SESSION)
    with pytest.raises(InvalidInput, match="1 dealers, expected at least 2"):
        resharing.finish({1: dealt}, SESSION)
    with pytest.raises(InvalidInput, match="seat 4 has no share"):
        resharing.finish({1: dealt, 4: dealt}, SESSION)
    with pytest.raises(InvalidInput, match="quorum 3"):
        three()[1].deal(firsts, 3, SESSION)


def test_nothing_is_sealed_to_a_key_that_anybody_opens():
    """X25519 with a point of small order gives the same secret for everybody."""
    good = Resharing(1, three()[1].group, (1, 2), 2).first
    for weak in (bytes(32), b"\x01" + bytes(31), b""):
        with pytest.raises(PartInvalid) as caught:
            three()[1].deal({1: good, 2: weak}, 2, SESSION)
        assert caught.value.seats == (2,)


def test_F21_a_resharing_is_not_copied():
    resharing = Resharing(1, three()[1].group, (1, 2), 2)
    for spread in (pickle.dumps, copy.copy):
        with pytest.raises(TypeError, match="never pickled"):
            spread(resharing)
