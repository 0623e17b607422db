"""Reads the first bytes of a spell's proof, to recognise the spell's format.

A spell is the part of a transaction that moves tokens and app states. Grail Pro takes its layout
from the Charms project. Charms accepts CBOR in many forms: with tags, with indefinite lengths, and
with arrays of integers in place of byte strings. This module accepts the same forms. It reads the
data once and builds no objects, so the time for hostile data grows only with its length (threat
C20).
"""

from __future__ import annotations

from grail.codec import Reader
from grail.errors import DecodeError

BYTES, ARRAY, MAP, TAG, SIMPLE = 2, 4, 5, 6, 7
INDEFINITE = 31


def proof_prefix(raw: bytes, size: int) -> bytes | None:
    """The first `size` bytes of the proof in `[spell, proof]`. Returns None for other payloads."""
    payload = Reader(raw, "payload")
    try:
        major, length = _read_head(payload)
        if major != ARRAY or length not in (2, None):
            return None
        _skip_item(payload)
        return _read_prefix(payload, size)
    except DecodeError:
        return None


def _read_head(payload: Reader) -> tuple[int, int | None]:
    """Read an item's head. Returns its major type and its argument.

    Tags are skipped. The argument is None for an indefinite length.
    """
    while True:
        first = payload.uint(1)
        major, info = first >> 5, first & 31
        if info < 24:
            argument: int | None = info
        elif info < 28:
            argument = int.from_bytes(payload.take(1 << (info - 24)), "big")
        elif info == INDEFINITE and major not in (0, 1, TAG):
            argument = None
        else:
            raise DecodeError("payload: an item has a length code that CBOR reserves")
        if major != TAG:
            return major, argument


def _skip_item(payload: Reader) -> None:
    stack: list[int | None] = []  # a stack of the items left in each enclosing container
    remaining: int | None = 1
    while True:
        while remaining == 0:
            if not stack:
                return
            remaining = stack.pop()
        major, argument = _read_head(payload)
        if major == SIMPLE and argument is None:  # the end of an indefinite container
            if remaining is not None:
                raise DecodeError("payload: a break code is outside an item of indefinite length")
            remaining = stack.pop()
            continue
        if remaining is not None:
            remaining -= 1
        if major in (BYTES, BYTES + 1) and argument is not None:
            payload.take(argument)
        elif major in (BYTES, BYTES + 1):
            stack.append(remaining)
            remaining = None
        elif major in (ARRAY, MAP):
            stack.append(remaining)
            remaining = None if argument is None else argument * (1 + (major == MAP))


def _read_prefix(payload: Reader, size: int) -> bytes | None:
    """The first `size` bytes of a byte string, or of an array of small integers."""
    major, length = _read_head(payload)
    if major == BYTES and length is not None:
        return payload.take(min(size, length))
    if major not in (BYTES, ARRAY):
        return None
    prefix = bytearray()
    count = 0
    while len(prefix) < size and count != length:
        item, argument = _read_head(payload)
        count += 1
        if argument is None:  # the break code ends an item of indefinite length
            break
        if major == BYTES and item == BYTES:
            prefix += payload.take(argument)
        elif major == ARRAY and item == 0 and argument < 256:
            prefix.append(argument)
        else:
            return None
    return bytes(prefix[:size])
