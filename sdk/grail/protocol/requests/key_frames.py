"""The frames (requests to an enclave) that create the group key, pass it on, and sign with it.

    kind          body                                            ok body
    key/begin     [[key..], quorum]                               SignedFirst
    key/deal      [SignedFirst..], in the keys' order             [packet..], in the keys' order
    key/finish    [packet..], in the keys' order                  GroupKey
    key/group     [[key..], quorum]                               [[GroupKey, signature]..]
    key/join      [[[key..], quorum], old GroupKey]               SignedFirst
    key/reshare   [[[key..], quorum], old GroupKey, [SignedFirst..]]
                                                                  [dealer, dealt, signature]
    key/check     [[[dealer's key..], quorum], [SignedFirst..],
                   [[dealer, dealt, signature]..]]                [dealer..]
    key/take      as key/check, with only a quorum of dealers     [GroupKey, signature]
    key/forget    [GroupKey, [signature..]], in the keys' order   null
    key/carrier   [key.. of the receivers]                        [signature..]
    key/carried   [carrier's key, signature, kind, body]          the answer to that kind of frame
    epoch/close   [id of the roster whose epoch ends, body of key/forget]   Closing
    commit        [[Vote..], request]                             [[GroupKey, Commit]..]
    share         [[Commit..], request]                           [share..]

The group key is the operators' common key: each member of the roster (the list of operators) holds
a share of it. The first three frames create the key. Only an enclave's own host sends them. The
frames after them, up to epoch/close, pass the key on to the next roster, and the host of any member
may send them.

One member, the carrier, has its host send key/join, key/reshare, key/check and key/take to the
other members' enclaves, too. The host wraps each of these frames in a key/carried frame. That frame
has a signature of the carrier's enclave, which permits the host to send frames to this receiver.
The host gets the signature with key/carrier.

- SignedFirst is [first, signature, document], where `first` is a member's first message of the key
  generation. `first` is empty if a new member did not answer. It also counts as empty if it has no
  valid signature of its member.
- Each member sends every member a secret number (a part), and computes its own share from the parts
  that it got. A packet has one part, encrypted for its receiver, and the sender's signature. A
  sender's packet for itself is empty.
- A dealer is a member of the old roster that passes on its share. `key/check` returns the dealers
  whose part for the checking member is valid. In `key/take`, all members get the same dealers.
- In `epoch/close`, the signatures of a quorum are enough. The other members' signatures are empty.
- Commitments and signature shares are in the order of the inputs that the quorum signs, one for
  each input.

A dealing is one distribution of shares of the key. Only shares of the same dealing can be combined.
A member keeps its share of every dealing in which it took part, and offers to sign with each share.
The client that collects the signature then chooses one dealing, and the member signs with the share
of this dealing.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Annotated, Any, Final

from grail.codec import encode
from grail.crypto.frost import GroupKey
from grail.crypto.schnorr import tagged_hash
from grail.errors import InvalidInput, TooLarge
from grail.protocol.attestation.cbor import MAX_DOCUMENT
from grail.protocol.requests.frames import (
    COMMIT,
    KEY_CARRIED,
    KEY_CHECK,
    KEY_JOIN,
    KEY_RESHARE,
    KEY_TAKE,
    SHARE,
    Frame,
    Keys,
)
from grail.protocol.rounds.messages import (
    MAX_MESSAGE,
    MAX_OPERATORS,
    MAX_OUTPOINTS,
    Commit,
    Commitments,
    Digest,
    Signature,
    Vote,
)
from grail.types import XOnlyKey
from grail.wire import U16, Max, Serializable, read, written

DEALINGS_EACH: Final = 3
"""Maximum number of new dealings that one member may start for the same roster. One dealing is
enough if all members answer. Each member has its own limit, so that a dishonest member cannot use
up the dealings of the others."""

MAX_DEALINGS: Final = 1 + DEALINGS_EACH * MAX_OPERATORS
"""Maximum number of shares that a member keeps for one roster: the first share, and one for each
new dealing."""

CARRIED: Final = (KEY_JOIN, KEY_RESHARE, KEY_CHECK, KEY_TAKE)
"""The frames that an enclave also accepts from the hosts of other members."""

Blob = Annotated[bytes, Max(MAX_MESSAGE)]

Word = tuple[Blob, Signature]
"""A group key from one dealing, and the signature of a member that has a share of it."""

Words = Annotated[tuple[Word, ...], Max(MAX_DEALINGS)]
Seats = Annotated[tuple[U16, ...], Max(MAX_OPERATORS)]
Packets = Annotated[tuple[Blob, ...], Max(MAX_OPERATORS)]
Receivers = Annotated[tuple[XOnlyKey, ...], Max(MAX_DEALINGS)]
Shares = Annotated[tuple[Digest, ...], Max(MAX_OUTPOINTS)]


@dataclass(frozen=True, slots=True)
class KeyTerms(Serializable):
    """The members that create a key together, and their quorum. Raises `InvalidInput`."""

    keys: Keys
    quorum: U16

    def __post_init__(self) -> None:
        if list(self.keys) != sorted(set(self.keys)) or not 0 < len(self.keys) <= MAX_OPERATORS:
            raise InvalidInput(
                f"key generation: expected 1 to {MAX_OPERATORS} keys, sorted and distinct"
            )
        if not 0 < self.quorum <= len(self.keys):
            raise InvalidInput(
                f"key generation: got a quorum of {self.quorum}, expected 1 to {len(self.keys)}"
            )

    def seat(self, key: XOnlyKey) -> int:
        """Return a member's number in the threshold scheme, beginning with 1 (threat F12)."""
        return self.keys.index(key) + 1

    def first_digest(self, network: bytes, configuration: bytes, first: bytes) -> bytes:
        """Return H("grail/key/first/1", NET || [configuration, keys, quorum, first]).

        A member signs this digest to prove that `first`, its first message, is its own.
        """
        return tagged_hash(
            "grail/key/first/1", network + encode([configuration, *self.fields(), first])
        )

    def carrier_digest(self, network: bytes, receiver: XOnlyKey) -> bytes:
        """Return H("grail/key/carrier/1", NET || [keys, quorum, receiver]).

        A member signs this digest to permit its host to send the frames of this handover to the
        receiver's enclave.
        """
        covered = encode([*self.fields(), bytes(receiver)])
        return tagged_hash("grail/key/carrier/1", network + covered)

    def held_digest(self, network: bytes, epoch: int, group: bytes) -> bytes:
        """Return H("grail/key/held/1", NET || [keys, quorum, epoch, group key]).

        A member signs this digest to confirm that it has a share of this group key. `epoch` is the
        newest epoch that the member knows. So the signature cannot be reused for later rosters
        (threat F16).
        """
        covered = encode([*self.fields(), epoch, group])
        return tagged_hash("grail/key/held/1", network + covered)


@dataclass(frozen=True, slots=True)
class SignedFirst(Serializable):
    """A member's first message of a key generation, signed with the member's own key.

    The message is empty if the member did not answer. In an answer to key/join, `document` is an
    attestation document that names the enclave that made `first`. `document` is empty if enclaves
    do not attest to each other.
    """

    first: Blob
    signature: Annotated[bytes, Max(64)]
    document: Annotated[bytes, Max(MAX_DOCUMENT)] = field(default=b"", repr=False)


Firsts = Annotated[tuple[SignedFirst, ...], Max(MAX_OPERATORS)]


@dataclass(frozen=True, slots=True)
class Dealt(Serializable):
    """The message by which a member of the old roster passes on its share.

    `dealer` is the member's seat in the old roster. The member signs the message with its own key.
    """

    dealer: U16
    dealt: Blob
    signature: Signature


Parts = Annotated[tuple[Dealt, ...], Max(MAX_OPERATORS)]


def read_dealers(value: Any) -> frozenset[int]:
    """Read the answer to key/check. Raises `DecodeError`."""
    return frozenset(read(Seats, value, "dealers"))


def read_word(value: Any) -> Word:
    """Read the answer to key/take. Raises `DecodeError`."""
    return read(tuple[Blob, Signature], value, "word")


def read_words(value: Any) -> tuple[Word, ...]:
    """Read the answer to key/group. Raises `DecodeError`."""
    return read(Words, value, "words")


def carried_frame(carrier: XOnlyKey, signature: bytes, frame: Frame) -> Frame:
    """Return the key/carried frame that contains `frame`, for the enclave of another operator."""
    return Frame(KEY_CARRIED, [bytes(carrier), signature, frame.kind, frame.body])


def session_digest(network: bytes, firsts: Sequence[bytes]) -> bytes:
    """Return H("grail/key/session/1", NET || [first..]), which identifies a key generation."""
    return tagged_hash("grail/key/session/1", network + encode(list(firsts)))


def packet_digest(session: bytes, sender: int, receiver: int, packet: bytes) -> bytes:
    """Return the digest that a member signs for its encrypted part. Members are given by seat."""
    return tagged_hash("grail/key/packet/1", session + encode([sender, receiver, packet]))


def read_packets(body: Any) -> tuple[bytes, ...]:
    """Read the body of key/finish, or the answer to key/deal. Raises `DecodeError`."""
    return read(Packets, body, "packets")


@dataclass(frozen=True, slots=True)
class Offer(Serializable):
    """A member's offer to sign with its share of one dealing."""

    group: GroupKey
    commit: Commit


Offers = Annotated[tuple[Offer, ...], Max(MAX_DEALINGS)]


_Sizes = Annotated[tuple[tuple[Blob, object], ...], Max(MAX_DEALINGS)]
"""Offers whose group keys are not parsed yet."""


def read_offers(value: Any, members: int = MAX_OPERATORS) -> tuple[Offer, ...]:
    """Read the answer to `commit` in a roster with `members` members.

    It takes 0.1 s to check a group key of 64 members. So an answer is refused before that check if
    it has more group keys, or larger ones, than this roster can have. Raises `DecodeError` or
    `InvalidInput`.
    """
    raw = read(_Sizes, value, "offers")
    if len(raw) > 1 + DEALINGS_EACH * members:
        raise TooLarge(f"offers: {len(raw)} dealings of the key are too many for {members} members")
    # A group key has the seat and the public share of each member.
    if any(len(group) > 35 * (members + 1) for group, _ in raw):
        raise TooLarge(f"offers: a group key is too large for a roster of {members} members")
    return read(Offers, value, "offers")


def dealing_digest(group: GroupKey) -> bytes:
    """Return the SHA-256 of a group key with all public shares. It identifies a dealing."""
    return hashlib.sha256(group.serialize()).digest()


Package = Mapping[int, Commitments]
"""The nonce commitments of each signer, by the signer's seat."""


def package_of(commits: Sequence[Commit]) -> dict[int, Commitments]:
    """Combine commits into a package."""
    return {commit.head.sender + 1: commit.nonces for commit in commits}


def commit_frame(votes: Sequence[Vote], request: bytes) -> Frame:
    """Ask an operator to bind itself to a quorum's votes, and to return new nonce commitments."""
    return Frame(COMMIT, written([votes, request]))


def share_frame(commits: Sequence[Commit], request: bytes) -> Frame:
    """Ask a member for its shares of the signatures."""
    return Frame(SHARE, written([commits, request]))


def read_shares(value: Any) -> tuple[bytes, ...]:
    """Read the answer to `share`. Raises `DecodeError`."""
    return read(Shares, value, "shares")
