"""Encrypted messages that prove to their receiver who sent them: ESSR over HPKE.

`net.keystore` uses them. ESSR means "encrypt the sender, sign the receiver":

- The encrypted part contains the sender's key. So nobody can take another sender's ciphertext and
  sign it as a message of their own.
- The signature covers the receiver's key. So a receiver cannot pass a message on as if the sender
  had written it to somebody else.

Only the signature proves who the sender is. So a thief who has the receiver's secret key can read
messages to this receiver, but cannot forge messages (threats P10, P11, P12).

    ciphertext = HPKE(receiver, info = canonical CBOR [purpose, network, subject],
                      canonical CBOR [sender, message])
    sealed     = canonical CBOR [receiver, sender, ciphertext, signature]

HPKE is RFC 9180 in base mode, with X25519, HKDF-SHA256 and ChaCha20-Poly1305. The library
`cryptography` implements it. Signatures follow BIP 340. docs/internals/protocol.md, section 14,
describes the format in full.
"""

from __future__ import annotations

import secrets
from dataclasses import dataclass
from typing import Annotated, Final, Self

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite

from grail.codec import decode, encode
from grail.crypto import schnorr
from grail.crypto.schnorr import KeyPair, tagged_hash
from grail.errors import GrailError, Incorrect, InvalidInput
from grail.types import XOnlyKey
from grail.wire import Max, Serializable, Size, read

KEY_BYTES: Final = 32

MOST: Final = 1 << 18
"""Maximum number of bytes in a ciphertext."""


def _suite() -> Suite:
    return Suite(KEM.X25519, KDF.HKDF_SHA256, AEAD.CHACHA20_POLY1305)


@dataclass(frozen=True, slots=True)
class Purpose:
    """What a message is for. Opening it needs the same `Purpose` that the sender used."""

    name: str
    network: bytes
    subject: bytes = b""

    @property
    def info(self) -> bytes:
        """The parameter `info` of HPKE."""
        return encode(["grail/sealed/1", self.name, self.network, self.subject])


@dataclass(frozen=True, slots=True)
class Sealed(Serializable):
    """An encrypted and signed message. `receiver` is an X25519 key, `sender` a Schnorr key."""

    receiver: Annotated[bytes, Size(KEY_BYTES)]
    sender: XOnlyKey
    ciphertext: Annotated[bytes, Max(MOST)]
    signature: Annotated[bytes, Size(64)]

    def serialize(self) -> bytes:
        """Encode the message as canonical CBOR."""
        return encode(self.fields())

    @classmethod
    def parse(cls, raw: bytes) -> Self:
        """Decode a message. Raises `DecodeError`."""
        return cls.from_fields(decode(raw, max_bytes=MOST + 256, max_depth=2))

    def check(self, purpose: Purpose) -> None:
        """Raise `SignatureInvalid` unless the sender signed the message for this purpose."""
        covered = _digest(purpose, self.receiver, self.sender, self.ciphertext)
        schnorr.verify(self.sender, covered, self.signature)


def check_key(receiver: bytes) -> None:
    """Raise `InvalidInput` unless messages can be sealed to this X25519 key.

    Points of small order are refused, because everybody can compute the shared secret for them.
    """
    try:
        X25519PrivateKey.generate().exchange(X25519PublicKey.from_public_bytes(receiver))
    except ValueError as exc:
        raise InvalidInput(
            f"key to seal to: got {len(receiver)} bytes, expected {KEY_BYTES} bytes that encode a "
            "point of large order"
        ) from exc


def seal(message: bytes, sender: KeyPair, receiver: bytes, purpose: Purpose) -> Sealed:
    """Encrypt a message to an X25519 key, and sign it. Raises `InvalidInput` for an invalid key."""
    check_key(receiver)
    inner = encode([bytes(sender.public), message])
    public = X25519PublicKey.from_public_bytes(receiver)
    ciphertext = _suite().encrypt(inner, public, purpose.info)
    signature = sender.sign(_digest(purpose, receiver, sender.public, ciphertext))
    return Sealed(receiver, sender.public, ciphertext, signature)


class ReceivingKey:
    """A secret X25519 key that opens sealed messages. `str` and `repr` hide the secret.

    The secret must have 32 bytes, otherwise the constructor raises `InvalidInput`.
    """

    __slots__ = ("_key", "public")

    def __init__(self, secret: bytes) -> None:
        if len(secret) != KEY_BYTES:
            raise InvalidInput(f"receiving key: {len(secret)} bytes, expected {KEY_BYTES}")
        self._key = X25519PrivateKey.from_private_bytes(secret)
        self.public = self._key.public_key().public_bytes_raw()

    @classmethod
    def generate(cls) -> Self:
        """Generate a key from the operating system's random source."""
        return cls(secrets.token_bytes(KEY_BYTES))

    def __repr__(self) -> str:
        return f"ReceivingKey({self.public.hex()}, secret=<secret>)"

    def __reduce__(self) -> str:
        raise TypeError("a secret key is never pickled")

    def open(self, sealed: Sealed, purpose: Purpose) -> bytes:
        """Verify a message's signature, and decrypt the message. Raises `Incorrect`."""
        sealed.check(purpose)
        if sealed.receiver != self.public:
            raise Incorrect("sealed message: it is for another receiver")
        try:
            inner = _suite().decrypt(sealed.ciphertext, self._key, purpose.info)
            sender, message = read(
                tuple[XOnlyKey, bytes], decode(inner, max_bytes=MOST, max_depth=2), "sealed message"
            )
        except (InvalidTag, ValueError, GrailError) as exc:
            raise Incorrect("sealed message: it does not open with this key") from exc
        if sender != sealed.sender:
            raise Incorrect(
                "sealed message: its signer is not the sender who encrypted it",
                hint="discard the message: the signer copied it from another sender",
            )
        return message


def _digest(purpose: Purpose, receiver: bytes, sender: XOnlyKey, ciphertext: bytes) -> bytes:
    covered = [purpose.name, purpose.subject, receiver, bytes(sender), ciphertext]
    return tagged_hash("grail/sealed/1", purpose.network + encode(covered))
