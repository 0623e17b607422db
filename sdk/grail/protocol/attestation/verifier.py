"""Verifies attestation documents by a policy, which names the accepted builds.

Each document must answer a nonce, that is, contain it. A nonce is valid only once. Documents of AWS
hardware and of devnets are verified by the same code, with different pinned roots.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final

from grail.errors import AttestationInvalid, InvalidInput
from grail.protocol.attestation.attested import MEASURED, Attested, attested
from grail.protocol.attestation.document import MAX_PCRS, PCR_BYTES
from grail.protocol.attestation.root import Root
from grail.protocol.attestation.user_data import Claim

NONCE_BYTES: Final = 32
NONCE_SECONDS: Final = 60.0
"""Number of seconds for which a nonce is valid. A security module answers within milliseconds."""
MAX_NONCES: Final = 1_024
"""Maximum number of unused nonces. At this limit, a new nonce replaces the oldest one, so requests
for nonces cannot fill the memory."""


@dataclass(frozen=True, slots=True)
class Measurement:
    """The PCRs of one accepted build: hashes of the enclave's software, 48 bytes each.

    PCR0, PCR1 and PCR2 are required. A document must have the same value for every PCR in `pcrs`.
    """

    pcrs: Mapping[int, bytes]

    def __post_init__(self) -> None:
        for index in MEASURED:
            if index not in self.pcrs:
                raise InvalidInput(
                    f"measurement: PCR{index} is missing", hint="name PCR0, PCR1 and PCR2 at least"
                )
        for index, pcr in self.pcrs.items():
            if not 0 <= index < MAX_PCRS or len(pcr) != PCR_BYTES:
                raise InvalidInput(
                    f"measurement: PCR{index} has {len(pcr)} bytes, expected {PCR_BYTES}"
                )
            if index in MEASURED and not any(pcr):
                raise InvalidInput(
                    f"measurement: PCR{index} is zero, which is debug mode",
                    hint="measure the image that runs outside debug mode",
                )
        object.__setattr__(self, "pcrs", MappingProxyType(dict(self.pcrs)))

    def difference(self, pcrs: Mapping[int, bytes]) -> int | None:
        """Return the index of the first PCR that differs or is missing in a document, or None."""
        return next((i for i, pcr in sorted(self.pcrs.items()) if pcrs.get(i) != pcr), None)


@dataclass(frozen=True, slots=True)
class Policy:
    """The root and the builds that a verifier accepts."""

    root: Root
    measurements: tuple[Measurement, ...]

    def __post_init__(self) -> None:
        if not self.measurements:
            raise InvalidInput("policy: no measurement is accepted", hint="name at least one image")

    def check(self, pcrs: Mapping[int, bytes]) -> None:
        """Raise `AttestationInvalid` unless an accepted build has these PCRs."""
        differences = [each.difference(pcrs) for each in self.measurements]
        if None in differences:
            return
        index = differences[0] or 0
        got, expected = pcrs.get(index), self.measurements[0].pcrs[index]
        raise AttestationInvalid(
            "PcrUnaccepted",
            f"PCR{index} matches no accepted image ({len(self.measurements)} accepted)",
            got="absent" if got is None else got.hex(),
            expected=expected.hex(),
            hint="the enclave runs another image, or the policy was written for another version",
        )


def answered(raw: bytes, nonce: bytes, policy: Policy) -> Attested:
    """Verify a document, which must answer this nonce and come from an accepted build.

    Only a new nonce shows that the document is new. So the caller must have generated the nonce at
    random, or as a hash of a random value of its own. Raises `AttestationInvalid`.
    """
    document = attested(raw, policy.root)
    policy.check(document.pcrs)
    _check_nonce(document, nonce)
    return document


class Verifier:
    """Verifies other enclaves' documents. Each document must contain a new nonce from `nonce()`.

    `clock` returns monotonic seconds. The wall clock is not used, because the host could set it
    (threat A11).
    """

    def __init__(self, policy: Policy, *, clock: Callable[[], float] = time.monotonic) -> None:
        self._policy = policy
        self._clock = clock
        self._open: dict[bytes, float] = {}

    def nonce(self) -> bytes:
        """Return a new random nonce of 32 bytes, valid for one document and for one minute."""
        while len(self._open) >= MAX_NONCES:
            del self._open[next(iter(self._open))]
        nonce = secrets.token_bytes(NONCE_BYTES)
        self._open[nonce] = self._clock()
        return nonce

    def check(self, raw: bytes, nonce: bytes) -> Attested:
        """Verify a document, which must answer this nonce and come from an accepted build.

        The nonce cannot be used again, even if the document is refused. Results are not cached,
        because the policy may change (threat A20). Call `Claim.check()` next, to verify the key
        that the document names. Raises `AttestationInvalid`.
        """
        self._consume_nonce(nonce)
        return answered(raw, nonce, self._policy)

    def check_claim(self, raw: bytes, nonce: bytes, claim: Claim) -> Attested:
        """Do the same as `check()`, and check that the document commits to this claim.

        Raises `AttestationInvalid`.
        """
        document = self.check(raw, nonce)
        claim.check(document)
        return document

    def _consume_nonce(self, nonce: bytes) -> None:
        issued_at = self._open.pop(nonce, None)
        if issued_at is None:
            raise AttestationInvalid(
                "NonceReplayed",
                "this verifier did not generate the nonce, or the nonce was used already",
                hint="ask for a nonce and have a new document made for it",
            )
        age = self._clock() - issued_at
        if age > NONCE_SECONDS:
            raise AttestationInvalid(
                "NonceStale",
                "the nonce is too old",
                got=f"{age:.0f} s",
                expected=f"at most {NONCE_SECONDS:.0f} s",
                hint="ask for a nonce and have a new document made for it",
            )


def _check_nonce(document: Attested, nonce: bytes) -> None:
    if document.nonce is None:
        raise AttestationInvalid(
            "NonceMissing", "the document contains no nonce", got="null", expected=nonce.hex()
        )
    if not secrets.compare_digest(document.nonce, nonce):
        raise AttestationInvalid(
            "NonceWrong",
            "the document contains another nonce",
            got=document.nonce[:32].hex(),
            expected=nonce.hex(),
            hint="the document is old, or was made for another verifier",
        )
