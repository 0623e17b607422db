"""The keys that sign messages and prices, and signature checks in circuits and in Python.

An app stores a key as the Poseidon hash of its point on BabyJubJub. The caller gives the point.
"""

from __future__ import annotations

from functools import lru_cache
from hashlib import sha256

from grail.contract.datatypes.values import Id
from grail.crypto import babyjub
from grail.crypto.poseidon import poseidon
from grail.errors import GrailError
from grail.zk.circuit import Field, get_circuit
from grail.zk.gadgets.babyjub import Point
from grail.zk.gadgets.eddsa import assert_signed


class PublicKey(Id):
    """The key with which a wallet signs messages: `wallet.public_key(app)`."""


def hash_public_key(public: babyjub.Point) -> int:
    """Return the number by which apps know a key."""
    return poseidon([public.x, public.y])


def derive_storable_key(secret: bytes) -> babyjub.SigningKey:
    """Derive a key whose number fits a field's 253 bits. A third of all hashes are longer."""
    key = babyjub.SigningKey(secret)
    while hash_public_key(key.public) >> 253:
        secret = sha256(secret).digest()
        key = babyjub.SigningKey(secret)
    return key


def constrain_signatures(
    message: str, *signatures: tuple[Field, tuple[Field, Field, Field, Field, Field]]
) -> None:
    """Constrain each digest to be signed. It comes with the key's x and y, and R's x, y and s."""
    with get_circuit(signatures[0][0], *signatures[0][1]).open_statement(message):
        for digest, (x, y, rx, ry, s) in signatures:
            assert_signed(Point.checked(x, y), digest, Point.checked(rx, ry), s)


@lru_cache(maxsize=256, typed=True)  # all calls of a block bring the same prices
def is_valid_signature(digest: int, x: int, y: int, rx: int, ry: int, s: int) -> bool:  # noqa: PLR0917
    """Return whether these numbers satisfy the constraints of `constrain_signatures`."""
    try:
        babyjub.verify(babyjub.Point(x, y), digest, babyjub.Signature(babyjub.Point(rx, ry), s))
    except GrailError:
        return False
    return True
