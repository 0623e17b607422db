"""Frames: the requests from an operator's host to its enclave. They also travel over HTTP.

    frame = u32 little-endian length || canonical CBOR [kind, body]
    reply = ["ok", body] or ["refused", [refusal, blocker or null]]

    kind                 body                                   ok body
    status               null, or [fact that it must know..]    Status
    headers              [80-byte header..], oldest first       [hash, height, work] of the best
    first_roster/sign    [[key..], quorum, internal key, text]  64-byte signature
    first_roster/accept  FirstRoster                            null
    next_roster/sign     [epoch, [key..], quorum, .., text]     64-byte signature
    next_roster/agree    NextRoster                             null
    notice/sign          NoticeContent (roster.py); not relayed 64-byte signature
    record               DeployRecord (evidence.py)             [epoch, roster id (36 bytes)]
    vote                 request                                Vote, round 0
    open                 [round, request, Evidence]             Open
    promise              [Open, request, Evidence]              Promised
    ballot               [[Promise..], [[Vote..]..], request]   Vote, ballot (r, F)
    commit, share        see key_frames.py, which also has key/* and epoch/close
    epoch/closed         Closing                                null
    epoch/told           [operator, roster id]                  null
    body                 family                                 Blocker, or null when unknown
    spent                [raw tx, inclusion, [raw tx..]]        null
    history              HistoryPart (evidence.py)              [number checked, txid or null]
    ancestors            HistoryPart                            number of transactions checked
    link/dial            null                                   [number, [bytes..]]
    link/answer          bytes                                  [number, [bytes..]]
    link/carry           [number, bytes]                        [bytes..]
    tick                 number of gossip exchanges to begin    Tick
    roster/say           the text of a roster                   null
    roster/expect        [key..]                                null
    roster/leave         true to leave, false to stay           null
    roster/view          null                                   RosterShown
    attest               32-byte nonce                          attestation document
    keystore/put         Entry (keystore/entry.py)              null
    keystore/copy        Entry of other operators; not relayed  null
    keystore/get         the key of the entry's owner           Entry, or null
    keystore/list        an owner's key                         [[owner, version]..] after that key
    keystore/ask         null                                   OneTimeKey
    keystore/open        sealed Question                        sealed parts

A roster is the list of operators, and its epoch is the time in which it is in charge.
`next_roster/sign` asks an enclave to sign a proposed roster that includes this enclave.
`next_roster/agree` tells an enclave which next roster its operator wants. Only the enclave's own
host may send these two frames. If enclaves attest to each other, the host first sends the text of
the roster with `roster/say`, and `text` in the table is the digest of this text. Otherwise `text`
is all zeros.

`record` gives the enclave the confirmed transactions of the Grail NFT, the coin that holds the
roster: first the deploy, which creates it, and then each spend, in order. The id of a roster is the
outpoint of the Grail NFT at the time when the roster's epoch began. An enclave has a separate
voting state for each roster.

The frames from `link/dial` to `roster/view` are for enclaves that attest to each other
(link_frames.py). The replies contain messages, which the host carries to the other end of the link.
Other operators may send `link/answer`, `link/carry` and `roster/view`. Only the enclave's own host
may send the other frames of this group. Anybody may send `attest` (attestation/challenge.py).

`epoch/closed` and `epoch/told` are for enclaves of release 0.3, which begin an epoch only with
closing messages (`grail_host.old_enclaves`). Newer enclaves answer them with null.

`history` makes the enclave check transactions in full, back to those that minted the tokens. If a
quorum signed an incorrect transaction, the reply has its txid, and the enclave signs only roster
changes from then on. `ancestors` makes the enclave check ancestors that do not fit into a request.
Unlike `history`, it trusts transactions that a quorum signed.

In the table, `request` is a signing request (evidence.py) as bytes. Signed messages, such as a
Vote, are bytes too. A family is a transaction in all its versions that differ only in the amount of
the change output. docs/internals/glossary.md explains the other terms. The length of a frame is
checked before memory is allocated for it (threat A14).
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Annotated, Any, Final

from grail.codec import MAX_BYTES, MAX_ITEMS, decode, encode
from grail.errors import DecodeError, TooLarge, Unavailable
from grail.protocol.rounds.messages import (
    MAX_MESSAGE,
    MAX_OPERATORS,
    BestHeader,
    Blocker,
    Digest,
    Evidence,
    Family,
    Open,
    Promise,
    Refusal,
    Scope,
    Vote,
    Votes,
)
from grail.types import OutPoint, Txid, XOnlyKey
from grail.wire import U16, U32, Max, Serializable, read, written

STATUS: Final = "status"
HEADERS: Final = "headers"
FIRST_ROSTER_SIGN: Final = "first_roster/sign"
FIRST_ROSTER_ACCEPT: Final = "first_roster/accept"
NEXT_ROSTER_SIGN: Final = "next_roster/sign"
NEXT_ROSTER_AGREE: Final = "next_roster/agree"
NOTICE_SIGN: Final = "notice/sign"
RECORD: Final = "record"
VOTE: Final = "vote"
OPEN: Final = "open"
PROMISE: Final = "promise"
BALLOT: Final = "ballot"
COMMIT: Final = "commit"
SHARE: Final = "share"
KEY_BEGIN: Final = "key/begin"
KEY_DEAL: Final = "key/deal"
KEY_FINISH: Final = "key/finish"
KEY_GROUP: Final = "key/group"
KEY_JOIN: Final = "key/join"
KEY_RESHARE: Final = "key/reshare"
KEY_CHECK: Final = "key/check"
KEY_TAKE: Final = "key/take"
KEY_FORGET: Final = "key/forget"
KEY_CARRIER: Final = "key/carrier"
KEY_CARRIED: Final = "key/carried"
EPOCH_CLOSE: Final = "epoch/close"
EPOCH_CLOSED: Final = "epoch/closed"
EPOCH_TOLD: Final = "epoch/told"
BODY: Final = "body"
HISTORY: Final = "history"
ANCESTORS: Final = "ancestors"
LINK_DIAL: Final = "link/dial"
LINK_ANSWER: Final = "link/answer"
LINK_CARRY: Final = "link/carry"
TICK: Final = "tick"
ROSTER_SAY: Final = "roster/say"
ROSTER_EXPECT: Final = "roster/expect"
ROSTER_LEAVE: Final = "roster/leave"
ROSTER_VIEW: Final = "roster/view"
ATTEST: Final = "attest"
KEYSTORE_PUT: Final = "keystore/put"
KEYSTORE_COPY: Final = "keystore/copy"
KEYSTORE_GET: Final = "keystore/get"
KEYSTORE_LIST: Final = "keystore/list"
KEYSTORE_ASK: Final = "keystore/ask"
KEYSTORE_OPEN: Final = "keystore/open"

KINDS: Final = tuple(v for k, v in [*vars().items()] if k.isupper() and isinstance(v, str))
"""All kinds of frames, as listed above. Any other kind raises `DecodeError`."""

MAX_FRAME = MAX_BYTES + 2 * MAX_OPERATORS * MAX_MESSAGE // 8
"""Maximum number of bytes of a frame. There is room for the largest signing request and a
certificate."""

MAX_SHORT = 1_000_000
"""Maximum number of bytes of a frame without a signing request or a history. The longest of these
frames carry key shares for a whole roster, with attestation documents."""

SHORT: Final = frozenset(KINDS) - {
    *(HEADERS, RECORD, VOTE, OPEN, PROMISE, BALLOT, COMMIT, SHARE),
    *(EPOCH_CLOSED, HISTORY, ANCESTORS),
}
"""The kinds of frames that have the limit `MAX_SHORT`."""

MAX_SHORT_ITEMS = 32_768
"""Maximum number of CBOR items of a short frame, and of every reply except that to `status`."""

MAX_EPOCHS = 1_024
"""Maximum number of epochs in a status. Only the newest epochs are listed."""

Keys = Annotated[tuple[XOnlyKey, ...], Max(MAX_OPERATORS)]
Request = Annotated[bytes, Max(MAX_BYTES)]
"""The bytes of a signing request."""
Path = Annotated[tuple[bytes, ...], Max(512)]
Kind = Annotated[str, Max(40)]

NOTHING_SHOWN: Final = Evidence()


@dataclass(frozen=True)
class Frame:
    """A request to an enclave. It has a kind, and a CBOR value as its body."""

    kind: str
    body: Any = None

    @cached_property
    def raw(self) -> bytes:
        """The canonical bytes without the length. Cached, since a frame goes to many operators."""
        return encode([self.kind, self.body])

    def serialize(self) -> bytes:
        """Return the canonical bytes without the length."""
        return self.raw

    @classmethod
    def parse(cls, raw: bytes) -> Frame:
        """Read a frame without its length. Raises `DecodeError`.

        A frame that is too large for its kind is refused before it is parsed.
        """
        size, items = most_of(_peek_kind(raw))
        value = decode(raw, max_bytes=size, max_items=items)
        kind, body = read(tuple[Kind, Any], value, "frame")
        if kind not in KINDS:
            raise DecodeError(f"frame: got kind {kind!r}, expected one of {', '.join(KINDS)}")
        return cls(kind, body)

    @cached_property
    def subject(self) -> bytes:
        """SHA-256 of the bytes. A refusal names the frame by this digest."""
        return hashlib.sha256(self.raw).digest()


@dataclass(frozen=True, slots=True)
class Reply:
    """The reply to a frame: either a body, or a signed refusal.

    `blocker` shows the transaction or ballot that caused the refusal, if there is one.
    """

    body: Any = None
    refusal: Refusal | None = None
    blocker: Blocker | None = None

    def serialize(self) -> bytes:
        """Return the canonical bytes without the length."""
        if self.refusal is None:
            return encode(["ok", self.body])
        return encode(["refused", written([self.refusal, self.blocker])])

    @classmethod
    def parse(cls, raw: bytes, asked: str = STATUS) -> Reply:
        """Read a reply without its length. Raises `DecodeError`.

        `asked` is the kind of the frame that the reply answers.
        """
        max_items = MAX_ITEMS if asked == STATUS else MAX_SHORT_ITEMS
        value = decode(raw, max_bytes=MAX_FRAME, max_items=max_items)
        verdict, body = read(tuple[Kind, Any], value, "reply")
        if verdict == "ok":
            return cls(body)
        if verdict != "refused":
            raise DecodeError(f"reply: got {verdict!r}, expected ok or refused")
        return cls(None, *read(tuple[Refusal, Blocker | None], body, "refused"))

    def unwrap(self) -> Any:
        """Return the body. Raises `Refused` for a refusal, without checking its signature."""
        if self.refusal is None:
            return self.body
        raise self.refusal.error()

    def blob(self) -> bytes:
        """Return a body that must be bytes. Raises `DecodeError` or `Refused`."""
        body = self.unwrap()
        if not isinstance(body, bytes):
            raise DecodeError("reply: expected bytes")
        return body


def most_of(kind: str) -> tuple[int, int]:
    """Return the maximum numbers of bytes and of CBOR items for a frame of this kind."""
    return (MAX_SHORT, MAX_SHORT_ITEMS) if kind in SHORT else (MAX_FRAME, MAX_ITEMS)


def _peek_kind(raw: bytes) -> str:
    """Return the kind of a frame that has not been decoded yet.

    The first byte begins an array of two items. The second byte contains the length of the kind.
    """
    return raw[2 : 2 + (raw[1] & 31)].decode("latin-1") if len(raw) > 1 else ""


def lengthened(raw: bytes) -> bytes:
    """Return the bytes for the socket, with their length in front. Raises `TooLarge`."""
    if len(raw) > MAX_FRAME:
        raise TooLarge(f"frame: got {len(raw)} bytes, expected at most {MAX_FRAME}")
    return len(raw).to_bytes(4, "little") + raw


def announced(prefix: bytes, most: int = MAX_FRAME) -> int:
    """Return the length that four bytes announce. Raises `TooLarge` before memory is allocated."""
    size = int.from_bytes(prefix, "little")
    if len(prefix) != 4 or size > most:
        raise TooLarge(f"frame: {size} bytes announced, expected at most {most}")
    return size


@dataclass(frozen=True, slots=True)
class EpochSeat(Serializable):
    """An epoch that the enclave knows, with its members and the enclave's own seat.

    - `roster`: the id of the roster.
    - `start`: the first block height at which the roster decides.
    - `index`: the position of the enclave's key in `keys`. It is None if the enclave is not a
      member.
    - `begun`: whether the enclave has begun to vote in this epoch.
    """

    epoch: U32
    roster: OutPoint
    keys: Keys
    quorum: U16
    internal_key: XOnlyKey
    start: U32
    index: U16 | None = None
    begun: bool = False

    def __post_init__(self) -> None:
        if self.index is not None and self.index >= len(self.keys):
            raise DecodeError("seat: index must be null or the position of a member")


@dataclass(frozen=True, slots=True)
class Status(Serializable):
    """An enclave's status, for its host.

    The status is not signed. So use it only for display, and to start a network.

    - `index`, `keys`, `quorum`: the enclave's position in the newest roster, the roster's keys, and
      its quorum. Before the deploy, they describe the first roster, once the enclave has accepted
      it.
    - `epoch`, `roster`: the newest epoch and the id of its roster. They are None before the deploy.
    - `alarm`: a transaction that a quorum signed, and that a full check found incorrect.
    - `seats`: the epochs that the enclave knows.
    - `port`: the present outpoint of the Grail NFT.
    """

    key: XOnlyKey
    network: Digest
    configuration: Digest
    best: BestHeader
    index: U16 | None = None
    epoch: U32 | None = None
    roster: OutPoint | None = None
    keys: Keys = ()
    quorum: U16 = 0
    alarm: Txid | None = None
    seats: Annotated[tuple[EpochSeat, ...], Max(MAX_EPOCHS)] = ()
    port: OutPoint | None = None

    @property
    def scope(self) -> Scope:
        """The scope of the newest epoch: the context in which its messages are valid.

        Raises `Unavailable` before the deploy.
        """
        return self.scopes[-1]

    def scope_of(self, seat: EpochSeat) -> Scope:
        """Return the scope of this epoch. Raises `InvalidInput`."""
        keys, quorum, internal_key = seat.keys, seat.quorum, seat.internal_key
        context = self.network, seat.roster, self.configuration
        return Scope(*context, keys, quorum, internal_key, seat.epoch)

    @property
    def scopes(self) -> tuple[Scope, ...]:
        """The scopes of all known epochs, the oldest first.

        Raises `Unavailable` before the deploy.
        """
        if not self.seats:
            raise Unavailable("the enclave has no roster on record")
        return tuple(map(self.scope_of, self.seats))


def vote_frame(request: bytes) -> Frame:
    """Ask for a vote in round 0."""
    return Frame(VOTE, request)


def open_frame(number: int, request: bytes, shown: Evidence = NOTHING_SHOWN) -> Frame:
    """Ask operator `number mod n` to open round `number`."""
    return Frame(OPEN, written([number, request, shown]))


def promise_frame(opened: Open, request: bytes, shown: Evidence = NOTHING_SHOWN) -> Frame:
    """Ask for a promise in an opened ballot.

    `shown` has promises or votes of other operators, for a receiver that missed earlier rounds.
    """
    return Frame(PROMISE, written([opened, request, shown]))


def ballot_frame(
    promises: Sequence[Promise], decisions: Sequence[Sequence[Vote]], request: bytes
) -> Frame:
    """Ask for a vote in a later round, with the promises of a quorum that allow the vote.

    `decisions` has the votes for each decision that the promises name.
    """
    return Frame(BALLOT, written([promises, decisions, request]))


def body_frame(family: Family) -> Frame:
    """Ask for the signing request of a family, and for its decision if there is one."""
    return Frame(BODY, bytes(family))


def read_vote(body: Any) -> bytes:
    """Return the request in a vote frame. Raises `DecodeError`."""
    return read(Request, body, "vote frame")


def read_promise(body: Any) -> tuple[Open, bytes]:
    """Return the `Open` and the request in a promise frame, unverified. Raises `DecodeError`."""
    opened, request, _ = read(tuple[Open, Request, Any], body, "promise frame")
    return opened, request


def read_sign(body: Any) -> tuple[tuple[Vote, ...], bytes]:
    """Return the votes and the request in a commit frame, unverified. Raises `DecodeError`."""
    return read(tuple[Votes, Request], body, "commit frame")
