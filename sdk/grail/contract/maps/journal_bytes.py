"""The part of an app's description that tells of its maps and events, as plain CBOR values.

Anybody can write a description. So the readers check every size on which a wallet's work depends.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from grail.contract.bytes32.halves import width
from grail.contract.maps.journal import (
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
from grail.contract.maps.witness import MAX_ACCESSES, Access
from grail.errors import DecodeError

MAX_FIRST = 16_000_000
"""Maximum number of bytes in the first entries of all maps of an app."""

MAX_TERMS = 1_024
"""Maximum number of wires in the sum that gives a part of a key or a value."""


def write_journal(journal: Journal) -> list[Any]:
    """Return `[maps, events, words]`."""
    maps = [
        [
            m.name,
            _columns(m.keys),
            _columns(m.values),
            m.is_set,
            m.depth,
            m.first,
            *[True] * m.removes,
        ]
        for m in journal.maps
    ]
    return [
        maps,
        [[event.name, _columns(event.columns)] for event in journal.events],
        journal.words,
    ]


def _columns(columns: Sequence[Column]) -> list[Any]:
    return [[each.name, each.means, each.type, each.zero] for each in columns]


def read_journal(
    value: Any, pool: Sequence[tuple[str, str]], name_of: Callable[[Any], str]
) -> Journal:
    """Read a journal. `pool` has the pool's fields with their types. Raises `DecodeError`."""
    maps, events, words = value
    _expect(len(maps) + len(events) <= MAX_KINDS, "too many maps and events")
    _expect(type(words) is int and 0 <= words < len(pool), "a journal beyond the pool's fields")

    def columns(listed: Any, least: int, most: int) -> tuple[Column, ...]:
        _expect(least <= len(listed) <= most, "a key, a value or an event of too many or no parts")
        for _, _, type_, zero in listed:
            _expect(type(zero) is int and 0 <= zero < 1 << BITS[type_], "a default beyond its type")
        found = tuple(Column(name_of(n), name_of(means), t, zero) for n, means, t, zero in listed)
        _expect(width(found) <= most, "a key, a value or an event of too many elements")
        return found

    shapes = []
    for name, keys, values, is_set, depth, first, *removes in maps:
        _expect(removes in ([], [True]), "a map of an unknown kind")
        _expect(type(depth) is int and 1 <= depth <= MAX_DEPTH, "a tree of another depth")
        _expect(type(first) is bytes, "first entries that are no bytes")
        parts = columns(keys, 1, MAX_PARTS), columns(values, 1, MAX_PARTS)
        kind = RemovingShape if removes else MapShape
        shape = kind(name_of(name), *parts, is_set is True, depth, first)
        _expect(
            {(shape.root_field, "id"), (shape.size_field, "u64")} <= {*pool}, "a map without root"
        )
        _expect(not shape.is_ordered or shape.keys[0].type == "u64", "ordered keys beyond 64 bits")
        shapes.append(shape)
    _expect(len({shape.name for shape in shapes}) == len(shapes), "two maps of one name")
    _expect(sum(len(shape.first) for shape in shapes) <= MAX_FIRST, "too many first entries")
    emitted = tuple(EventShape(name_of(name), columns(parts, 0, words)) for name, parts in events)
    journal = Journal(tuple(shapes), emitted, words)
    last = [(name, "u128") for name in journal.fields]
    _expect([*pool[-1 - words :]] == last, "a journal that is not the pool's last fields")
    return journal


def write_accesses(accesses: Sequence[Access]) -> list[Any]:
    """Return an execution path's accesses, each as `[map, is_write, numbers]`."""
    return [[a.map, a.is_write, [[[*term] for term in n] for n in a.numbers]] for a in accesses]


def read_accesses(
    value: Any, journal: Journal, terms: Callable[[Any], tuple[tuple[int, int], ...]]
) -> tuple[Access, ...]:
    """Read an execution path's accesses. `terms` reads a sum of wires. Raises `DecodeError`."""
    _expect(len(value) <= MAX_ACCESSES, "too many reads and writes in one call")
    for number, is_write, numbers in value:
        _expect(type(number) is int and 0 <= number < len(journal.maps), "an unknown map")
        shape = journal.maps[number]
        parts = shape.written if is_write is True else shape.keys
        _expect(len(numbers) - width(parts) in {0, 1}, "a key or a value of another length")
        _expect(all(len(each) <= MAX_TERMS for each in numbers), "a key of too many wires")
    return tuple(Access(at, w is True, tuple(map(terms, numbers))) for at, w, numbers in value)


def _expect(holds: bool, got: str) -> None:
    if not holds:
        raise DecodeError(f"got {got}")
