"""Makes this enclave's share of a signature that a quorum makes together (FROST, RFC 9591).

In round 1, the enclave commits to new nonces. In round 2, it signs with these nonces, only once.
Nonces exist only in the memory of this process, and are deleted before a signature share is sent.
Two signature shares with the same nonce would reveal this enclave's share of the key (threats F1,
F3).

A family is a transaction in all its versions that differ only in the change output's amount.
"""

from __future__ import annotations

import hashlib
from collections import OrderedDict
from collections.abc import Mapping, Sequence

from grail.codec import encode
from grail.crypto.frost import Nonces, Share, are_commitments
from grail.errors import Incorrect, Refused
from grail.protocol.charms.rules import CheckedTx
from grail.protocol.requests.key_frames import Package
from grail.protocol.rounds.certificates import Decision, Proposal
from grail.protocol.rounds.messages import Commitments, Family
from grail.runtime.lru import Bounded

MAX_OFFERS = 32
"""Maximum number of unused commitments for one key share and one family. The oldest are deleted
first."""

MAX_FAMILIES = 1_024
"""Maximum number of families with commitments. The oldest are deleted first."""

MAX_ANSWERS = 4_000_000
"""Maximum number of bytes of stored signature shares. They are stored so that a repeated request
gets the same answer."""


def require_decided(checked: CheckedTx, proposal: Proposal, decision: Decision) -> None:
    """Raise `Refused` NotDecided unless a quorum voted for this very transaction.

    The enclave never signs a sighash that it is given: it computes the sighash from `checked`
    (threat S1). The types of the arguments show that all other checks have passed: only the rules
    make a `CheckedTx`, and only the check of a quorum's votes makes a `Decision`.
    """
    if (decision.family, decision.outpoints) != (proposal.family, proposal.outpoints):
        raise Refused("NotDecided", "the decision is for another transaction")
    if proposal.txid != checked.tx.txid:
        raise Refused("NotDecided", "the proposal is for another transaction")
    if decision.outpoints != tuple(sorted(checked.guarded)):
        raise Refused("NotDecided", "the decision is for other outpoints")


Offers = OrderedDict[Commitments, tuple[Share, tuple[Nonces, ...]]]


class GroupSigner:
    """Stores nonces between the two rounds."""

    def __init__(self) -> None:
        self._offers: OrderedDict[Family, Offers] = OrderedDict()
        self._answers: Bounded[bytes, tuple[bytes, ...]] = Bounded(MAX_ANSWERS)

    def commit(self, share: Share, family: Family, count: int) -> Commitments:
        """Return new nonce commitments for `count` signatures on a decided transaction."""
        nonces = tuple(share.commit() for _ in range(count))
        commitments = tuple(each.commitments for each in nonces)
        offers = self._offers.setdefault(family, OrderedDict())
        self._offers.move_to_end(family)
        offers[commitments] = share, nonces
        # The limit is for each key share, because one request gets commitments for all key shares.
        # With one limit for all, the last of these commitments could evict the first.
        share_offers = [each for each, (owner, _) in offers.items() if owner is share]
        if len(share_offers) > MAX_OFFERS:
            del offers[share_offers[0]]
        if len(self._offers) > MAX_FAMILIES:
            self._offers.popitem(last=False)
        return commitments

    def check(
        self, share: Share, family: Family, package: Package, digests: Mapping[int, bytes]
    ) -> None:
        """Raise `Refused` NotCommitted unless `sign()` can answer."""
        if self._answers.get(_hash_request(package, digests)) is not None:
            return
        if any(len(each) != len(digests) for each in package.values()):
            raise _commitment_error(
                "a wrong number of commitments", f"{len(digests)} from each signer"
            )
        if len(package) != share.group.quorum or not package.keys() <= share.group.shares.keys():
            raise _commitment_error(f"signers {sorted(package)}", f"{share.group.quorum} members")
        if not all(are_commitments(each) for row in package.values() for each in row):
            raise _commitment_error("malformed commitments", "points on the curve")
        if package.get(share.seat, ()) not in self._offers.get(family, ()):
            raise _commitment_error(
                "commitments that are unknown or already used", "unused commitments of this enclave"
            )

    def sign(
        self,
        share: Share,
        family: Family,
        package: Package,
        digests: Mapping[int, bytes],
        roots: Mapping[int, bytes],
    ) -> tuple[bytes, ...]:
        """Return the signature shares for the inputs in `digests`, in order. Raises `Refused`.

        If this enclave has several shares of the key, it signs with the share that made the
        commitments.
        """
        cache_key = _hash_request(package, digests)
        cached = self._answers.get(cache_key)
        if cached is not None:
            return cached
        self.check(share, family, package, digests)
        share, nonces = self._offers[family].pop(package[share.seat])
        try:
            signature_shares = tuple(
                share.sign(nonce, _select_input(package, position), digests[index], roots[index])
                for position, (nonce, index) in enumerate(zip(nonces, sorted(digests), strict=True))
            )
        except Incorrect as exc:
            raise _commitment_error(str(exc), "points on the curve") from exc
        self._answers.put(cache_key, signature_shares, 64 + 32 * len(signature_shares))
        return signature_shares


def _select_input(package: Package, position: int) -> dict[int, bytes]:
    return {seat: commitments[position] for seat, commitments in package.items()}


def _hash_request(package: Package, digests: Mapping[int, bytes]) -> bytes:
    signers: Sequence[object] = [[seat, list(package[seat])] for seat in sorted(package)]
    return hashlib.sha256(encode([signers, sorted(digests.items())])).digest()


def _commitment_error(got: str, expected: str) -> Refused:
    return Refused(
        "NotCommitted",
        "the signers or their nonce commitments are invalid",
        got=got,
        expected=expected,
    )
