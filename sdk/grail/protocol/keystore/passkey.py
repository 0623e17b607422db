"""Verifies the answers of passkeys (W3C Web Authentication, level 3, sections 7.1 and 7.2).

An answer is what WebAuthn calls an assertion: a passkey's signature over a challenge. Each enclave
verifies an answer before it helps to open a user's secret. An answer counts only if it was given on
a web page with exactly the passkey's origin, including the port. The host name in the origin is the
relying party ID (RP ID).
"""

from __future__ import annotations

import hashlib
import json
import re
import struct
from base64 import urlsafe_b64encode
from dataclasses import dataclass
from functools import cached_property
from typing import Annotated, Any, Final

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, padding
from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePublicKey
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey
from cryptography.hazmat.primitives.hashes import SHA256

from grail.errors import InvalidInput, PasskeyInvalid
from grail.wire import Max, Serializable

ALGORITHMS: Final = (-7, -8, -257)
"""The accepted signature algorithms, by their COSE numbers: ES256, EdDSA, RS256."""

PRESENT, VERIFIED, MORE = 0x01, 0x04, 0xC0
"""Flags in an answer: the user was present; the user was verified, by a PIN, a finger or the face;
more data follows the counter."""

BACKUP_ELIGIBLE, BACKED_UP = 0x08, 0x10
"""Flags in an answer: the passkey may be copied to other devices (BE); it has been copied (BS)."""

_HEAD: Final = struct.Struct(">32sBI")
"""The beginning of the authenticator data: SHA-256 of the RP ID, flags, signature counter."""

_ORIGIN: Final = re.compile(
    r"https://[a-z0-9.-]{1,253}(:[0-9]{1,5})?|http://localhost(:[0-9]{1,5})?"
)
_RSA_BITS: Final = range(2_048, 4_097)

Key = EllipticCurvePublicKey | Ed25519PublicKey | RSAPublicKey


@dataclass(frozen=True)
class Passkey(Serializable):
    """The public key of a passkey, and the origin of its page.

    `key` is a SubjectPublicKeyInfo in DER. Raises `InvalidInput` for an invalid origin, and for a
    key that is not of P-256, Ed25519 or RSA.
    """

    credential: Annotated[bytes, Max(1_023)]
    key: Annotated[bytes, Max(1_024)]
    origin: Annotated[str, Max(300)]

    def __post_init__(self) -> None:
        if not _ORIGIN.fullmatch(self.origin):
            raise InvalidInput(
                f"passkey: origin {self.origin[:80]!r} is not allowed",
                hint="use https://HOST or http://localhost:PORT: browsers offer passkeys nowhere "
                "else",
            )
        _ = self._public

    @cached_property
    def _public(self) -> Key:
        # imported here, because loading takes 10 ms and few programs need it
        from cryptography.hazmat.primitives.serialization import load_der_public_key

        try:
            key = load_der_public_key(self.key)
        except (ValueError, UnsupportedAlgorithm) as exc:
            raise InvalidInput("passkey: its public key cannot be read") from exc
        is_p256 = isinstance(key, EllipticCurvePublicKey) and isinstance(key.curve, ec.SECP256R1)
        is_allowed_rsa = isinstance(key, RSAPublicKey) and key.key_size in _RSA_BITS
        if is_p256 or is_allowed_rsa or isinstance(key, Ed25519PublicKey):
            return key  # type: ignore[return-value]
        raise InvalidInput(
            "passkey: its public key must be P-256, Ed25519, or RSA of 2,048 to 4,096 bits"
        )

    @property
    def rp_id(self) -> str:
        """The RP ID: the host in the origin."""
        return self.origin.partition("://")[2].partition(":")[0]

    def verify(self, signature: bytes, message: bytes) -> None:
        """Raise `PasskeyInvalid` unless this passkey signed the message."""
        key = self._public
        try:
            if isinstance(key, EllipticCurvePublicKey):
                key.verify(signature, message, ec.ECDSA(SHA256()))
            elif isinstance(key, RSAPublicKey):
                key.verify(signature, message, padding.PKCS1v15(), SHA256())
            else:
                key.verify(signature, message)
        except InvalidSignature as exc:
            raise PasskeyInvalid("PasskeyWrong", "this passkey did not sign the answer") from exc


@dataclass(frozen=True, slots=True)
class Answer(Serializable):
    """The answer of a passkey, in the original bytes from the browser."""

    credential: Annotated[bytes, Max(1_023)]
    authenticator: Annotated[bytes, Max(4_096)]
    client: Annotated[bytes, Max(8_192)]
    signature: Annotated[bytes, Max(1_024)]


def check_answer(passkey: Passkey, answer: Answer, challenge: bytes) -> int:
    """Raise `PasskeyInvalid` unless this passkey signed this challenge for its page.

    Returns the passkey's signature counter. It is 0 if the passkey has no counter, which is usual
    for passkeys that are synchronised between devices.
    """
    if answer.credential != passkey.credential:
        raise PasskeyInvalid("PasskeyWrong", "another passkey answered")
    check_client(answer.client, "webauthn.get", challenge, passkey.origin)
    counter = check_authenticator(answer.authenticator, passkey.rp_id)
    signed = answer.authenticator + hashlib.sha256(answer.client).digest()
    passkey.verify(answer.signature, signed)
    return counter


def check_client(raw: bytes, kind: str, challenge: bytes, origin: str) -> None:
    """Raise `PasskeyInvalid` unless the browser's data belongs to this request of this page.

    `raw` is JSON from the browser. Duplicate names are refused, because two parsers could read them
    differently.
    """
    try:
        client_data = json.loads(
            raw.decode(),
            object_pairs_hook=_reject_duplicate_keys,
            parse_constant=_reject_duplicate_keys,
        )
        actual = {name: client_data.get(name) for name in ("type", "challenge", "origin")}
    except (ValueError, AttributeError, RecursionError) as exc:
        raise PasskeyInvalid("AnswerForm", "the browser's client data cannot be read") from exc
    expected = urlsafe_b64encode(challenge).rstrip(b"=").decode()
    for name, wanted in (("type", kind), ("challenge", expected), ("origin", origin)):
        if actual[name] != wanted:
            raise PasskeyInvalid(
                f"{name.title()}Wrong",
                f"the passkey answered for another {name}",
                got=str(actual[name])[:100],
                expected=wanted,
            )
    if client_data.get("crossOrigin", False) is not False or "topOrigin" in client_data:
        raise PasskeyInvalid("OriginWrong", "the page was a frame in another page")


def check_authenticator(raw: bytes, rp_id: str) -> int:
    """Raise `PasskeyInvalid` unless the user was verified. Returns the signature counter."""
    if len(raw) < _HEAD.size:
        raise PasskeyInvalid("AnswerForm", f"authenticator data of {len(raw)} bytes is too short")
    rp_id_hash, flags, counter = _HEAD.unpack_from(raw)
    if bool(flags & MORE) != (len(raw) > _HEAD.size):
        raise PasskeyInvalid(
            "AnswerForm", "the length of the authenticator data contradicts its flags"
        )
    if flags & BACKED_UP and not flags & BACKUP_ELIGIBLE:
        raise PasskeyInvalid(
            "AnswerForm",
            "the passkey says that it is backed up, and also that it cannot be backed up",
            hint="its authenticator is faulty: update it, or use another passkey",
        )
    if rp_id_hash != hashlib.sha256(rp_id.encode()).digest():
        raise PasskeyInvalid("OriginWrong", "the passkey answered for another host", expected=rp_id)
    if flags & (PRESENT | VERIFIED) != PRESENT | VERIFIED:
        raise PasskeyInvalid(
            "UserUnverified",
            "the passkey did not check who its user is",
            hint="use a passkey that asks for a PIN, a finger or a face",
        )
    return int(counter)


def _reject_duplicate_keys(pairs: Any) -> dict[str, Any]:
    """Makes a JSON object. Raises `ValueError` for a duplicate name, and for NaN."""
    members = dict(pairs)
    if len(members) != len(pairs):
        raise ValueError("a name appears twice")
    return members
