"""Frames and replies: their bytes, their caps, and what is no frame."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest
from fakes.simulator import (
    CONFIGURATION,
    NETWORK,
    NFT,
    TIP,
    acceptors,
    balloted,
    keys,
    opened,
    promised,
    proposal,
    scope,
    shown,
)
from harness import cpu
from hypothesis import given
from hypothesis import strategies as st

from grail.bitcoin.addresses import Roster
from grail.codec import decode, encode
from grail.crypto.schnorr import NUMS, KeyPair
from grail.errors import (
    DecodeError,
    InvalidInput,
    Refused,
    SignatureInvalid,
    TooLarge,
    Unavailable,
)
from grail.protocol.requests import frames
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.requests.frames import (
    KINDS,
    MAX_FRAME,
    MAX_SHORT,
    SHORT,
    EpochSeat,
    Frame,
    Reply,
    Status,
    announced,
    lengthened,
)
from grail.protocol.requests.roster import NextRoster, next_roster_digest, next_roster_fields
from grail.protocol.rounds.messages import Blocker, Evidence, Refusal
from grail.types import OutPoint, Txid
from grail.wire import asked
from grail_enclave.enclave import Enclave
from grail_enclave.group.epochs import Epochs

T = proposal("T", "ab")
KEY = keys(16)[0]
REFUSAL = Refusal(
    NETWORK, CONFIGURATION, KEY.public, bytes(32), "RowPayee", "no", "this", "that"
).signed(KEY)
BLOCKER = Blocker("RivalVoted", 4, 0, T.family, T.outpoints, T.txid, (), T.body)


@pytest.mark.parametrize("kind", KINDS)
def test_a_frame_comes_back(kind):
    frame = Frame(kind, [1, b"two", None])
    assert Frame.parse(frame.serialize()) == frame


@pytest.mark.parametrize(
    "raw",
    [
        encode(["none", None]),
        encode(["vote"]),
        encode(["vote", None, None]),
        encode({"vote": None}),
        encode([b"vote", None]),
        encode(["x" * 41, None]),
        b"",
    ],
)
def test_what_is_no_frame_is_a_decode_error(raw):
    with pytest.raises(DecodeError):
        Frame.parse(raw)


def test_S33_a_frame_of_millions_of_empty_arrays_costs_nothing():
    """4 MB of them kept a host busy for 14 s, with 600 MB, and its enclave as long."""
    count = MAX_FRAME - 20

    def stuffed(name: str) -> bytes:
        return b"\x82" + encode(name) + b"\x9a" + count.to_bytes(4, "big") + b"\x80" * count

    def refused(read: Callable[[bytes], object], raw: bytes) -> None:
        with pytest.raises(TooLarge):
            read(raw)

    spent = {
        name: cpu.seconds(lambda read=read, raw=raw: refused(read, raw))
        for name, read, raw in (
            ("frame", Frame.parse, stuffed("vote")),
            ("reply", Reply.parse, stuffed("ok")),
            ("request", SigningRequest.parse, b"\x9a" + bytes(4) + b"\x80" * 3_800_000),
        )
    }
    assert max(spent.values()) < 0.3, spent


@pytest.mark.parametrize("kind", sorted(SHORT))
def test_S33_a_frame_that_carries_no_request_is_short(kind):
    assert len(kind) < 24  # by these bytes its kind is known before it is read
    with pytest.raises(TooLarge, match="at most 1000000"):
        Frame.parse(Frame(kind, bytes(MAX_SHORT)).raw)


@given(st.binary(max_size=300))
def test_random_bytes_are_a_frame_or_a_decode_error(raw):
    for read in (Frame.parse, Reply.parse):
        try:
            again = read(raw).serialize()
        except DecodeError:
            continue
        assert again == raw


@pytest.mark.parametrize(
    "reply", [Reply([1]), Reply(None), Reply(None, REFUSAL), Reply(None, REFUSAL, BLOCKER)]
)
def test_a_reply_comes_back(reply):
    assert Reply.parse(reply.serialize()) == reply


def test_a_refused_reply_is_unwrapped_as_an_error_that_names_all():
    with pytest.raises(Refused) as caught:
        Reply(None, REFUSAL).unwrap()
    error = caught.value
    assert (error.rule, error.got, error.expected) == ("RowPayee", "this", "that")
    assert error.operator == str(KEY.public)
    assert Reply(7).unwrap() == 7


@pytest.mark.parametrize(
    ("texts", "shown"),
    [
        (("too old", "90", "100"), "too old; got 90; expected 100"),
        (("too old", "", ""), "too old"),
        (("height 90 is old", "90", "9"), "height 90 is old; expected 9"),
        (("a\nb", "\x1b[2J", "\u202ec"), "a?b; got ?[2J; expected ?c"),
    ],
)
def test_an_operators_refusal_says_got_and_expected_as_plain_text(texts, shown):
    refusal = Refusal(NETWORK, CONFIGURATION, KEY.public, bytes(32), "HeightStale", *texts)
    with pytest.raises(Refused) as caught:
        Reply(None, refusal).unwrap()
    assert str(caught.value) == f"HeightStale: {shown}"


@pytest.mark.parametrize("verdict", ["OK", "", "refused "])
def test_another_verdict_is_no_reply(verdict):
    with pytest.raises(DecodeError):
        Reply.parse(encode([verdict, None]))


def test_A14_a_length_is_capped_before_anything_is_read():
    assert announced(lengthened(b"four")[:4]) == 4
    assert announced(MAX_FRAME.to_bytes(4, "little")) == MAX_FRAME
    for prefix in ((MAX_FRAME + 1).to_bytes(4, "little"), b"\xff" * 4, b"\x00\x00\x00"):
        with pytest.raises(TooLarge):
            announced(prefix)
    with pytest.raises(TooLarge):
        lengthened(bytes(MAX_FRAME + 1))


def test_the_bodies_of_signing_frames_come_back():
    """A promise names the decision for T, which all have locked: it is shown beside it."""
    all_ = acceptors(4, 3)
    votes = tuple(all_[at].vote(T, TIP) for at in range(3))
    for each in all_:
        each.lock(votes, T)
    first = opened(all_, 1, T)
    promises, decisions = shown(promised(all_, first, T))
    assert balloted(all_, promised(all_, first, T), T)

    def body(frame: Frame) -> object:
        return Frame.parse(frame.serialize()).body

    nothing, evidence = Evidence(), Evidence(tuple(promises), votes)
    assert frames.read_vote(body(frames.vote_frame(b"r"))) == b"r"
    assert asked(Enclave._handle_open, body(frames.open_frame(9, b"r")), "") == (9, b"r", nothing)
    assert frames.read_promise(body(frames.promise_frame(first, b"r"))) == (first, b"r")
    told = body(frames.promise_frame(first, b"r", evidence))
    assert frames.read_promise(told) == (first, b"r")
    assert asked(Enclave._handle_promise, told, "promise") == (first, b"r", evidence)
    forced = body(frames.ballot_frame(promises, decisions[:1], b"r"))
    assert asked(Enclave._handle_ballot, forced, "ballot") == (tuple(promises), (votes,), b"r")
    assert asked(Epochs.body, body(frames.body_frame(T.family)), "") == (T.family,)


@pytest.mark.parametrize(
    ("answer", "body"),
    [
        (Enclave._handle_vote, "text"),
        (Enclave._handle_vote, None),
        (Enclave._handle_open, [-1, b"", [[], []]]),
        (Enclave._handle_open, [1 << 32, b"", [[], []]]),
        (Enclave._handle_open, [1, b"", []]),
        (Enclave._handle_open, [1, b""]),
        (Enclave._handle_promise, [b"", b"", [[], []]]),
        (Enclave._handle_promise, [b"", b""]),
        (Enclave._handle_ballot, [[b"x"], [], b""]),
        (Enclave._handle_ballot, [[b""] * 65, [], b""]),
        (Enclave._handle_ballot, [[], [[b"x"]], b""]),
        (Enclave._handle_ballot, [[], b""]),
        (Enclave._handle_commit, [[b"x"], b""]),
        (Enclave._handle_commit, [b"", b""]),
        (Enclave._handle_share, [[b"x"], b""]),
        (Enclave._handle_share, [[b""] * 65, b""]),
        (Epochs.body, b"short"),
    ],
)
def test_a_wrong_body_is_a_decode_error(answer, body):
    with pytest.raises(DecodeError):
        asked(answer, body, "body")


def test_a_status_comes_back_with_and_without_a_roster():
    bare = Status(KEY.public, NETWORK, CONFIGURATION, TIP)
    ready = Status(
        KEY.public, NETWORK, CONFIGURATION, TIP, 3, 0, NFT, tuple(scope().keys), scope().quorum
    )
    for status in (bare, ready):
        assert Status.from_fields(decode(encode(status.fields()))) == status
    fields = ready.fields()
    for at, wrong in ((0, b"x"), (4, -1), (4, "3"), (6, b"x"), (7, [b"x"]), (8, None)):
        with pytest.raises(DecodeError):
            Status.from_fields([*fields[:at], wrong, *fields[at + 1 :]])


def test_a_status_tells_every_epoch():
    """Who signs in each, from which height, and the own place in it."""
    keys = tuple(scope().keys)
    seats = (
        EpochSeat(0, NFT, keys, scope().quorum, NUMS, 120, 3, begun=True),
        EpochSeat(1, OutPoint(Txid(bytes([1]) * 32), 0), keys[1:], scope().quorum, NUMS, 300),
    )
    told = Status(KEY.public, NETWORK, CONFIGURATION, TIP, seats=seats, port=NFT)
    assert Status.from_fields(decode(encode(told.fields()))) == told
    assert [each.roster for each in told.scopes] == [NFT, seats[1].roster]
    fields = seats[0].fields()
    for at, wrong in ((0, -1), (1, b"x"), (2, [b"x"]), (3, None), (4, b""), (6, 99), (7, [])):
        with pytest.raises(InvalidInput):
            EpochSeat.from_fields([*fields[:at], wrong, *fields[at + 1 :]])
    with pytest.raises(Unavailable):
        _ = Status(KEY.public, NETWORK, CONFIGURATION, TIP).scopes


def test_R4_newcomers_vouch_for_the_next_roster():
    """Its bytes come back; one signature missing or of another roster's is found."""
    pairs = [KeyPair(bytes([5, i]) * 16) for i in range(1, 5)]
    roster = Roster.of(7, [pair.public for pair in pairs], 3, text=bytes([4]) * 32)
    now = Roster.of(6, [pair.public for pair in pairs[:2]], 2)
    digest = next_roster_digest(NETWORK, CONFIGURATION, NFT, roster)
    signed = {pair.public: pair.sign(digest) for pair in pairs[2:]}
    following = NextRoster.gathered(roster, signed)
    assert NextRoster.from_fields(decode(encode(following.fields()))) == following
    assert following.check(NETWORK, CONFIGURATION, NFT, now) == roster
    for wrong in (
        (bytes(32), CONFIGURATION, NFT),
        (NETWORK, bytes(32), NFT),
        (NETWORK, CONFIGURATION, OutPoint(Txid(bytes([9]) * 32), 0)),
    ):
        with pytest.raises(SignatureInvalid):
            following.check(*wrong, now)
    for other in (replace(roster, text=bytes(32)), replace(roster, quorum=4)):
        with pytest.raises(SignatureInvalid):
            replace(following, roster=other).check(NETWORK, CONFIGURATION, NFT, now)
    with pytest.raises(SignatureInvalid):
        NextRoster.gathered(roster, {pairs[2].public: signed[pairs[2].public]}).check(
            NETWORK, CONFIGURATION, NFT, now
        )
    with pytest.raises(DecodeError):
        NextRoster.from_fields([next_roster_fields(roster), []])
