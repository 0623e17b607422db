"""Signed rosters: the first roster, and each next roster.

A roster is the list of operators, its members. Its epoch is its number. All members sign the first
roster (docs/internals/protocol.md, section 11). The signatures cover the network's id (NET), the
configuration, the sorted keys, the quorum and the operators' common key (the group key). An enclave
accepts a first roster only once, and only if its own key is in the roster.

A later roster is signed in the same way, but only its new members have to sign. These signatures do
not activate the roster. The chain alone decides when the next roster takes over.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Any, Self

from grail.bitcoin.addresses import Roster
from grail.codec import encode
from grail.crypto import schnorr
from grail.errors import DecodeError
from grail.protocol.requests.frames import Keys
from grail.protocol.rounds.messages import MAX_OPERATORS, Digest, Scope
from grail.types import OutPoint, XOnlyKey
from grail.wire import U16, U32, U64, Max, read, written

Signatures = Annotated[tuple[Annotated[bytes, Max(64)], ...], Max(MAX_OPERATORS)]
"""One signature for each member, in the order of the keys. A signature is empty if its member has
not signed."""

NoticeContent = tuple[Digest, bytes, U64, bytes, tuple[bytes, ...]]
"""The body of notice/sign: a charter's digest, a card, a serial, a statement and endorsements."""


def first_roster_digest(
    network: bytes, configuration: bytes, roster: Roster, group: bytes = b""
) -> bytes:
    """Return H("grail/first-roster/1", NET || [configuration, keys, quorum, internal, text]).

    `group` is the SHA-256 of the group key with its members' public shares. If it is given, it is
    the last item of the list.
    """
    group_fields = [group] if group else []
    covered = encode([configuration, *roster_fields(roster), *group_fields])
    return schnorr.tagged_hash("grail/first-roster/1", network + covered)


def roster_fields(roster: Roster) -> list[Any]:
    """Return the wire form of a roster without its epoch: [[key..], quorum, internal key, text]."""
    return list(written([roster.keys, roster.quorum, roster.internal_key, roster.text]))


def read_roster(value: Any) -> Roster:
    """Read a roster of epoch 0 from `roster_fields()`. Raises `DecodeError` or `InvalidInput`."""
    return Roster(0, *read(tuple[Keys, U16, XOnlyKey, Digest], value, "roster"))


def next_roster_digest(
    network: bytes, configuration: bytes, before: OutPoint, roster: Roster
) -> bytes:
    """Return H("grail/next-roster/1", NET || [configuration, before, epoch, keys, quorum, ..]).

    `before` is the id of the previous roster.
    """
    covered = encode([configuration, before.serialize(), roster.epoch, *roster_fields(roster)])
    return schnorr.tagged_hash("grail/next-roster/1", network + covered)


def notice_digest(content: NoticeContent) -> bytes:
    """Return H("grail/notice", CBOR of the content), which an operator's card key signs."""
    return schnorr.tagged_hash("grail/notice", encode(written(content)))


def vouch_digest(network: bytes, notice: bytes) -> bytes:
    """Return H("grail/notice/enclave", NET || notice's digest), which the enclave signs.

    The signature says only that the enclave's own host wrote the notice.
    """
    return schnorr.tagged_hash("grail/notice/enclave", network + notice)


def next_roster_fields(roster: Roster) -> list[Any]:
    """Return the body of next_roster/sign: [epoch, [key..], quorum, internal key, text]."""
    return [roster.epoch, *roster_fields(roster)]


def read_next_roster(value: Any) -> Roster:
    """Read a roster from `next_roster_fields()`. Raises `DecodeError` or `InvalidInput`."""
    return Roster(*read(tuple[U32, Keys, U16, XOnlyKey, Digest], value, "next roster"))


@dataclass(frozen=True, slots=True)
class SignedRoster:
    """A roster with the signatures of its members, in the order of its keys.

    A missing signature is empty. Raises `DecodeError` if there is not one signature for each key.
    """

    roster: Roster
    signatures: tuple[bytes, ...]

    def __post_init__(self) -> None:
        if len(self.signatures) != len(self.roster.keys):
            raise DecodeError(
                f"roster: got {len(self.signatures)} signatures for {len(self.roster.keys)} keys"
            )

    @classmethod
    def gathered(cls, roster: Roster, signatures: Mapping[XOnlyKey, bytes]) -> Self:
        """Return a roster with the signatures of some of its members."""
        return cls(roster, tuple(signatures.get(key, b"") for key in roster.keys))

    def fields(self) -> list[Any]:
        """Return [next roster, [signature or nothing..]]."""
        return [next_roster_fields(self.roster), list(self.signatures)]

    @classmethod
    def from_fields(cls, value: Any) -> Self:
        """Read the result of `fields()`, without verifying anything.

        Raises `DecodeError` or `InvalidInput`.
        """
        roster, signatures = read(tuple[Any, Signatures], value, "signed roster")
        return cls(read_next_roster(roster), signatures)


class FirstRoster(SignedRoster):
    """The roster of epoch 0, signed by every member. It is the body of first_roster/accept."""

    def check(self, network: bytes, configuration: bytes, group: bytes = b"") -> Roster:
        """Verify every member's signature, and return the roster. Raises `SignatureInvalid`."""
        digest = first_roster_digest(network, configuration, self.roster, group)
        for key, signature in zip(self.roster.keys, self.signatures, strict=True):
            schnorr.verify(key, digest, signature)
        return self.roster


class NextRoster(SignedRoster):
    """A next roster, signed by its new members. It is the body of next_roster/agree.

    Each signature proves that the owner of the key runs this configuration and wants to join.
    """

    def check(self, network: bytes, configuration: bytes, before: OutPoint, now: Roster) -> Roster:
        """Return the roster, after verifying the signatures of its new members.

        New members are those that are not in the roster `now`. `before` is the id of `now`. Raises
        `SignatureInvalid`.
        """
        digest = next_roster_digest(network, configuration, before, self.roster)
        for key, signature in zip(self.roster.keys, self.signatures, strict=True):
            if key not in now.keys:
                schnorr.verify(key, digest, signature)
        return self.roster


def scope(network: bytes, roster: Roster, nft: OutPoint, configuration: bytes) -> Scope:
    """Return the scope of this roster: the context in which its messages are valid.

    `nft` is the outpoint of the Grail NFT, which holds the roster, when the roster's epoch began.
    Raises `InvalidInput` unless the quorum is more than two thirds of the members.
    """
    members = roster.keys, roster.quorum, roster.internal_key
    return Scope(network, nft, configuration, *members, roster.epoch)
