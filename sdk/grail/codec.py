"""Canonical CBOR, compact sizes, and a reader for binary formats.

The CBOR encoding is that of RFC 8949, section 4.2.1: shortest forms, definite lengths, map keys
sorted by the bytes of their encodings, and no duplicate keys. The project writes only canonical
CBOR. For any other encoding, `decode` raises `NotCanonical`. The library `cbor2` does the encoding
and decoding, except that the crate encodes the most common values, which is much faster. This
module allows only integers, bytes, text, arrays, maps, true, false and null.
"""

from __future__ import annotations

import io
from collections.abc import Callable, Mapping
from typing import Any, NoReturn

import cbor2

from grail.errors import (
    DecodeError,
    DuplicateKey,
    Indefinite,
    InvalidInput,
    NotCanonical,
    TooDeep,
    TooLarge,
    TrailingBytes,
    Truncated,
)
from grail.native import cbor_simple

MAX_DEPTH = 32
"""Maximum depth of nested values. The protocol's deepest object needs 8."""

MAX_BYTES = 4_000_000
"""Maximum number of bytes. Nothing on the chain is larger: this is a block's weight limit."""

MAX_ITEMS = 131_072
"""Maximum number of items in a message to or from an enclave, at all depths together. A request to
sign a transaction with the maximum number of inputs has 100,000 items."""

MAX_KEY = 1 << 53
"""Limit for integers that are map keys (see `free_keys` of `decode`). Python's hash of an integer
is the integer modulo 2^61 - 1. With larger integers, an attacker could give all keys of a map the
same hash, which makes a dict very slow."""

MAX_KEY_ITEMS = 3
"""Maximum number of items in an array that is a map key. An app's id is such a key, with three
items. Python gives "" and b"" the same hash. So an attacker could mix these two in longer arrays,
and get many keys with equal hashes, which make a dict very slow."""

MAX_INTEGER = 1_024
"""Maximum number of bytes of an integer. Python refuses to print much larger integers."""

_BIGNUM, _WORD = 2, 1 << 64
"""The CBOR tag of integers with more than 64 bits, and the smallest such integer."""

_UNSIGNED, _STRINGS, _CONTAINERS, _MAP, _TAG = 0, (2, 3), (4, 5), 5, 6
"""The major types of CBOR."""

_AS_THEY_ARE = frozenset({bytes, str, bool, type(None)})
"""The types whose values all have exactly one encoding."""


def encode(value: Any, *, any_order: bool = False) -> bytes:
    """Encode None, bools, integers, bytes, text, and lists and maps of these as canonical CBOR.

    Integers from 2^64 on are encoded as bignums (tag 2). Integers below -2^64 are refused. With
    `any_order`, map keys keep their order, as formats of other projects require. Raises
    `InvalidInput`.
    """
    if (raw := cbor_simple(value, MAX_DEPTH)) is not None:
        return raw
    try:
        return cbor2.dumps(_plain(value, 0, any_order))
    except (cbor2.CBOREncodeError, UnicodeEncodeError) as exc:
        raise InvalidInput(f"CBOR: {exc}") from exc


def _plain(value: Any, depth: int, any_order: bool = False) -> Any:
    """Convert a value to plain types with sorted keys, which have only one encoding."""
    if depth >= MAX_DEPTH and isinstance(value, (list, tuple, Mapping)):
        raise InvalidInput(f"CBOR: nested deeper than {MAX_DEPTH}")
    if isinstance(value, (list, tuple)):
        # This test avoids a function call for most items, which are strings or small numbers.
        return [
            item
            if (kind := type(item)) in _AS_THEY_ARE or (kind is int and 0 <= item < _WORD)
            else _plain(item, depth + 1, any_order)
            for item in value
        ]
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, int):
        if value < -_WORD or value.bit_length() > 8 * MAX_INTEGER:
            raise InvalidInput(
                f"CBOR: an integer below -2^64 or of more than {MAX_INTEGER} bytes has no encoding"
            )
        return int(value)
    if isinstance(value, bytes):
        return bytes(value)
    if isinstance(value, str):
        return str(value)
    # The test for a dict comes first, since the test for a Mapping is slow.
    if isinstance(value, dict) or isinstance(value, Mapping):  # noqa: SIM101
        return _ordered(value, depth, any_order) if value else {}
    raise InvalidInput(
        f"CBOR: a {type(value).__name__} has no encoding here",
        hint="use None, bool, int, bytes, str, lists and maps",
    )


def _ordered(value: Mapping[Any, Any], depth: int, any_order: bool) -> dict[Any, Any]:
    keyed = [(_key(_plain(key, depth + 1)), item) for key, item in value.items()]
    if not any_order:
        keyed.sort(key=lambda pair: cbor2.dumps(pair[0]))
    made = {key: _plain(item, depth + 1, any_order) for key, item in keyed}
    if len(made) != len(value):
        raise InvalidInput("CBOR: a map has one key twice")
    return made


def _key(value: Any) -> Any:
    """Convert arrays in map keys to tuples, since keys have to be hashable."""
    if isinstance(value, dict):
        raise InvalidInput("CBOR: a map's key contains a map")
    return tuple(_key(item) for item in value) if isinstance(value, list) else value


def decode(
    raw: bytes,
    *,
    max_bytes: int = MAX_BYTES,
    max_items: int | None = None,
    max_depth: int = MAX_DEPTH,
    free_keys: bool = False,
    any_order: bool = False,
) -> Any:
    """Decode canonical CBOR. Arrays become lists, or tuples in map keys.

    - `max_items`: the maximum number of values at all depths together. It is checked before any
      object is created, since an empty array takes one byte in `raw` and a hundred bytes in memory.
    - `free_keys`: also allows small integers and short arrays as map keys, for the data of apps.
      All keys are checked before any map is created. Without `free_keys`, map keys are text or
      bytes. Python hashes these types with a secret, so an attacker cannot create keys with equal
      hashes.
    - `any_order`: map keys need not be sorted, for formats of other projects

    Raises `Truncated`, `TrailingBytes`, `TooDeep`, `TooLarge`, `NotCanonical` (`Indefinite` for a
    missing length), `DuplicateKey` or `DecodeError`.
    """
    if max_items is not None and max_items < len(raw) <= max_bytes:
        _check_count(raw, max_items)
    value = _loaded(raw, max_bytes, max_depth, free_keys=free_keys)
    try:
        again = encode(value, any_order=any_order)
    except InvalidInput as exc:
        raise DecodeError(str(exc)) from exc
    if again != raw:
        raise NotCanonical("CBOR: these are not the value's canonical bytes")
    return value


def decode_any_form(raw: bytes, *, max_bytes: int, max_depth: int) -> Any:
    """Decode CBOR in any encoding, for devices whose firmware does not write canonical CBOR.

    Tags, floats, duplicate keys, and keys other than text or bytes are still refused. Raises a kind
    of `DecodeError`.
    """
    try:
        return _plain(_loaded(raw, max_bytes, max_depth, any_length=True), 0, any_order=True)
    except InvalidInput as exc:
        raise DecodeError(str(exc)) from exc


def _loaded(
    raw: bytes,
    max_bytes: int,
    max_depth: int,
    *,
    free_keys: bool = False,
    any_length: bool = False,
) -> Any:
    """Decode all bytes, with the strictest options of the library."""
    if len(raw) > max_bytes:
        raise TooLarge(f"CBOR: got {len(raw)} bytes, expected at most {max_bytes}")
    if free_keys:
        _check_keys(raw, min(max_depth, MAX_DEPTH))
    stream = io.BytesIO(raw)
    decoder = cbor2.CBORDecoder(
        stream,
        max_depth=min(max_depth, MAX_DEPTH),
        allow_indefinite=any_length,
        allow_duplicate_keys=False,
        strict_hashable_types=not free_keys,
        semantic_decoders=_TAGS,
        tag_hook=_refuse,
    )
    try:
        value = decoder.decode()
    except DecodeError:
        raise
    except cbor2.CBORDecodeEOF as exc:
        raise Truncated(f"CBOR: the {len(raw)} bytes end inside a value") from exc
    except (cbor2.CBORError, ValueError, TypeError, OverflowError, MemoryError) as exc:
        raise _named(exc) from exc
    if stream.tell() != len(raw):
        raise TrailingBytes(f"CBOR: {len(raw) - stream.tell()} bytes after the value")
    return value


def _check_count(raw: bytes, most: int) -> None:
    """Raise `TooLarge` if there are more items than `most`. Other faults are not detected here."""
    at, size = 0, len(raw)
    for _ in range(most):
        if at >= size:
            return
        major, argument = raw[at] >> 5, raw[at] & 31
        at += 1
        if argument > 23:
            width = 1 << (argument - 24) if argument < 28 else 0
            argument = int.from_bytes(raw[at : at + width], "big")
            at += width
        if major in _STRINGS:
            at += argument
    if at < size:
        raise TooLarge(f"CBOR: more than {most} items")


def _check_keys(raw: bytes, max_depth: int) -> None:
    """Refuse map keys for which an attacker could find equal hashes. Only scans the bytes.

    A key must be an integer below 2^53, a byte or text string, or an array of at most three
    strings.
    """
    at, size = 0, len(raw)
    # These three describe the innermost open container: how many items follow, whether it is a map,
    # and whether it is part of a key. In a map, keys and values alternate, so a key comes next if
    # an even number of items follows.
    left, is_map, in_key = 1, False, False
    open_: list[tuple[int, bool, bool]] = []
    while True:
        while not left:
            if not open_:
                return
            left, is_map, in_key = open_.pop()
        key = in_key or (is_map and not left & 1)
        left -= 1
        if at >= size:
            raise Truncated(f"CBOR: the {size} bytes end inside a value")
        major, argument = raw[at] >> 5, raw[at] & 31
        at += 1
        if argument > 23:
            if argument > 27:
                indefinite = argument == 31 and major < _TAG
                refusal = Indefinite if indefinite else DecodeError
                raise refusal(f"CBOR: the additional information {argument} is not allowed")
            width = 1 << (argument - 24)
            argument = int.from_bytes(raw[at : at + width], "big")
            at += width
        if major in _STRINGS:
            at += argument
        elif major in _CONTAINERS:
            if key and (major == _MAP or in_key or argument > MAX_KEY_ITEMS):
                raise DecodeError(
                    "CBOR: a map's key must not be a map, a nested array, or an array of more "
                    f"than {MAX_KEY_ITEMS} items"
                )
            if len(open_) >= max_depth:
                raise TooDeep(f"CBOR: nested deeper than {max_depth}")
            open_.append((left, is_map, in_key))
            is_map, in_key = major == _MAP, key
            left = 2 * argument if is_map else argument
        elif key and (major != _UNSIGNED or in_key or argument >= MAX_KEY):
            raise DecodeError(
                "CBOR: a map's key is invalid, expected a number below 2^53, bytes or text"
            )
        elif major == _TAG:
            left += 1  # the tag is followed by its value
        if at > size:
            raise Truncated(f"CBOR: the {size} bytes end inside a value")


def _named(exc: Exception) -> DecodeError:
    cause: BaseException | None = exc
    while cause is not None:
        if isinstance(cause, DecodeError):
            return cause
        cause = cause.__cause__ or cause.__context__
    text = str(exc)
    if "nesting depth" in text:
        return TooDeep(f"CBOR: {text}")
    if "indefinite" in text:
        return Indefinite(f"CBOR: {text}")
    if "Duplicate" in text:
        return DuplicateKey(f"CBOR: {text}")
    return DecodeError(f"CBOR: {text}")


def _refuse(*_tagged: object) -> NoReturn:
    raise DecodeError("CBOR: tags are refused, except the tag of large integers")


def _bignum(digits: object, _immutable: object) -> int:
    if not isinstance(digits, bytes):
        raise DecodeError("CBOR: the content of a bignum is not a byte string")
    if len(digits) > MAX_INTEGER:
        raise TooLarge(f"CBOR: an integer of {len(digits)} bytes, expected at most {MAX_INTEGER}")
    return int.from_bytes(digits, "big")


# The tags that the library would interpret: dates, fractions, patterns, addresses, and shared
# references. With shared references, 200 bytes can cause half a minute of work. A test tries all
# tags.
_ACTED_ON = (0, 1, 3, 4, 5, 25, 28, 29, 30, 35, 36, 37, 52, 54, 100, 256, 258, 260, 261, 1004)
_TAGS: dict[int, Callable[[Any, bool], Any]] = {
    **dict.fromkeys((*_ACTED_ON, 43000, 55799), _refuse),
    _BIGNUM: _bignum,
}


def compact_size(n: int) -> bytes:
    """Encode an integer as Bitcoin's compact size, in its shortest form."""
    if 0 <= n < 0xFD:
        return _SHORT[n]
    if not 0 <= n < 1 << 64:
        raise InvalidInput(f"compact size: got {n}, expected 0 to 2^64 - 1")
    for prefix, size in ((0xFD, 2), (0xFE, 4)):
        if n < 1 << (8 * size):
            return bytes([prefix]) + n.to_bytes(size, "little")
    return b"\xff" + n.to_bytes(8, "little")


_SHORT = [bytes([n]) for n in range(0xFD)]


def cs(data: bytes) -> bytes:
    """The compact size of the length of `data`, followed by `data`."""
    return compact_size(len(data)) + data


class Reader:
    """Reads a binary format piece by piece. Raises `Truncated` if the bytes end too early."""

    def __init__(self, raw: bytes, what: str) -> None:
        self._raw = raw
        self._at = 0
        self._what = what

    def take(self, size: int) -> bytes:
        """The next `size` bytes."""
        if size < 0 or self._at + size > len(self._raw):
            left = len(self._raw) - self._at
            raise Truncated(f"{self._what}: {left} bytes left, expected {size}")
        piece = self._raw[self._at : self._at + size]
        self._at += size
        return piece

    def uint(self, size: int) -> int:
        """The next unsigned integer, which has `size` bytes and is little-endian."""
        return int.from_bytes(self.take(size), "little")

    def compact_size(self) -> int:
        """The next compact size. Raises `NotCanonical` if it is not in its shortest form."""
        first = self.uint(1)
        if first < 0xFD:
            return first
        size = {0xFD: 2, 0xFE: 4, 0xFF: 8}[first]
        value = self.uint(size)
        if len(compact_size(value)) != 1 + size:
            raise NotCanonical(
                f"{self._what}: compact size {value} is not in its shortest form ({1 + size} bytes)"
            )
        return value

    def end(self) -> None:
        """Raise `TrailingBytes` if bytes are left."""
        if self._at != len(self._raw):
            raise TrailingBytes(f"{self._what}: {len(self._raw) - self._at} bytes after the end")
