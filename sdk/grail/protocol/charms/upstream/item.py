"""Reads and writes CBOR as the Charms project does: it reads many encodings, and writes one.

A proof of Charms does not cover the bytes on the chain. It covers the bytes that Charms' CBOR
library writes after it has read them. The library writes integers, lengths and floats in their
shortest form, and maps in the order in which it read them. The type `Item` therefore preserves the
order, repeated keys and tags.
"""

from __future__ import annotations

import math
import struct
from dataclasses import dataclass
from typing import Any

from grail.codec import Reader
from grail.errors import DecodeError, TooDeep

MAX_DEPTH = 128
"""Maximum depth of nested items. Charms' own limit is 256. Real spells have a depth of
approximately 8."""

UINT, NINT, BYTES, TEXT, ARRAY, MAP, TAG, SIMPLE = range(8)
"""The major types of CBOR."""

_INDEFINITE = 31
_BREAK = 0xFF
_FLOATS = {25: ">e", 26: ">f", 27: ">d"}
_BIGNUMS = (2, 3)


@dataclass(frozen=True, slots=True)
class Pairs:
    """A map: its keys and values in order. Keys can be repeated."""

    items: tuple[tuple[Item, Item], ...]


@dataclass(frozen=True, slots=True)
class Tagged:
    """A value with a tag."""

    tag: int
    value: Item


class Unsized(tuple[Any, ...]):
    """An array that was written without its length. Charms accepts it only in some places."""

    __slots__ = ()


Item = None | bool | int | float | bytes | str | tuple[Any, ...] | Pairs | Tagged
"""A CBOR value. Arrays are tuples."""


def read(raw: Reader, depth: int = 0) -> Item:
    """Read the next item. Raises `Truncated`, `TooDeep` or `DecodeError`."""
    if depth > MAX_DEPTH:
        raise TooDeep(f"spell: nested deeper than {MAX_DEPTH}")
    item = _read_item(raw, raw.uint(1), depth)
    if item is _END:
        raise DecodeError("spell: a break code is outside an item of indefinite length")
    return item  # type: ignore[return-value]  # `_END` is excluded above


class _End:
    """Marks the end of an array or map of unknown length."""


_END = _End()


def _read_item(raw: Reader, first: int, depth: int) -> Item | _End:
    if first == _BREAK:
        return _END
    major, info = first >> 5, first & 31
    if major == SIMPLE:
        return _read_simple(raw, info)
    length = _read_argument(raw, major, info)
    if length is None:
        items: list[Item] = []
        while (item := _read_next_item(raw, depth)) is not _END:
            items.append(item)  # type: ignore[arg-type]  # `_END` is excluded above
        if major == MAP and len(items) % 2:
            raise DecodeError("spell: a map's last key has no value")
        return _to_pairs(items) if major == MAP else Unsized(items)
    if major == UINT:
        return length
    if major in (BYTES, TEXT):
        data = raw.take(length)
        return _decode_text(data) if major == TEXT else data
    if major == NINT:
        return -1 - length
    if major == TAG:
        return _apply_tag(length, read(raw, depth + 1))
    # The list grows only as items are read, so a huge false length allocates no memory.
    items = [read(raw, depth + 1) for _ in range(length << (major == MAP))]
    return _to_pairs(items) if major == MAP else tuple(items)


def _read_next_item(raw: Reader, depth: int) -> Item | _End:
    if depth >= MAX_DEPTH:
        raise TooDeep(f"spell: nested deeper than {MAX_DEPTH}")
    return _read_item(raw, raw.uint(1), depth + 1)


def _to_pairs(items: list[Item]) -> Pairs:
    return Pairs(tuple(zip(items[::2], items[1::2], strict=True)))


def _read_argument(raw: Reader, major: int, info: int) -> int | None:
    if info < 24:
        return info
    if info < 28:
        return int.from_bytes(raw.take(1 << (info - 24)), "big")
    if info == _INDEFINITE and major in (ARRAY, MAP):
        return None
    raise DecodeError(f"spell: additional information {info} is not allowed in this CBOR item")


def _read_simple(raw: Reader, info: int) -> Item:
    if info in (20, 21):
        return info == 21
    if info == 22:  # null. Charms reads "undefined" as null too, but this module refuses it
        return None
    if info in _FLOATS:
        number: float = struct.unpack(_FLOATS[info], raw.take(1 << (info - 24)))[0]
        return number
    raise DecodeError(f"spell: simple value {info} of CBOR is not allowed")


def _decode_text(raw: bytes) -> str:
    try:
        return raw.decode()
    except UnicodeDecodeError as exc:
        raise DecodeError("spell: a text string is not UTF-8") from exc


def _apply_tag(tag: int, value: Item) -> Item:
    """Apply a tag. As in Charms, a bignum that fits into 64 bits becomes a plain integer."""
    if tag in _BIGNUMS and isinstance(value, bytes):
        digits = value.lstrip(b"\x00") if len(value) <= 16 else value
        if len(digits) <= 8:
            number = int.from_bytes(digits, "big")
            return number if tag == _BIGNUMS[0] else -1 - number
        return Tagged(tag, digits)
    return Tagged(tag, value)


def untagged(item: Item) -> Item:
    """The value without its tags. Charms ignores tags wherever it expects a specific type."""
    while isinstance(item, Tagged):
        item = item.value
    return item


def head(major: int, argument: int) -> bytes:
    """The first bytes of an item: its type and its length, in the shortest form."""
    if argument < 24:
        return bytes([major << 5 | argument])
    width = next(width for width in (1, 2, 4, 8) if argument < 1 << (8 * width))
    return bytes([major << 5 | 23 + width.bit_length()]) + argument.to_bytes(width, "big")


def write(item: Item) -> bytes:
    """Write an item in the form that Charms writes."""
    match item:
        case None:
            return b"\xf6"
        case bool():
            return b"\xf5" if item else b"\xf4"
        case int():
            return head(UINT, item) if item >= 0 else head(NINT, -1 - item)
        case float():
            return _encode_float(item)
        case bytes():
            return head(BYTES, len(item)) + item
        case str():
            raw = item.encode()
            return head(TEXT, len(raw)) + raw
        case tuple():
            return head(ARRAY, len(item)) + b"".join(map(write, item))
        case Pairs(items):
            return head(MAP, len(items)) + b"".join(write(k) + write(v) for k, v in items)
        case Tagged(tag, value):
            return head(TAG, tag) + write(value)


def _encode_float(value: float) -> bytes:
    if math.isnan(value):
        return b"\xf9\x7e\x00"
    for info, form in _FLOATS.items():
        try:
            raw = struct.pack(form, value)
        except OverflowError:
            continue
        if struct.unpack(form, raw)[0] == value:
            return bytes([SIMPLE << 5 | info]) + raw
    raise AssertionError("a double holds every float")


def plain(item: Item) -> Any:
    """Convert an item to values that JSON allows. Byte strings become hexadecimal."""
    match item:
        case bytes():
            return item.hex()
        case Pairs(items):
            return {str(plain(key)): plain(value) for key, value in items}
        case Tagged(tag, value):
            return {f"tag {tag}": plain(value)}
        case tuple():
            return [plain(one) for one in item]
        case float() if not math.isfinite(item):
            return str(item)
        case _:
            return item
