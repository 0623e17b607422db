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

from grail.contract.bytes32.halves import PIECE_BITS
from grail.contract.bytes32.long_texts import LongText
from grail.contract.forms.containers import FormedMap
from grail.contract.held import Layout
from grail.contract.maps import entries
from grail.contract.maps.journal import ID_BITS
from grail.contract.plain.ids import PlainText
from grail.contract.plain.numbers import Unsigned
from grail.contract.reflection.instructions import summary
from grail.contract.values import Number, Text
from grail.zk.circuit import Field, existing_circuit
from grail.zk.gadgets.bits import decompose, is_zero
from grail.zk.gadgets.integers import UInt

NO_TEXT = "the number is no text"


def length(value: Any, /) -> Any:
    """As `len`. For a text or a map of the app, the result is a number of the app."""
    if isinstance(value, LongText):
        counts = (characters(each, PIECE_BITS) for each in value.pieces)
        return Number(UInt(sum(counts, Field.constant(0)), value.SIZE))
    if isinstance(value, Text):
        return Number(UInt(characters(value.field), 32))
    if isinstance(value, PlainText):
        return Unsigned(_count(value.number))
    value = value._whole() if isinstance(value, FormedMap) else value  # noqa: SLF001
    return entries.count(value) if isinstance(value, entries.Entries) else len(value)


def _count(number: int) -> int:
    """Count the bytes that begin a character in UTF-8: all but 0 and 0b10xxxxxx.

    So a number that is no text, which only a dishonest prover can give, also has one length.
    """
    return sum(
        1 for byte in number.to_bytes(number.bit_length() // 8 + 1) if byte and byte >> 6 != 2
    )


def characters(text: Field, width: int = ID_BITS) -> Field:
    """Return what `_count` does, in a circuit."""
    if text.is_constant:
        return Field.constant(_count(text.value))
    circuit, count = existing_circuit(text), Field.constant(0)
    with circuit.statement(NO_TEXT):
        bits = decompose(text, width)
        for at in range(0, width, 8):
            count += (~is_zero(bits.number(at, at + 8))).field
            if at + 8 <= width:
                count -= (bits[at + 7] & ~bits[at + 6]).field
        return circuit.materialise(count).named(f"len({text.name})" if text.name else "")


_lock = threading.Lock()
_users = Counter[int]()
"""By the `id` of a module's globals, the number of runs that need `length` in them."""

_scopes: WeakKeyDictionary[Layout, list[dict[str, Any]]] = WeakKeyDictionary()


@contextmanager
def as_len(layout: Layout) -> Iterator[None]:
    """Let `len` be `length` in the modules of an app's functions, unless they have their own."""
    if layout not in _scopes:
        _scopes[layout] = [
            function.__globals__
            for function in layout.code.reachable
            if "len" in summary(function.__code__).globals
        ]
    with _lock:
        scopes = [each for each in _scopes[layout] if each.setdefault("len", length) is length]
        _users.update(map(id, scopes))
    try:
        yield
    finally:
        with _lock:
            for each in scopes:
                _users[id(each)] -= 1
                if not _users[id(each)]:
                    del _users[id(each)]
                    each.pop("len", None)
