"""What is sealed to a group's key opens by the parts of a quorum, and each part proves whose it is."""

from __future__ import annotations

from dataclasses import replace
from itertools import combinations

import pytest
from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st
from scenarios.ceremonies import generated

from grail.crypto import frost
from grail.crypto.frost import Share
from grail.crypto.schnorr import KeyPair
from grail.errors import InvalidInput, PartInvalid
from grail.types import XOnlyKey

SHARES = generated(5, 3)
GROUP = SHARES[1].group
KEY, CONTEXT = KeyPair(b"\x07" * 32), b"a network"


def part(seat: int) -> bytes:
    return SHARES[seat].part(KEY.public, CONTEXT)


def test_any_quorum_finds_what_the_writer_computed() -> None:
    parts = {seat: part(seat) for seat in SHARES}
    for seats in combinations(parts, 3):
        assert frost.joined(GROUP, {seat: parts[seat] for seat in seats}) == KEY.shared(GROUP.key)
    assert frost.joined(GROUP, parts) == KEY.shared(GROUP.key)
    with pytest.raises(InvalidInput, match="parts of 2 members, expected at least 3"):
        frost.joined(GROUP, {1: parts[1], 2: parts[2]})


def test_a_group_of_one() -> None:
    alone = Share.alone()
    made = alone.part(KEY.public, CONTEXT)
    frost.check_part(alone.group, 1, KEY.public, CONTEXT, made)
    assert frost.joined(alone.group, {1: made}) == KEY.shared(alone.group.key)


def test_Z15_a_part_for_something_else() -> None:
    """The proof covers the member, the group, its quorum, the key and the context."""
    made = part(1)
    frost.check_part(GROUP, 1, KEY.public, CONTEXT, made)
    others = generated(5, 2)[1].group
    same_shares = replace(GROUP)
    object.__setattr__(same_shares, "quorum", 4)
    for group, seat, key, context in (
        (others, 1, KEY.public, CONTEXT),
        (same_shares, 1, KEY.public, CONTEXT),
        (GROUP, 2, KEY.public, CONTEXT),
        (GROUP, 1, KeyPair(b"\x08" * 32).public, CONTEXT),
        (GROUP, 1, KEY.public, b"another"),
    ):
        with pytest.raises(PartInvalid, match=f"seat {seat}: its part does not hold"):
            frost.check_part(group, seat, key, context, made)


@settings(max_examples=sample_size(60))
@given(st.data())
def test_any_changed_byte_is_refused(data: st.DataObject) -> None:
    raw = bytearray(part(2))
    raw[data.draw(st.integers(0, len(raw) - 1))] ^= data.draw(st.integers(1, 255))
    with pytest.raises(PartInvalid):
        frost.check_part(GROUP, 2, KEY.public, CONTEXT, bytes(raw))


@pytest.mark.parametrize("size", [0, 32, 96, 98])
def test_a_part_of_another_length(size: int) -> None:
    made = (part(1) + b"\x00")[:size]
    with pytest.raises(PartInvalid):
        frost.check_part(GROUP, 1, KEY.public, CONTEXT, made)
    with pytest.raises(PartInvalid):
        frost.joined(GROUP, {1: made, 2: part(2), 3: part(3)})


def test_keys_and_seats_that_are_none() -> None:
    off_the_curve = XOnlyKey(b"\xff" * 32)
    with pytest.raises(InvalidInput, match="on the curve"):
        SHARES[1].part(off_the_curve, CONTEXT)
    with pytest.raises(InvalidInput, match="on the curve"):
        KEY.shared(off_the_curve)
    with pytest.raises(InvalidInput, match="seat 9 has no share"):
        frost.check_part(GROUP, 9, KEY.public, CONTEXT, part(1))
