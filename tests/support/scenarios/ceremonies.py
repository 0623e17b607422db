"""Groups that hold a key together: their ceremonies, and signatures of some of their members."""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Mapping
from functools import cache

from grail.crypto.frost import Dealing, Resharing, Share, aggregate


def without(seat: int, parts: Mapping[int, bytes]) -> dict[int, bytes]:
    """What a member gets of what all have sent: all but its own."""
    return {other: part for other, part in parts.items() if other != seat}


def session(firsts: Mapping[int, bytes]) -> bytes:
    """What all members take for the name of a ceremony."""
    return hashlib.sha256(b"".join(first for _, first in sorted(firsts.items()))).digest()


def generated(members: int, quorum: int) -> dict[int, Share]:
    """A new key's shares, by seat."""
    dealings = {seat: Dealing(seat, members, quorum) for seat in range(1, members + 1)}
    firsts = {seat: dealing.first for seat, dealing in dealings.items()}
    packets = {
        seat: dealing.deal(without(seat, firsts), session(firsts))
        for seat, dealing in dealings.items()
    }
    return {
        seat: dealing.finish({other: packets[other][seat] for other in without(seat, firsts)})
        for seat, dealing in dealings.items()
    }


@cache
def three() -> dict[int, Share]:
    """Two of three sign; made once, since shares do not change."""
    return generated(3, 2)


def signature(
    shares: Mapping[int, Share], seats: Collection[int], digest: bytes, merkle_root: bytes = b""
) -> bytes:
    """What these members sign together."""
    nonces = {seat: shares[seat].commit() for seat in seats}
    commitments = {seat: one.commitments for seat, one in nonces.items()}
    parts = {
        seat: shares[seat].sign(nonces[seat], commitments, digest, merkle_root) for seat in seats
    }
    group = shares[min(seats)].group
    return aggregate(group, parts, commitments, digest, merkle_root)


def passed_on(
    shares: Mapping[int, Share], dealers: Collection[int], members: Collection[int], quorum: int
) -> dict[int, Share]:
    """The same key's shares for these members."""
    group = shares[min(dealers)].group
    resharings = {seat: Resharing(seat, group, members, quorum) for seat in members}
    firsts = {seat: one.first for seat, one in resharings.items()}
    name = session(firsts)
    dealt = {dealer: shares[dealer].deal(firsts, quorum, name) for dealer in dealers}
    return {seat: one.finish(dealt, name) for seat, one in resharings.items()}
