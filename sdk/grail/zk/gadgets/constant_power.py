"""A constant to the power of an unknown integer."""

from __future__ import annotations

from functools import lru_cache

from grail.zk.circuit import Field
from grail.zk.gadgets import wide
from grail.zk.gadgets.bits import decompose, is_zero
from grail.zk.gadgets.integers import UInt
from grail.zk.gadgets.signed import LIMIT, SInt


@lru_cache(64)
def find_max_exponent(base: int) -> int:
    """Return the largest exponent whose power fits. Only a negative base has signed powers."""
    if abs(base) <= 1:
        return wide.MAX_UINT
    results = range(-LIMIT, LIMIT) if base < 0 else range(wide.MAX_UINT + 1)
    exponent = 0
    while base ** (exponent + 1) in results:
        exponent += 1
    return exponent


def constrain_power(base: int, exponent: UInt) -> UInt | SInt:
    """Return `base ** exponent`. Rejects an exponent above `find_max_exponent`."""
    if base == 0:
        return UInt(is_zero(exponent.field).field, 1)
    limit = min(exponent.bound, find_max_exponent(base))
    bit_count = max(limit.bit_length(), 1)
    if exponent.bound > limit:
        # A negative difference wraps to just below the field's modulus, and fails this check.
        headroom = limit - exponent.field
        wide.narrow_to_bits(headroom, bit_count, wide.TOO_LARGE, exponent=exponent.field)
    # With that limit, no product wraps around, so none needs its own range check.
    power = Field.constant(1)
    square = base
    for bit in decompose(exponent.field, bit_count):
        power *= bit.field * (square - 1) + 1
        square *= square
    magnitude = abs(base) ** limit
    if base < 0:
        return SInt(power, -magnitude, min(magnitude, LIMIT - 1))
    return UInt(power, magnitude)
