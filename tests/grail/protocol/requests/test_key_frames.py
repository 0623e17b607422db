"""The frames by which enclaves make a key together and sign with it: their bytes, and what is none."""

from __future__ import annotations

from typing import Any

import pytest
from fakes.simulator import CONFIGURATION, NETWORK, TIP, keys, proposal, scope, voted
from fakes.simulator import acceptors as made_acceptors
from scenarios import ceremonies

from grail.codec import decode, encode
from grail.errors import DecodeError, InvalidInput, TooLarge
from grail.protocol.requests.frames import Frame, read_sign
from grail.protocol.requests.key_frames import (
    Firsts,
    KeyTerms,
    Offer,
    SignedFirst,
    commit_frame,
    dealing_digest,
    package_of,
    read_offers,
    read_packets,
    read_shares,
    share_frame,
)
from grail.protocol.rounds.messages import Commit
from grail.wire import asked, read
from grail_enclave.enclave import Enclave

TERMS = KeyTerms(scope(4, 3).keys, 3)
T = proposal("T")
NONCES = {0: (b"one", b"two"), 1: (b"three", b"four"), 3: (b"five", b"six")}
GROUP = ceremonies.three()[1].group


def committed() -> tuple[Any, list[Commit]]:
    """Votes for T, and the commits of three that locked their decision."""
    all_ = made_acceptors(4, 3)
    votes = tuple(voted(all_, T))
    decision = all_[0].lock(votes, T)
    dealing = dealing_digest(GROUP)
    return votes, [all_[at].commit(decision, dealing, said, TIP) for at, said in NONCES.items()]


VOTES, COMMITS = committed()


def body(frame: Frame) -> Any:
    return Frame.parse(frame.serialize()).body


def test_terms_come_back_and_name_seats() -> None:
    assert KeyTerms.from_fields(decode(encode(TERMS.fields()))) == TERMS
    assert [TERMS.seat(pair.public) for pair in keys(4)] == [1, 2, 3, 4]


@pytest.mark.parametrize(
    ("members", "quorum"),
    [((), 1), (TERMS.keys[::-1], 3), (TERMS.keys[:1] * 2, 1), (TERMS.keys, 0), (TERMS.keys, 5)],
)
def test_F12_terms_that_give_no_seats(members: tuple[Any, ...], quorum: int) -> None:
    with pytest.raises(InvalidInput):
        KeyTerms(members, quorum)


def test_F9_a_first_message_is_signed_for_its_terms() -> None:
    """For this network, configuration, roster and message alone."""
    digest = TERMS.first_digest(NETWORK, CONFIGURATION, b"first")
    others = {
        TERMS.first_digest(bytes(32), CONFIGURATION, b"first"),
        TERMS.first_digest(NETWORK, bytes(32), b"first"),
        TERMS.first_digest(NETWORK, CONFIGURATION, b"second"),
        KeyTerms(TERMS.keys, 4).first_digest(NETWORK, CONFIGURATION, b"first"),
        KeyTerms(TERMS.keys[1:], 3).first_digest(NETWORK, CONFIGURATION, b"first"),
    }
    assert len(others | {digest}) == 6


def test_what_a_key_is_made_with_comes_back() -> None:
    firsts = (SignedFirst(b"first", bytes(64)), SignedFirst(b"", bytes(64)))
    assert read(Firsts, decode(encode([each.fields() for each in firsts])), "firsts") == firsts
    assert read_packets([b"", b"packet"]) == (b"", b"packet")


def test_an_offer_comes_back() -> None:
    offer = Offer(GROUP, COMMITS[0])
    assert Offer.from_fields(decode(encode(offer.fields()))) == offer


def test_S33_offers_of_more_or_larger_groups_than_a_roster_has_cost_no_arithmetic() -> None:
    """One host answered a wallet with a group key of 5,000 members: it took a minute."""
    group = ceremonies.three()[1].group.serialize()
    said = COMMITS[0].serialize()
    assert len(read_offers([[group, said]] * 10, members=3)) == 10
    larger = group[:34] + bytes([5]) + group[35:] + bytes(70)
    for offers in ([[group, said]] * 11, [[larger, said]]):
        with pytest.raises(TooLarge):
            read_offers(offers, members=3)


def test_what_is_signed_together_comes_back() -> None:
    assert read_sign(body(commit_frame(VOTES, b"r"))) == (VOTES, b"r")
    shared = asked(Enclave._handle_share, body(share_frame(COMMITS, b"r")), "share")
    assert shared == (tuple(COMMITS), b"r")
    assert package_of(COMMITS) == {at + 1: said for at, said in NONCES.items()}
    assert read_shares([bytes(32), bytes(32)]) == (bytes(32), bytes(32))


@pytest.mark.parametrize("value", [None, [[b"first", bytes(65)]], [[b"first"]]])
def test_wrong_first_messages_are_a_decode_error(value: Any) -> None:
    with pytest.raises(DecodeError):
        read(Firsts, value, "firsts")


@pytest.mark.parametrize(
    ("read", "value"),
    [
        (read_packets, b"packet"),
        (read_packets, ["packet"]),
        (read_packets, [b""] * 1_025),
        (read_shares, [bytes(31)]),
        (read_shares, bytes(32)),
        (read_shares, [bytes(32)] * 2_000),
    ],
)
def test_a_wrong_body_is_a_decode_error(read: Any, value: Any) -> None:
    with pytest.raises(DecodeError):
        read(value)


@pytest.mark.parametrize(
    "value", [None, [b"", b""], [GROUP.serialize(), b""], [b"key", COMMITS[0].serialize()]]
)
def test_what_is_no_offer(value: Any) -> None:
    with pytest.raises(InvalidInput):
        Offer.from_fields(value)
