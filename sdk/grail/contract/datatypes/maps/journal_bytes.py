"""Encodes the maps and events of an app's description as plain CBOR values.

Anybody can write a description. So the readers check every size on which a wallet's work depends.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from grail.contract.datatypes.bytes32.halves import count_elements
from grail.contract.datatypes.maps.journal import (
    BITS,
    MAX_DEPTH,
    MAX_KINDS,
    MAX_PARTS,
    Column,
    EventShape,
    Journal,
    MapShape,
    RemovingShape,
)
from grail.contract.datatypes.maps.witness import MAX_ACCESSES, Access
from grail.errors import DecodeError

MAX_INITIAL_ENTRY_BYTES = 16_000_000
"""Maximum number of bytes in the first entries of all maps of an app."""

MAX_TERMS = 1_024
"""Maximum number of wires in the sum that gives a part of a key or a value."""


def write_journal(journal: Journal) -> list[Any]:
    """Return `[maps, events, words]`."""
    maps = [
        [
            shape.name,
            _encode_columns(shape.keys),
            _encode_columns(shape.values),
            shape.is_set,
            shape.depth,
            shape.first,
            *[True] * shape.removes,
        ]
        for shape in journal.maps
    ]
    return [
        maps,
        [[event.name, _encode_columns(event.columns)] for event in journal.events],
        journal.words,
    ]


def _encode_columns(columns: Sequence[Column]) -> list[Any]:
    return [[column.name, column.means, column.type, column.zero] for column in columns]


def read_journal(
    value: Any, main_fields: Sequence[tuple[str, str]], read_name: Callable[[Any], str]
) -> Journal:
    """Read a journal. `main_fields` has the main UTXO's typed fields. Raises `DecodeError`."""
    maps, events, words = value
    _require_valid(len(maps) + len(events) <= MAX_KINDS, "too many maps and events")
    _require_valid(
        type(words) is int and 0 <= words < len(main_fields),
        "the journal does not fit in the main UTXO's fields",
    )

    def read_columns(encoded: Any, minimum: int, maximum: int) -> tuple[Column, ...]:
        _require_valid(
            minimum <= len(encoded) <= maximum,
            "a key, a value or an event has too many or too few parts",
        )
        for _, _, type_, zero in encoded:
            _require_valid(
                type(zero) is int and 0 <= zero < 1 << BITS[type_],
                "a default is out of range for its type",
            )
        decoded = tuple(
            Column(read_name(n), read_name(type_name), t, zero) for n, type_name, t, zero in encoded
        )
        _require_valid(
            count_elements(decoded) <= maximum, "a key, a value or an event has too many elements"
        )
        return decoded

    shapes = []
    for name, keys, values, is_set, depth, initial_entries, *removes in maps:
        _require_valid(removes in ([], [True]), "got a map of an unknown kind")
        _require_valid(
            type(depth) is int and 1 <= depth <= MAX_DEPTH, f"map depth must be 1 to {MAX_DEPTH}"
        )
        _require_valid(type(initial_entries) is bytes, "a map's initial entries must be bytes")
        parts = read_columns(keys, 1, MAX_PARTS), read_columns(values, 1, MAX_PARTS)
        shape_class = RemovingShape if removes else MapShape
        shape = shape_class(read_name(name), *parts, is_set is True, depth, initial_entries)
        _require_valid(
            {(shape.root_field, "id"), (shape.size_field, "u64")} <= {*main_fields},
            "a map's root or size field is missing",
        )
        _require_valid(
            not shape.is_ordered or shape.keys[0].type == "u64",
            "the keys of an ordered map must have 64 bits",
        )
        shapes.append(shape)
    _require_valid(
        len({shape.name for shape in shapes}) == len(shapes), "two maps have the same name"
    )
    _require_valid(
        sum(len(shape.first) for shape in shapes) <= MAX_INITIAL_ENTRY_BYTES,
        "the maps' initial contents are too large: too many first entries",
    )
    event_shapes = tuple(
        EventShape(read_name(name), read_columns(parts, 0, words)) for name, parts in events
    )
    journal = Journal(tuple(shapes), event_shapes, words)
    journal_fields = [(name, "u128") for name in journal.fields]
    _require_valid(
        list(main_fields[-1 - words :]) == journal_fields,
        "the journal must be the last fields of the main UTXO",
    )
    return journal


def write_accesses(accesses: Sequence[Access]) -> list[Any]:
    """Return an execution path's accesses, each as `[map, is_write, numbers]`."""
    rows = []
    for access in accesses:
        numbers = [list(map(list, terms)) for terms in access.numbers]
        rows.append([access.map, access.is_write, numbers])
    return rows


def read_accesses(
    value: Any, journal: Journal, read_terms: Callable[[Any], tuple[tuple[int, int], ...]]
) -> tuple[Access, ...]:
    """Read a path's accesses. `read_terms` reads a sum of wires. Raises `DecodeError`."""
    _require_valid(len(value) <= MAX_ACCESSES, "too many reads and writes in one call")
    for number, is_write, numbers in value:
        _require_valid(
            type(number) is int and 0 <= number < len(journal.maps),
            "an access refers to an unknown map",
        )
        shape = journal.maps[number]
        parts = shape.written if is_write is True else shape.keys
        _require_valid(
            len(numbers) - count_elements(parts) in {0, 1}, "a key or a value has the wrong length"
        )
        _require_valid(
            all(len(terms) <= MAX_TERMS for terms in numbers), "a key refers to too many wires"
        )
    return tuple(
        Access(map_index, is_write is True, tuple(map(read_terms, numbers)))
        for map_index, is_write, numbers in value
    )


def _require_valid(condition: bool, problem: str) -> None:
    if not condition:
        raise DecodeError(problem)
