"""Old names of the Rust crate's functions, of circuits, and of attestation."""

from __future__ import annotations

import hashlib
import ssl
from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any

import httpx

from grail import native
from grail.crypto import frost
from grail.crypto.schnorr import tagged_hash
from grail.protocol.attestation import nsm
from grail.types import XOnlyKey

BySeat = Mapping[int, bytes]
RawGroup = tuple[int, bytes, BySeat]
Prevouts = Sequence[tuple[int, bytes]]


def sighash_taproot(
    raw: bytes, prevouts: Prevouts, index: int, sighash_type: int, leaf_hash: bytes | None
) -> bytes:
    """The signature hash of one input (BIP 341), or of its leaf (BIP 342)."""
    return native.sighash_taproot(raw, prevouts, [(index, leaf_hash)], sighash_type)[0]


def verify_input(raw: bytes, prevouts: Prevouts, index: int) -> None:
    """Raise `Incorrect` unless the input is valid by the consensus rules."""
    native.verify_inputs(raw, prevouts, [index])


def circuit_digest(r1cs: bytes, program: bytes) -> bytes:
    """The hash of a circuit's constraints and of its witness program."""
    return tagged_hash("grail/circuit", hashlib.sha256(r1cs).digest() + program)


@cache
def trusted() -> ssl.SSLContext:
    """The roots of `certifi`, for `verify` of an httpx client."""
    return httpx.create_ssl_context(trust_env=False)


# ---- FROST, with a group as a plain tuple


def _group(group: RawGroup) -> frost.GroupKey:
    return frost.GroupKey(group[0], XOnlyKey(group[1]), group[2])


class FrostShare:
    """One member's share of a key."""

    def __init__(self, share: frost.Share) -> None:
        self._share = share
        self.deal, self.commit, self.sign = share.deal, share.commit, share.sign

    @classmethod
    def alone(cls) -> FrostShare:
        """The share of a group of one."""
        return cls(frost.Share.alone())

    def seat(self) -> int:
        """The member's number."""
        return self._share.seat

    def group(self) -> RawGroup:
        """The quorum, the group's key, and the members' verifying shares."""
        return self._share.group.fields()


class FrostDealing:
    """One member's part in a key generation."""

    def __init__(self, seat: int, members: int, quorum: int) -> None:
        self._dealing = frost.Dealing(seat, members, quorum)
        self.first, self.deal = lambda: self._dealing.first, self._dealing.deal

    def finish(self, packets: BySeat) -> FrostShare:
        """The member's share."""
        return FrostShare(self._dealing.finish(packets))


class FrostResharing:
    """One new member's part in a resharing."""

    def __init__(self, seat: int, group: RawGroup, members: Sequence[int], quorum: int) -> None:
        self._resharing = frost.Resharing(seat, _group(group), members, quorum)
        self.first, self.check = lambda: self._resharing.first, self._resharing.check

    def finish(self, dealings: BySeat, session: bytes) -> FrostShare:
        """The member's new share."""
        return FrostShare(self._resharing.finish(dealings, session))


def frost_check_group(group: RawGroup) -> None:
    """Raise `InvalidInput` unless the verifying shares are those of this key and quorum."""
    _group(group)


def frost_check_share(  # noqa: PLR0917 -- the released signature
    group: RawGroup, seat: int, share: bytes, commitments: BySeat, digest: bytes, merkle_root: bytes
) -> None:
    """Raise `PartInvalid` unless the signature share is this member's."""
    frost.check_share(_group(group), seat, share, commitments, digest, merkle_root)


def frost_aggregate(
    group: RawGroup, shares: BySeat, commitments: BySeat, digest: bytes, merkle_root: bytes
) -> bytes:
    """The verified signature of 64 bytes."""
    return frost.aggregate(_group(group), shares, commitments, digest, merkle_root)


# ---- requests to a Nitro security module


def describe_pcr(index: int) -> bytes:
    """Ask for a PCR."""
    return nsm.request("DescribePCR", {"index": index})


def extend_pcr(index: int, data: bytes) -> bytes:
    """Ask to extend a PCR with the data."""
    return nsm.request("ExtendPCR", {"index": index, "data": data})


def lock_pcr(index: int) -> bytes:
    """Ask to lock a PCR."""
    return nsm.request("LockPCR", {"index": index})


def lock_pcrs(count: int) -> bytes:
    """Ask to lock all PCRs below `count`."""
    return nsm.request("LockPCRs", {"range": count})


def lock_below(module: Any, count: int) -> None:
    """Lock all PCRs below `count`."""
    module._send_request("LockPCRs", {"range": count})  # noqa: SLF001 -- this was a method of the class
