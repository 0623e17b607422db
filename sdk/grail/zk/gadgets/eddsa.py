"""Verifies EdDSA signatures (BabyJubJub, Poseidon) in a circuit, such as an oracle's signature.

`grail.crypto.babyjub` makes such signatures, and circomlib's EdDSAPoseidonVerifier accepts them.
Unlike circomlib, this module requires that the key and the nonce are proven to be points of the
curve. For coordinates that are not on the curve, the formula for adding points proves nothing.

A signature is public, so anybody can replay it. To limit replays, the message should name
everything that the signature is meant for: the statement, the app, the network and a time
(docs/internals/protocol.md, section 6).
"""

from __future__ import annotations

from grail.crypto import babyjub as reference
from grail.zk.circuit import Field, as_field, find_circuit
from grail.zk.gadgets.babyjub import Point, times_base
from grail.zk.gadgets.bits import is_zero, to_all_bits, to_bits
from grail.zk.gadgets.integers import UInt
from grail.zk.gadgets.poseidon import poseidon

_SCALAR_BITS = reference.ORDER.bit_length()


def assert_signed(key: Point, message: Field | int, r8: Point, s: Field | int) -> None:
    """Assert that (r8, s) is the key's signature of a field element. This needs 4,987 constraints.

    Create the points with `Point.checked`, which proves that they are on the curve. s must be below
    the subgroup's order. Otherwise anybody could derive a second signature from the first. A key of
    small order is refused, because with such a key one signature is valid for every message (threat
    Z4 in docs/internals/threats.md).

    Raises: Unsatisfied when all values are constants and the signature is invalid.
    """
    message_field = as_field(message)
    scalar = as_field(s)
    circuit = find_circuit(key.x, key.y, message_field, r8.x, r8.y, scalar)
    if circuit is None:
        _constrain_signature(key, message_field, r8, scalar)
        return
    with circuit.open_statement("the signature does not verify", key=key.x, signed=message_field):
        _constrain_signature(key, message_field, r8, scalar)


def _constrain_signature(key: Point, message: Field, r8: Point, s: Field) -> None:
    bits = to_bits(s, _SCALAR_BITS)
    UInt(s, (1 << _SCALAR_BITS) - 1).assert_less(reference.ORDER)
    key_times_8 = key.doubled().doubled().doubled()
    is_zero(key_times_8.x).assert_false()  # in the subgroup only the identity has x = 0
    challenge = poseidon([r8.x, r8.y, key.x, key.y, message])
    times_base(bits).assert_equal(r8 + key_times_8.times(to_all_bits(challenge)))
