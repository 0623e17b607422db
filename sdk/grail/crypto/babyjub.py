"""BabyJubJub (EIP-2494), an elliptic curve for circuits, and EdDSA signatures over it.

The curve is a * x^2 + y^2 = 1 + d * x^2 * y^2 over BN254's scalar field. An EdDSA signature covers
one field element, usually a Poseidon hash. Keys, nonces and encoded points are the same as in
iden3's circomlibjs, so an oracle can sign with either library. `grail.zk.gadgets.eddsa` verifies
the same signatures in a circuit.
"""

from __future__ import annotations

import secrets
from dataclasses import dataclass
from typing import Self

from grail import native
from grail.errors import DecodeError, InvalidInput, NotCanonical, ProofInvalid, SignatureInvalid

A, D = 168_700, 168_696
"""The curve's coefficients a and d."""

ORDER = 2736030358979909402780800718157159386076813972158567259200215660948447373041
"""The prime order of the subgroup that `BASE` generates. The curve has 8 times as many points."""


@dataclass(frozen=True, slots=True)
class Point:
    """A point of the curve. Raises `InvalidInput` for coordinates that are not on the curve."""

    x: int
    y: int

    def __post_init__(self) -> None:
        try:
            native.babyjub_pack((self.x, self.y))
        except DecodeError as exc:
            raise InvalidInput(str(exc)) from None

    def __add__(self, other: Point) -> Point:
        return Point(*native.babyjub_add((self.x, self.y), (other.x, other.y)))

    def times(self, number: int) -> Point:
        """Multiply the point by a number. Raises `InvalidInput` for a number outside [0, 2^256)."""
        return Point(*native.babyjub_times((self.x, self.y), number))

    def pack(self) -> bytes:
        """Encode the point as 32 bytes: y, little-endian, with the sign of x in the top bit."""
        return native.babyjub_pack((self.x, self.y))

    @classmethod
    def unpack(cls, raw: bytes) -> Self:
        """Decode a point from 32 bytes. Raises `DecodeError` or `NotCanonical`."""
        return cls(*native.babyjub_unpack(raw))


BASE = Point(
    5299619240641551281634865583518297030282874472190772894086521144482721001553,
    16950150798460657717958625567821834550301663161624707787222815936182638968203,
)
"""The generator of the subgroup. Circomlib calls it Base8."""


@dataclass(frozen=True, slots=True)
class Signature:
    """An EdDSA signature. It is valid if S * BASE = R8 + 8 * H(R8, key, message) * key."""

    r8: Point
    s: int

    def pack(self) -> bytes:
        """Encode the signature as 64 bytes: R8, then S, little-endian. Raises `InvalidInput`."""
        if not 0 <= self.s < ORDER:
            raise InvalidInput("EdDSA signature: S is not below the order of the subgroup")
        return self.r8.pack() + self.s.to_bytes(32, "little")

    @classmethod
    def unpack(cls, raw: bytes) -> Self:
        """Decode the bytes that `pack` returned. Raises `DecodeError` or `NotCanonical`."""
        if len(raw) != 64:
            raise DecodeError(f"EdDSA signature: got {len(raw)} bytes, expected 64")
        s = int.from_bytes(raw[32:], "little")
        if s >= ORDER:
            raise NotCanonical("EdDSA signature: S is not below the order of the subgroup")
        return cls(Point.unpack(raw[:32]), s)


class SigningKey:
    """A secret key of 32 bytes, and its public key. `str` and `repr` hide the secret."""

    __slots__ = ("_secret", "public")

    def __init__(self, secret: bytes) -> None:
        self.public = Point(*native.eddsa_public_key(secret))
        self._secret = bytes(secret)

    @classmethod
    def generate(cls) -> Self:
        """Generate a key from the operating system's random source."""
        return cls(secrets.token_bytes(32))

    def __repr__(self) -> str:
        return f"SigningKey(public={self.public.pack().hex()}, secret=<secret>)"

    def __deepcopy__(self, _memo: object) -> Self:
        return self  # it never changes

    def __reduce__(self) -> str:
        raise TypeError("a secret key is never pickled")

    def sign(self, message: int) -> Signature:
        """Sign one field element deterministically. Raises `InvalidInput`."""
        x, y, s = native.eddsa_sign(self._secret, message)
        return Signature(Point(x, y), s)


def verify(public: Point, message: int, signature: Signature) -> None:
    """Raise `SignatureInvalid` unless the signature is valid for this key and message.

    Keys of small order are refused too, because one signature would be valid for every message.
    Raises `InvalidInput` if the message is not a field element.
    """
    r8 = (signature.r8.x, signature.r8.y)
    try:
        native.eddsa_verify((public.x, public.y), message, r8, signature.s)
    except ProofInvalid as exc:
        raise SignatureInvalid(str(exc)) from None
