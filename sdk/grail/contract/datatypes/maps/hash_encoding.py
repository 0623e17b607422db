"""How `grail.hash` encodes records, lists and None, in circuits, in plain Python and in `verify`.

The structure is hashed apart from the values, so no value that a prover chooses can imitate it.
See docs/internals/protocol.md, section 15.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Sequence
from enum import Enum
from typing import Any, NamedTuple

from grail.contract.datatypes.maps.journal import ID_BITS
from grail.contract.language.running import raise_misuse
from grail.crypto.poseidon import MAX_INPUTS, poseidon
from grail.protocol.charms.app import fe
from grail.runtime.code_origin import SDK, find_origin

HASHED = int.from_bytes(b"hash of an app")
"""First input of a hash of single values, as a domain separator."""

_STRUCTURED = int.from_bytes(b"hash of a structure")
"""First input of each block of a hash that covers a record, a list or None."""

_BLOCK_SIZE = MAX_INPUTS - 2

MAX_DEPTH = 32
"""Maximum number of nested records and lists in a hash."""


class Preimage(NamedTuple):
    """The inputs of a hash. The shape is empty if they are all single values."""

    shape: str
    elements: tuple[int, ...]

    def compute_digest(self) -> int:
        """Return the hash."""
        return absorb(self.shape, self.elements, poseidon) % (1 << ID_BITS)


def absorb[T](shape: str, elements: Sequence[T], compress: Callable[[list[T | int]], T]) -> T:
    """Return a hash before its truncation. `compress` is Poseidon, on integers or in a circuit."""
    if not shape:
        return compress([HASHED, *elements])
    state = compress([_STRUCTURED, fe(b"shape" + shape.encode()), *elements[:_BLOCK_SIZE]])
    for start in range(_BLOCK_SIZE, len(elements), _BLOCK_SIZE):
        state = compress([_STRUCTURED, state, *elements[start : start + _BLOCK_SIZE]])
    return state


def flatten[T](
    parts: Iterable[object],
    get_items: Callable[[Any], Iterable[object] | None],
    split: Callable[[Any], Iterable[T]],
) -> tuple[str, list[T]]:
    """Return the shape and the elements of a hash's arguments. Raises `InvalidInput`.

    `get_items` returns None for a single value, whose elements `split` returns. The shape has the
    number of elements of each value: that of `7, [None, bytes(32)]` is `(1(02))`.
    """
    elements: list[T] = []

    def visit(value: object, depth: int) -> str:
        if value is None:
            return "0"
        items = get_items(value)
        if items is None:
            pieces = list(split(value))
            elements.extend(pieces)
            return str(len(pieces))
        if depth > MAX_DEPTH:
            raise_misuse(
                f"grail.hash got more than {MAX_DEPTH} levels of records and lists",
                "check that no list contains itself, or hash the inner levels first",
            )
        return "(" + "".join([visit(item, depth + 1) for item in items]) + ")"

    return visit(tuple(parts), 0), elements


def read_record_fields(value: Any) -> dict[str, Any] | None:
    """Return the fields of an author's dataclass or `NamedTuple`, and None for any other value."""
    class_ = value.__class__  # `type` of a stored dataclass is the compiler's subclass
    if isinstance(value, Enum | int | str):
        return None
    if isinstance(value, tuple) and hasattr(class_, "_fields"):
        names = class_._fields
    elif dataclasses.is_dataclass(class_):
        names = [field.name for field in dataclasses.fields(class_)]
    else:
        return None
    if any(find_origin(base.__module__) in SDK for base in class_.__mro__):
        return None
    return {name: getattr(value, name) for name in names}


def list_items(value: object) -> list[Any] | None:
    """Return the items of a record, a tuple or a list, and None for any other value."""
    if (fields := read_record_fields(value)) is not None:
        return list(fields.values())
    if isinstance(value, str | bytes | bytearray | memoryview | range | Enum):
        return None
    return list(value) if isinstance(value, Sequence) else None
