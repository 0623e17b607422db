"""`len(text)`: the number of characters, as in Python.

Python takes nothing but a plain `int` from `__len__`. So while a method runs, the name `len` in its
module stands for `length`.
"""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from weakref import WeakKeyDictionary

from grail.contract.app_class.layout import Layout
from grail.contract.datatypes.bytes32.halves import PIECE_BITS
from grail.contract.datatypes.bytes32.long_texts import LongText
from grail.contract.datatypes.composites.containers import FormedMap
from grail.contract.datatypes.maps import entries
from grail.contract.datatypes.maps.journal import ID_BITS
from grail.contract.datatypes.values import Number, Text
from grail.contract.execution.plain.ids import PlainText
from grail.contract.execution.plain.numbers import Unsigned
from grail.contract.reflection.instructions import summarize_bytecode
from grail.zk.circuit import Field, get_circuit
from grail.zk.gadgets.bits import decompose, is_zero
from grail.zk.gadgets.integers import UInt

NO_TEXT = "the number is no text"


def length(value: Any, /) -> Any:
    """Replace `len`: for an app's string or map, return one of the app's numbers."""
    if isinstance(value, LongText):
        counts = (count_traced_characters(piece, PIECE_BITS) for piece in value.pieces)
        return Number(UInt(sum(counts, Field.constant(0)), value.SIZE))
    if isinstance(value, Text):
        return Number(UInt(count_traced_characters(value.field), 32))
    if isinstance(value, PlainText):
        return Unsigned(count_characters(value.number))
    value = value._get_flat_map() if isinstance(value, FormedMap) else value  # noqa: SLF001
    return entries.count_keys(value) if isinstance(value, entries.Entries) else len(value)


def count_characters(number: int) -> int:
    """Count the bytes that begin a character in UTF-8: all but 0 and 0b10xxxxxx.

    So a number that is no text, which only a dishonest prover can give, also has one length.
    """
    return sum(
        1 for byte in number.to_bytes(number.bit_length() // 8 + 1) if byte and byte >> 6 != 2
    )


def count_traced_characters(text: Field, width: int = ID_BITS) -> Field:
    """Count a string's characters in a circuit, as `count_characters` does."""
    if text.is_constant:
        return Field.constant(count_characters(text.value))
    circuit = get_circuit(text)
    count = Field.constant(0)
    with circuit.open_statement(NO_TEXT):
        bits = decompose(text, width)
        for offset in range(0, width, 8):
            count += (~is_zero(bits.to_number(offset, offset + 8))).field
            if offset + 8 <= width:
                count -= (bits[offset + 7] & ~bits[offset + 6]).field
        return circuit.materialise(count).named(f"len({text.name})" if text.name else "")


_lock = threading.Lock()
_patch_counts = Counter[int]()
"""By the `id` of a module's globals, the number of runs that need `length` in them."""

_scopes: WeakKeyDictionary[Layout, list[dict[str, Any]]] = WeakKeyDictionary()


@contextmanager
def patch_len(layout: Layout) -> Iterator[None]:
    """Bind `len` to `length` in the modules of an app's functions, unless they define it."""
    if layout not in _scopes:
        _scopes[layout] = [
            function.__globals__
            for function in layout.code.reachable
            if "len" in summarize_bytecode(function.__code__).globals
        ]
    with _lock:
        scopes = [scope for scope in _scopes[layout] if scope.setdefault("len", length) is length]
        _patch_counts.update(map(id, scopes))
    try:
        yield
    finally:
        with _lock:
            for scope in scopes:
                _patch_counts[id(scope)] -= 1
                if not _patch_counts[id(scope)]:
                    del _patch_counts[id(scope)]
                    scope.pop("len", None)
