"""Reads the signed envelope of an attestation document: COSE_Sign1 (RFC 9052, section 4.2).

A message must be as Nitro's security modules write it: without a CBOR tag, signed with ES384. The
signature is verified over the payload as it was received. The signature does not cover the
unprotected header, which a forger could change. So this header must be empty.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from cryptography.hazmat.primitives.hashes import SHA384

from grail.codec import encode
from grail.errors import AttestationInvalid
from grail.protocol.attestation.cbor import value_of

PROTECTED: Final = bytes.fromhex("a1013822")
"""The only accepted protected header: {1: -35}, which names the algorithm ES384."""

ORDER: Final = int(
    "ffffffffffffffffffffffffffffffffffffffffffffffff"
    "c7634d81f4372ddf581a0db248b0a77aecec196accc52973",
    16,
)
"""The order n of the curve P-384 (FIPS 186-5, SP 800-186)."""

SCALAR: Final = 48
"""Number of bytes of r, and of s, the two halves of a signature."""

_TAGS = range(0xC0, 0xE0)
"""The first byte of a tagged value is in this range."""


@dataclass(frozen=True, slots=True)
class Signed:
    """A message in the right form. Its signature has not been verified yet."""

    payload: bytes
    signature: bytes

    @classmethod
    def parse(cls, raw: bytes) -> Signed:
        """Parse a message. Raises `AttestationInvalid` with a rule `Cbor...` or `Cose...`."""
        if raw and raw[0] in _TAGS:
            raise AttestationInvalid(
                "CoseTagged",
                "the message is tagged, expected the array alone",
                got=f"first byte {raw[0]:02x}",
                expected="84",
                hint="pass on the security module's answer unchanged",
            )
        message = value_of(raw, "message")
        if not isinstance(message, list) or len(message) != 4:
            raise AttestationInvalid(
                "CoseShape", "expected an array of four items", got=_format_type(message)
            )
        protected, unprotected, payload, signature = message
        if not isinstance(protected, bytes) or not isinstance(unprotected, dict):
            raise AttestationInvalid(
                "CoseShape",
                "the protected header must be a byte string, and the unprotected header a map",
                got=f"{_format_type(protected)} and {_format_type(unprotected)}",
            )
        if unprotected:
            raise AttestationInvalid(
                "CoseUnprotected",
                "the unprotected header is not empty",
                got=f"{len(unprotected)} entries",
                expected="none",
            )
        if protected != PROTECTED:
            raise AttestationInvalid(
                "CoseAlgorithm",
                "the protected header must name the algorithm ES384 and nothing else",
                got=protected[:16].hex(),
                expected=PROTECTED.hex(),
            )
        if not isinstance(payload, bytes) or not payload:
            raise AttestationInvalid(
                "CosePayload", "the payload is not in the message", got=_format_type(payload)
            )
        if not isinstance(signature, bytes):
            raise AttestationInvalid(
                "CoseSignature", "the signature is not a byte string", got=_format_type(signature)
            )
        return cls(payload, signature)

    def check(self, key: ec.EllipticCurvePublicKey) -> None:
        """Raise `AttestationInvalid` unless `key` signed this message."""
        signed = encode(["Signature1", PROTECTED, b"", self.payload])
        try:
            key.verify(asn1(self.signature), signed, ec.ECDSA(SHA384()))
        except InvalidSignature as exc:
            raise AttestationInvalid(
                "SignatureWrong",
                "the certificate's key did not sign these bytes",
                hint="the document was changed on its way, or its certificate belongs to another "
                "enclave",
            ) from exc


def asn1(signature: bytes) -> bytes:
    """Convert a signature from r and s, of 48 bytes each, to the DER form that the library reads.

    Both numbers must be between 1 and n - 1. Raises `AttestationInvalid` for any other form (threat
    A9).
    """
    if len(signature) != 2 * SCALAR:
        raise AttestationInvalid(
            "CoseSignature",
            "the signature has the wrong length",
            got=f"{len(signature)} bytes",
            expected="96",
        )
    r, s = (int.from_bytes(half, "big") for half in (signature[:SCALAR], signature[SCALAR:]))
    for name, value in (("r", r), ("s", s)):
        if not 0 < value < ORDER:
            raise AttestationInvalid(
                "CoseSignature", f"{name} is not between 0 and the curve's order"
            )
    return encode_dss_signature(r, s)


def _format_type(value: object) -> str:
    return "null" if value is None else type(value).__name__
