"""Reads the entries of a map, a set or a list: `alice.deploy(Airdrop, winners=Path("w.csv"))`.

The result is the whole list as its author meant it, or an error that names the row and the cause.
"""

from __future__ import annotations

import io
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, is_dataclass, replace
from functools import partial
from typing import Any

from grail.calls.user_warnings import warn
from grail.client.lists import headers
from grail.client.lists.headers import Table, columns_of, names_of
from grail.client.lists.sources import (
    UNREADABLE,
    Form,
    Row,
    Source,
    Wanted,
    file_name,
    is_gap,
    source_of,
)
from grail.client.maps.views import Read
from grail.client.name_clashes import AppWarning
from grail.contract.abi.composites import Items, ListOf
from grail.contract.abi.defined import Compound, OptionalType, RecordType, none_or_cell
from grail.contract.abi.scalars import Integer, TextType
from grail.contract.abi.types import Scalar, about
from grail.contract.forms.packed import is_record
from grail.contract.maps.journal import Column, MapShape, Numbers
from grail.display.progress import say
from grail.display.user_input import as_given
from grail.errors import InvalidInput, escaped

_TOTAL = re.compile(r"(grand |sub)?(totals?|sum|summe|gesamt):?", re.IGNORECASE)

_WHOLE = re.compile(r"-?[0-9]{1,15}\.0")
"""A whole float as pandas writes it. One with more digits may have been rounded."""


@dataclass(frozen=True)
class Entry:
    """A key and its value as numbers, the cells that gave them, and their place in the input."""

    key: Numbers
    values: Numbers
    cells: Sequence[Any]
    place: str


@dataclass(frozen=True)
class Entries:
    """What was read for the map, set or list `shape`.

    `notes` say what was left out or assumed, and `doubts` what may be a mistake.
    """

    shape: MapShape
    entries: Sequence[Entry]
    notes: Sequence[str] = ()
    doubts: Sequence[str] = ()

    def pairs(self) -> Iterator[tuple[Numbers, Numbers]]:
        """The keys with their values. Each value of a set is `(1,)`."""
        return ((each.key, each.values) for each in self.entries)

    def if_empty(self, *, pays_in: bool) -> list[str]:
        """The doubts about an empty list, for a deploy that `pays_in` or does not."""
        is_doubtful = pays_in and not self.entries
        return ["got no entries, but the deploy pays into the app"] * is_doubtful

    def summary(self) -> str:
        """A line for the deployer, such as `winners: 2 entries, 300 in all`."""
        count = len(self.entries)
        told = ["1 entry" if count == 1 else f"{count:,} entries"]
        for at, column in enumerate(self.shape.values):
            if isinstance(column.abi, Integer) and count:
                total = sum(column.abi.to_python(e.values[at]) for e in self.entries)
                told.append(f"{column.name} " * (len(self.shape.values) > 1) + f"{total:,} in all")
        notes = f" ({'; '.join(self.notes)})" if self.notes else ""
        return escaped(f"{self.shape.name}: {', '.join(told)}{notes}")


def read_entries(shape: MapShape, given: object, read: Read) -> Entries:
    """Read a map or a set from a dict, a list, a pandas object, or a CSV or JSON file's `Path`.

    `read` converts one part, as `Reader.part` does. Raises `InvalidInput`, which names the row, and
    `TooLarge`.
    """
    with about(shape.name, file_name(given)):
        found = _read(shape, given, read)
        if shape.is_set:
            found = _without_repeats(found)
        else:
            _check_distinct(found)
        if len(found.entries) > shape.capacity:
            raise InvalidInput(
                f"got {len(found.entries):,} entries, but its capacity is {shape.capacity:,}",
                hint="raise capacity= in the class, or give fewer entries",
            )
    if isinstance(given, set | frozenset):  # it has no order, but one call must make one app
        return Entries(shape, sorted(found.entries, key=lambda each: each.key))
    return found


def read_items(name: str, means: str, given: object, read: Read) -> Entries:
    """Read a list field whose items have the type `means`, as `read_entries` reads a set.

    An item may occur twice.
    """
    shape = MapShape(name, (Column("key", means, ""),), (), is_set=True)
    with about(name, file_name(given)):
        return _read(shape, given, read)


def read_argument(name: str, of: ListOf, given: object, read: Read) -> Items:
    """Read a list parameter. Tuples are read as the entries of a map, but a key may occur twice."""
    record = of.types[0] if len(of.types) == 1 and isinstance(of.types[0], RecordType) else None
    types = of.types if record is None else tuple(record.parts.values())
    names = ["value"] if len(types) == 2 else [f"value {at}" for at in range(len(types) - 1)]
    pairs = zip(record.parts if record else ["key", *names], types, strict=True)
    key, *values = (Column(each, type_.name, "") for each, type_ in pairs)
    shape = MapShape(name, (key,), tuple(values), is_set=not values)
    if record is not None and isinstance(given, list | tuple):
        with about(name):
            given = [record.from_text(n) if isinstance(n, str) else n for n in given]
            given = [tuple(record.each_part(n, lambda _, part: part).values()) for n in given]
    with about(name, file_name(given)):
        if isinstance(given, set | frozenset):
            raise InvalidInput("got a set, which has no order", hint="give a list")
        found = _read(shape, given, read)
        if len(found.entries) not in of.lengths:
            raise InvalidInput(
                f"got a list of {len(found.entries):,}, expected {of.length}",
                hint="the app's class has fixed this limit",
            )
    if found.notes:
        say(found.summary())
    for doubt in found.doubts:
        warn(AppWarning(f"{name}: {doubt}"))
    rows = tuple((*each.key, *each.values)[: len(types)] for each in found.entries)
    return Items(rows if record is None else tuple((record.joined(row),) for row in rows))


def _read(shape: MapShape, given: object, read: Read) -> Entries:
    columns = columns_of(shape)

    def reads(column: Column, cell: object) -> bool:
        try:
            read("", column, column.abi.from_cell(cell))
        except InvalidInput:
            return False
        return column.abi.is_typical(cell)

    def fits(cells: Sequence[str]) -> bool:
        return len(cells) == len(columns) and all(map(reads, columns, cells))

    for _ in shape.levels[1:]:
        given = _with_inner_keys(shape, given)
    keys = len(shape.keys)
    source = source_of(given, Wanted(shape.name, keys, len(columns) - keys, fits))
    table = _table(shape, source, reads)
    if not table.rows and not source.may_be_empty:
        used_up = isinstance(given, Iterator) and not isinstance(given, io.IOBase)
        raise InvalidInput(
            "got no entries" + (f": {table.notes[0]}, and nothing follows" if table.notes else ""),
            hint="an iterator, such as zip, can be read only once: make it again"
            if used_up
            else "is it the right file or table? For a list that is empty on purpose, give []",
        )
    _check_gaps(shape, table.rows)
    entry = partial(_entry, shape, read, is_text=source.form is Form.TEXT)
    found = [entry(row, is_first=row is table.rows[0] and not table.notes) for row in table.rows]
    if source.form is not Form.ITEMS:
        _check_total(shape, found)
    return Entries(shape, found, table.notes, [*source.doubts, *table.doubts])


def _with_inner_keys(shape: MapShape, given: Any) -> object:
    """Turn `{a: {b: 1}}` into `{(a, b): 1}`; and for sets, `{a: [b]}` into `[(a, b)]`."""

    def parts(key: Any) -> tuple[Any, ...]:
        return key if type(key) is tuple else (key,)

    if not isinstance(given, dict) or any(len(parts(key)) >= len(shape.keys) for key in given):
        return given
    if all(isinstance(each, dict) for each in given.values()):
        return {parts(a) + parts(b): n for a, inner in given.items() for b, n in inner.items()}
    if shape.is_set and all(isinstance(each, list | set) for each in given.values()):
        return [parts(a) + parts(b) for a, inner in given.items() for b in inner]
    return given


def _table(shape: MapShape, source: Source, reads: headers.Reads) -> Table:
    if source.form is Form.TEXT:
        return headers.of_text(shape, source.rows, reads)
    if source.head is not None:
        return headers.of_named(shape, source.head, source.rows, reads)
    return Table([Row(place, _flat(shape, place, item)) for place, [item] in source.rows])


def _flat(shape: MapShape, place: str, item: Any) -> Sequence[Any]:
    """The parts of an item: a set's key, a pair of a key and a value, or a row with all parts."""
    count, parts = len(columns_of(shape)), None
    if shape.is_set:
        parts = _parts(shape.keys, item)
    elif isinstance(item, tuple | list) and len(item) == 2:
        key, value = _parts(shape.keys, item[0]), _parts(shape.values, item[1])
        parts = None if key is None or value is None else (*key, *value)
    elif isinstance(item, tuple | list) and len(item) == count:
        parts = item
    if parts is None:
        is_secret = any(column.abi.is_secret for column in shape.columns)
        got = f"a {type(item).__name__}" if is_secret else as_given(item, 80)
        raise InvalidInput(f"{place}: got {got}, expected {_expected(shape)}")
    return parts


def _expected(shape: MapShape) -> str:
    names = names_of(shape)
    return "one value" if len(names) == 1 else f"{len(names)} values: {', '.join(names)}"


def _parts(columns: Sequence[Column], given: Any) -> Sequence[Any] | None:
    if len(columns) == 1 and isinstance(columns[0].abi, Compound):
        return (given,)
    if is_record(type(given)) and is_dataclass(given):
        given = {each.name: getattr(given, each.name) for each in fields(given)}
    if isinstance(given, Mapping) and given.keys() == {column.name for column in columns}:
        given = [given[column.name] for column in columns]
    elif isinstance(given, str) and len(columns) > 1:
        given = _split_key(given, len(columns))
    parts = given if isinstance(given, tuple | list) else (given,)
    return parts if len(parts) == len(columns) else None


def _split_key(text: str, count: int) -> list[str]:
    """The parts of a key in JSON, which `--json` prints as `alice, 7` or `"a, b", 7`."""
    parts: list[str] = []
    while len(parts) < count - 1 and "," in text:
        if quoted := re.match(r'\s*("(?:[^"\\\x00-\x1f]|\\["\\/bfnrt]|\\u[0-9a-f]{4})*"),', text):
            part, text = json.loads(quoted[1]), text[quoted.end() :]
        else:
            part, _, text = text.partition(",")
            part = part.strip()
        parts.append(part)
    return [*parts, text.strip()]


def _check_gaps(shape: MapShape, rows: Sequence[Row]) -> None:
    """Name a gap before any other fault: one gap makes pandas turn a whole column into floats."""
    for row in rows:
        for name, column, cell in zip(names_of(shape), shape.columns, row.cells, strict=False):
            if is_gap(cell) and not isinstance(column.abi, OptionalType):
                raise InvalidInput(
                    f"{_place(shape, row)}: {name} is missing", hint="fill it in, or delete the row"
                )


def _place(shape: MapShape, row: Row) -> str:
    """A row's place, with its key unless the place is a line. A cell may be a secret."""
    key = row.cells[: len(shape.keys)]
    is_shown = not shape.is_set and not any(column.abi.is_secret for column in shape.keys)
    if not is_shown or not row.place.startswith("entry") or any(map(is_gap, key)):
        return row.place
    return f"{row.place} ({', '.join(as_given(getattr(k, 'name', k), 70) for k in key)})"


def _entry(shape: MapShape, read: Read, row: Row, *, is_text: bool, is_first: bool) -> Entry:
    columns, keys, at = columns_of(shape), len(shape.keys), None
    try:
        if len(row.cells) != len(columns):
            raise _miscounted(shape, row)
        cells, numbers = [], []
        for at, (column, cell) in enumerate(zip(columns, row.cells, strict=True)):
            if is_text:
                _check_text(column, cell, is_needed=at < keys and not any(row.cells[:keys]))
            cells.append(_value(column.abi, cell, is_text=is_text))
            numbers.append(read("", column, cells[-1]))
    except InvalidInput as exc:
        part = "" if at is None or len(columns) == 1 else f"{names_of(shape)[at]}: "
        exc.args = (f"{_place(shape, row)}: {part}{exc}",)
        if isinstance(row.cells[0], str) and _TOTAL.fullmatch(row.cells[0]):
            exc.hint = "delete the row of totals"
        elif is_first and all(isinstance(c, str) and not re.search(r"\d", c) for c in row.cells):
            header = f"write {','.join(names_of(shape))} there" if is_text else "leave it out"
            header = f"if this is {'a title or ' * is_text}a header, {header}"
            exc.hint = f"{header}. Else: {exc.hint}" if exc.hint else header
        raise
    return Entry(tuple(numbers[:keys]), tuple(numbers[keys:]) or (1,), cells, row.place)


def _value(type_: Scalar, cell: Any, *, is_text: bool) -> object:
    """Convert a cell. Only in a text file do `none` and an empty text mean None for a `str`."""
    if isinstance(type_, OptionalType):
        is_literal = isinstance(type_.inner, TextType) and not is_text
        if is_gap(cell if is_literal else none_or_cell(type_, cell)):
            return None
        type_ = type_.inner
    is_whole = is_text and isinstance(type_, Integer) and _WHOLE.fullmatch(cell)
    return type_.from_cell(cell.removesuffix(".0") if is_whole else cell)


def _miscounted(shape: MapShape, row: Row) -> InvalidInput:
    count = len(row.cells)
    hint = "write each entry in a line of its own, with commas, semicolons or tabs between values"
    if count > len(columns_of(shape)):
        hint = "write 1000, not 1,000; delete other columns, or name all columns in a header"
    got = "1 value" if count == 1 else f"{count} values"
    return InvalidInput(f"got {got}, expected {_expected(shape)}", hint=hint)


def _check_text(column: Column, cell: str, *, is_needed: bool) -> None:
    if not cell and (is_needed or not isinstance(column.abi, TextType | OptionalType)):
        raise InvalidInput("the cell is empty", hint="fill it in, or delete the row")
    if UNREADABLE in cell:
        raise InvalidInput(
            f"got {cell[:60]!r}, with characters that are not UTF-8",
            hint='save the file as "CSV UTF-8"',
        )


def _without_repeats(members: Entries) -> Entries:
    first: dict[Numbers, Entry] = {}
    repeats = [each for each in members.entries if first.setdefault(each.key, each) is not each]
    if not repeats:
        return members
    note = f"repeats are left out: {len(repeats):,}, first {repeats[0].place}"
    return replace(members, entries=[*first.values()], notes=[*members.notes, note])


def _check_distinct(found: Entries) -> None:
    first: dict[Numbers, Entry] = {}
    for entry in found.entries:
        if (other := first.setdefault(entry.key, entry)) is not entry:
            keys = zip(found.shape.keys, entry.cells, strict=False)
            told = (c.abi.expected if c.abi.is_secret else as_given(key, 70) for c, key in keys)
            raise InvalidInput(
                f"{entry.place}: {', '.join(told)} is given twice, first in {other.place}",
                hint="delete one of the two, or add them up",
            )


def _check_total(shape: MapShape, entries: Sequence[Entry]) -> None:
    """Refuse a last row "Total" that has the sum of the others. A text could be such a key."""
    if shape.is_set or len(entries) < 2 or not isinstance(shape.values[0].abi, Integer):
        return
    *others, last = [shape.values[0].abi.to_python(each.values[0]) for each in entries]
    label = entries[-1].cells[0]
    if isinstance(label, str) and _TOTAL.fullmatch(label) and last == sum(others):
        raise InvalidInput(
            f"{entries[-1].place}: {label!r} has the sum of the other rows, so it is no entry",
            hint="delete the row of totals",
        )
