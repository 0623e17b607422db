"""BIP 340: tagged hashes, keys and signatures. libsecp256k1 does the arithmetic.

The project signs digests of the form H(tag, network id || message), and each type of message has a
tag of its own. So a signature is valid only for one type of message and one network.
"""

from __future__ import annotations

import hashlib
import secrets
from functools import lru_cache

from grail import native
from grail.errors import InvalidInput, SignatureInvalid
from grail.types import XOnlyKey

NUMS = XOnlyKey.from_hex("50929b74c1a04954b78b4b6035e97a5e078a5a0f28ec96d547bfee9ace803ac0")
"""The point H of BIP 341, whose secret nobody knows. It is the taproot internal key if the
operators have no common key."""


@lru_cache(maxsize=256)
def _tag(tag: str) -> bytes:
    digest = hashlib.sha256(tag.encode()).digest()
    return digest + digest


def tagged_hash(tag: str, message: bytes) -> bytes:
    """H(tag, m) of BIP 340: SHA-256(SHA-256(tag) || SHA-256(tag) || m)."""
    return hashlib.sha256(_tag(tag) + message).digest()


class KeyPair:
    """A secret key and its x-only public key. `str` and `repr` hide the secret."""

    __slots__ = ("_secret", "public")

    def __init__(self, secret: bytes) -> None:
        self._keep(native.SigningKey.of(secret))

    def _keep(self, secret: native.SigningKey) -> None:
        self._secret = secret
        self.public = XOnlyKey(secret.public)

    @classmethod
    def generate(cls) -> KeyPair:
        """Generate a key from the operating system's random source."""
        return cls(secrets.token_bytes(32))

    def __repr__(self) -> str:
        return f"KeyPair(public={self.public}, secret=<secret>)"

    def __reduce__(self) -> str:
        raise TypeError("a secret key is never pickled")

    def sign(self, digest: bytes) -> bytes:
        """Return a signature of 64 bytes over a digest of 32 bytes. Raises `InvalidInput`."""
        return self._secret.sign(digest, secrets.token_bytes(32))

    def tweaked(self, tweak: bytes) -> KeyPair:
        """Return the key pair of the output key P + tweak*G (BIP 341, `taproot_tweak_seckey`).

        Raises `InvalidInput` if the tweak is not below the order of the curve. If the tweak is a
        hash, the probability of this is 2^-128.
        """
        pair = KeyPair.__new__(KeyPair)
        pair._keep(self._secret.tweaked(tweak))  # noqa: SLF001 - the same class
        return pair

    def shared(self, key: XOnlyKey) -> bytes:
        """Return the Diffie-Hellman secret with the owner of `key`. Raises `InvalidInput`."""
        return self._secret.shared(key)


def tweaked_key(key: XOnlyKey, tweak: bytes) -> XOnlyKey:
    """Return the public key P + tweak*G, where P has an even y (BIP 341). Raises `InvalidInput`."""
    return XOnlyKey(native.xonly_tweaked(key, tweak))


@lru_cache(maxsize=4096)  # errors are not cached, only valid signatures
def verify(key: XOnlyKey, digest: bytes, signature: bytes) -> None:
    """Raise `SignatureInvalid` unless the signature is valid for this key and digest (BIP 340).

    Valid signatures are cached, because many messages repeat the same signed votes of operators.
    Raises `InvalidInput` if the key or the digest does not have 32 bytes.
    """
    for what, value in (("x-only key", key), ("digest", digest)):
        if len(value) != 32:
            raise InvalidInput(f"{what}: got {len(value)} bytes, expected 32")
    try:
        native.schnorr_verify(key, digest, signature)
    except InvalidInput:
        raise SignatureInvalid(f"key {key.hex()} is not on the curve") from None
    except SignatureInvalid:
        raise SignatureInvalid(f"signature does not verify for key {key.hex()}") from None
