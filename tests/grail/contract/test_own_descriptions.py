"""The compiler reads a description from its own cache without holding it several times."""

import tracemalloc

import pytest

from grail import codec
from grail.contract.compiled import compression
from grail.errors import DecodeError


def test_a_large_description_is_in_memory_less_than_twice():
    value = [1, "app", 2**200, [[n, bytes([n]) * 1_000_003] for n in range(12)]]
    packed = compression.pack(codec.encode(value))
    tracemalloc.start()
    try:
        found = compression.decode_trusted(packed)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert found == value
    assert peak < 2 * 12_000_000


@pytest.mark.parametrize("end", [0, 3, -9])
def test_a_damaged_description_is_refused(end):
    with pytest.raises(DecodeError):
        compression.decode_trusted(compression.pack(codec.encode([*range(999)]))[:end])
