"""Splits the bytes of a block into its transactions."""

from __future__ import annotations

from grail.bitcoin.spv import HEADER_SIZE
from grail.errors import TrailingBytes, Truncated


def transactions(block: bytes) -> list[bytes]:
    """The bytes of each transaction (BIP 144), in the order of the block. They are not validated.

    Raises `Truncated` or `TrailingBytes`.
    """
    found = []
    try:
        count, at = _number(block, HEADER_SIZE)
        for _ in range(count):
            start, at = at, _end(block, at)
            found.append(block[start:at])
    except IndexError:
        at = len(block) + 1
    if at > len(block):
        raise Truncated(f"block: truncated at {len(block)} bytes, in transaction {len(found) + 1}")
    if at < len(block):
        raise TrailingBytes(f"block: {len(block) - at} bytes after its last transaction")
    return found


def _end(raw: bytes, at: int) -> int:
    """The offset after the transaction that begins at `at`. Raises `IndexError`."""
    segwit = raw[at + 4] == 0
    inputs, at = _number(raw, at + (6 if segwit else 4))
    for _ in range(inputs):
        size, at = _number(raw, at + 36)
        at += size + 4
    outputs, at = _number(raw, at)
    for _ in range(outputs):
        size, at = _number(raw, at + 8)
        at += size
    for _ in range(inputs if segwit else 0):
        items, at = _number(raw, at)
        for _ in range(items):
            size, at = _number(raw, at)
            at += size
    return at + 4


def _number(raw: bytes, at: int) -> tuple[int, int]:
    """Read the compact size at `at`. Returns it and the offset of the next byte."""
    first = raw[at]
    if first < 0xFD:
        return first, at + 1
    end = at + 1 + (2 << first - 0xFD)
    return int.from_bytes(raw[at + 1 : end], "little"), end
