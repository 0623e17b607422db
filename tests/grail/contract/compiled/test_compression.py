"""Packing loses nothing, and both formats are unpacked within limits."""

from __future__ import annotations

import hashlib
import lzma
import random
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from grail.contract.compiled import compression
from grail.contract.compiled.compression import MAX_UNPACKED, hash_unpacked, pack, unpack, zstd
from grail.errors import DecodeError

REPEATING = st.lists(st.tuples(st.binary(), st.integers(0, 20_000)), max_size=4).map(
    lambda runs: b"".join(run * times for run, times in runs)
)
BOTH = pytest.mark.parametrize(
    "whole", [pack(b"some text" * 9), lzma.compress(b"some text" * 9, preset=0)], ids=["zstd", "xz"]
)


@given(REPEATING)
def test_any_bytes_come_back(raw: bytes) -> None:
    whole = pack(raw)
    assert zstd.decompress(whole) == unpack(whole) == raw
    assert hash_unpacked(whole) == hashlib.sha256(raw).digest()


@given(REPEATING)
def test_what_released_versions_packed_is_read(raw: bytes) -> None:
    assert unpack(lzma.compress(raw, preset=0)) == raw


def test_a_description_that_only_xz_packs_small_enough_is_packed_so(monkeypatch) -> None:
    chance = random.Random(1)
    numbers = [chance.randbytes(32) for _ in range(50)]
    raw = b"".join(at.to_bytes(4, "little") + chance.choice(numbers) for at in range(20_000))
    monkeypatch.setattr(compression, "MAX_PACKED", len(pack(raw)) - 1)
    assert lzma.decompress(pack(raw)) == raw


@BOTH
def test_both_formats_must_be_complete(whole: bytes) -> None:
    for odd in (*(whole[:size] for size in range(len(whole))), whole + b"x", whole + whole):
        with pytest.raises(DecodeError):
            unpack(odd)


@BOTH
@given(st.integers(0, 99), st.binary(max_size=4), st.integers(0, 4))
def test_damaged_bytes_raise_no_other_error(whole: bytes, at: int, new: bytes, cut: int) -> None:
    with suppress(DecodeError):
        hash_unpacked(whole[:at] + new + whole[at + cut :])


def test_a_few_bytes_of_zstandard_cannot_take_much_time_or_memory() -> None:
    with pytest.raises(DecodeError, match="too long"):
        hash_unpacked(zstd.compress(bytes(MAX_UNPACKED + 1), 1))
    greedy = zstd.ZstdCompressor(options={zstd.CompressionParameter.window_log: 26})
    with pytest.raises(DecodeError, match="too much memory"):
        hash_unpacked(greedy.compress(b"x") + greedy.flush())
