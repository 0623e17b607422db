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
from grail.client.lists.headers import EntryTable, get_column_names, get_entry_columns
from grail.client.lists.sources import (
    UNREADABLE,
    InputRow,
    RowLayout,
    RowSource,
    RowSpec,
    get_file_name,
    is_missing_cell,
    read_rows,
)
from grail.client.maps.views import Read
from grail.client.name_clashes import AppWarning
from grail.contract.abi.composites import Items, ListOf
from grail.contract.abi.defined import Compound, OptionalType, RecordType, parse_none_cell
from grail.contract.abi.scalars import Integer, TextType
from grail.contract.abi.types import Scalar, prefix_errors
from grail.contract.forms.packed import is_record
from grail.contract.maps.journal import Column, MapShape, Numbers
from grail.display.progress import print_status_line
from grail.display.user_input import as_given
from grail.errors import InvalidInput, escaped

_TOTAL_LABEL = re.compile(r"(grand |sub)?(totals?|sum|summe|gesamt):?", re.IGNORECASE)

_INTEGRAL_FLOAT = re.compile(r"-?[0-9]{1,15}\.0")
"""A whole float as pandas writes it. One with more digits may have been rounded."""


@dataclass(frozen=True)
class ParsedEntry:
    """A key and its value as numbers, the cells that gave them, and their place in the input."""

    key: Numbers
    values: Numbers
    cells: Sequence[Any]
    location: str


@dataclass(frozen=True)
class ParsedEntries:
    """What was read for the map, set or list `shape`.

    `notes` say what was left out or assumed, and `warnings` what may be a mistake.
    """

    shape: MapShape
    entries: Sequence[ParsedEntry]
    notes: Sequence[str] = ()
    warnings: Sequence[str] = ()

    def iter_pairs(self) -> Iterator[tuple[Numbers, Numbers]]:
        """The keys with their values. Each value of a set is `(1,)`."""
        return ((entry.key, entry.values) for entry in self.entries)

    def list_warnings_if_empty(self, *, pays_in: bool) -> list[str]:
        """Return a warning if there are no entries although the deploy pays into the app."""
        should_warn = pays_in and not self.entries
        return ["got no entries, but the deploy pays into the app"] * should_warn

    def format_summary(self) -> str:
        """A line for the deployer, such as `winners: 2 entries, 300 in all`."""
        count = len(self.entries)
        parts = ["1 entry" if count == 1 else f"{count:,} entries"]
        for index, column in enumerate(self.shape.values):
            if isinstance(column.abi, Integer) and count:
                total = sum(column.abi.to_python(e.values[index]) for e in self.entries)
                parts.append(f"{column.name} " * (len(self.shape.values) > 1) + f"{total:,} in all")
        notes = f" ({'; '.join(self.notes)})" if self.notes else ""
        return escaped(f"{self.shape.name}: {', '.join(parts)}{notes}")


def read_entries(shape: MapShape, data: object, read: Read) -> ParsedEntries:
    """Read a map or a set from a dict, a list, a pandas object, or a CSV or JSON file's `Path`.

    `read` converts one part, as `Reader.part` does. Raises `InvalidInput`, which names the row, and
    `TooLarge`.
    """
    with prefix_errors(shape.name, get_file_name(data)):
        parsed = _parse_entries(shape, data, read)
        if shape.is_set:
            parsed = _drop_duplicates(parsed)
        else:
            _check_keys_distinct(parsed)
        if len(parsed.entries) > shape.capacity:
            raise InvalidInput(
                f"got {len(parsed.entries):,} entries, but its capacity is {shape.capacity:,}",
                hint="raise capacity= in the class, or give fewer entries",
            )
    if isinstance(data, set | frozenset):  # it has no order, but one call must make one app
        return ParsedEntries(shape, sorted(parsed.entries, key=lambda entry: entry.key))
    return parsed


def read_list_field(name: str, item_type: str, data: object, read: Read) -> ParsedEntries:
    """Read a list field whose items have the type `item_type`, as `read_entries` reads a set.

    An item may occur twice.
    """
    shape = MapShape(name, (Column("key", item_type, ""),), (), is_set=True)
    with prefix_errors(name, get_file_name(data)):
        return _parse_entries(shape, data, read)


def read_list_argument(name: str, list_type: ListOf, data: object, read: Read) -> Items:
    """Read a list parameter. Tuples are read as the entries of a map, but a key may occur twice."""
    record = (
        list_type.types[0]
        if len(list_type.types) == 1 and isinstance(list_type.types[0], RecordType)
        else None
    )
    types = list_type.types if record is None else tuple(record.parts.values())
    names = ["value"] if len(types) == 2 else [f"value {index}" for index in range(len(types) - 1)]
    pairs = zip(record.parts if record else ["key", *names], types, strict=True)
    key, *values = (Column(column_name, type_.name, "") for column_name, type_ in pairs)
    shape = MapShape(name, (key,), tuple(values), is_set=not values)
    if record is not None and isinstance(data, list | tuple):
        with prefix_errors(name):
            data = [record.from_text(item) if isinstance(item, str) else item for item in data]
            data = [
                tuple(record.convert_parts(item, lambda _, part: part).values()) for item in data
            ]
    with prefix_errors(name, get_file_name(data)):
        if isinstance(data, set | frozenset):
            raise InvalidInput("got a set, which has no order", hint="give a list")
        parsed = _parse_entries(shape, data, read)
        if len(parsed.entries) not in list_type.lengths:
            raise InvalidInput(
                f"got a list of {len(parsed.entries):,}, expected {list_type.length_text}",
                hint="the app's class has fixed this limit",
            )
    if parsed.notes:
        print_status_line(parsed.format_summary())
    for warning in parsed.warnings:
        warn(AppWarning(f"{name}: {warning}"))
    rows = tuple((*entry.key, *entry.values)[: len(types)] for entry in parsed.entries)
    return Items(rows if record is None else tuple((record.joined(row),) for row in rows))


def _parse_entries(shape: MapShape, data: object, read: Read) -> ParsedEntries:
    columns = get_entry_columns(shape)

    def is_valid_cell(column: Column, cell: object) -> bool:
        try:
            read("", column, column.abi.from_cell(cell))
        except InvalidInput:
            return False
        return column.abi.is_typical_cell(cell)

    def is_valid_row(cells: Sequence[str]) -> bool:
        return len(cells) == len(columns) and all(map(is_valid_cell, columns, cells))

    for _ in shape.levels[1:]:
        data = _flatten_nested_keys(shape, data)
    key_count = len(shape.keys)
    source = read_rows(data, RowSpec(shape.name, key_count, len(columns) - key_count, is_valid_row))
    table = _extract_table(shape, source, is_valid_cell)
    if not table.rows and not source.may_be_empty:
        is_exhausted = isinstance(data, Iterator) and not isinstance(data, io.IOBase)
        raise InvalidInput(
            "got no entries" + (f": {table.notes[0]}, and nothing follows" if table.notes else ""),
            hint="an iterator, such as zip, can be read only once: make it again"
            if is_exhausted
            else "is it the right file or table? For a list that is empty on purpose, give []",
        )
    _reject_missing_cells(shape, table.rows)
    parse_row = partial(_parse_row, shape, read, is_text=source.layout is RowLayout.TEXT)
    entries = [
        parse_row(row, is_first=row is table.rows[0] and not table.notes) for row in table.rows
    ]
    if source.layout is not RowLayout.ITEMS:
        _reject_totals_row(shape, entries)
    return ParsedEntries(shape, entries, table.notes, [*source.warnings, *table.warnings])


def _flatten_nested_keys(shape: MapShape, data: Any) -> object:
    """Turn `{a: {b: 1}}` into `{(a, b): 1}`; and for sets, `{a: [b]}` into `[(a, b)]`."""

    def to_tuple(key: Any) -> tuple[Any, ...]:
        return key if type(key) is tuple else (key,)

    if not isinstance(data, dict) or any(len(to_tuple(key)) >= len(shape.keys) for key in data):
        return data
    if all(isinstance(value, dict) for value in data.values()):
        return {to_tuple(a) + to_tuple(b): n for a, inner in data.items() for b, n in inner.items()}
    if shape.is_set and all(isinstance(value, list | set) for value in data.values()):
        return [to_tuple(a) + to_tuple(b) for a, inner in data.items() for b in inner]
    return data


def _extract_table(
    shape: MapShape, source: RowSource, is_valid: headers.CellValidator
) -> EntryTable:
    if source.layout is RowLayout.TEXT:
        return headers.extract_csv_table(shape, source.rows, is_valid)
    if source.header is not None:
        return headers.extract_named_table(shape, source.header, source.rows, is_valid)
    return EntryTable(
        [
            InputRow(location, _flatten_item(shape, location, item))
            for location, [item] in source.rows
        ]
    )


def _flatten_item(shape: MapShape, location: str, item: Any) -> Sequence[Any]:
    """The parts of an item: a set's key, a pair of a key and a value, or a row with all parts."""
    count = len(get_entry_columns(shape))
    parts = None
    if shape.is_set:
        parts = _split_into_columns(shape.keys, item)
    elif isinstance(item, tuple | list) and len(item) == 2:
        key = _split_into_columns(shape.keys, item[0])
        value = _split_into_columns(shape.values, item[1])
        parts = None if key is None or value is None else (*key, *value)
    elif isinstance(item, tuple | list) and len(item) == count:
        parts = item
    if parts is None:
        is_secret = any(column.abi.is_secret for column in shape.columns)
        actual = f"a {type(item).__name__}" if is_secret else as_given(item, 80)
        raise InvalidInput(f"{location}: got {actual}, expected {_format_expected_columns(shape)}")
    return parts


def _format_expected_columns(shape: MapShape) -> str:
    names = get_column_names(shape)
    return "one value" if len(names) == 1 else f"{len(names)} values: {', '.join(names)}"


def _split_into_columns(columns: Sequence[Column], value: Any) -> Sequence[Any] | None:
    if len(columns) == 1 and isinstance(columns[0].abi, Compound):
        return (value,)
    if is_record(type(value)) and is_dataclass(value):
        value = {field.name: getattr(value, field.name) for field in fields(value)}
    if isinstance(value, Mapping) and value.keys() == {column.name for column in columns}:
        value = [value[column.name] for column in columns]
    elif isinstance(value, str) and len(columns) > 1:
        value = _split_key(value, len(columns))
    parts = value if isinstance(value, tuple | list) else (value,)
    return parts if len(parts) == len(columns) else None


def _split_key(text: str, count: int) -> list[str]:
    """The parts of a key in JSON, which `--json` prints as `alice, 7` or `"a, b", 7`."""
    parts: list[str] = []
    while len(parts) < count - 1 and "," in text:
        if quoted := re.match(r'\s*("(?:[^"\\\x00-\x1f]|\\["\\/bfnrt]|\\u[0-9a-f]{4})*"),', text):
            part = json.loads(quoted[1])
            text = text[quoted.end() :]
        else:
            part, _, text = text.partition(",")
            part = part.strip()
        parts.append(part)
    return [*parts, text.strip()]


def _reject_missing_cells(shape: MapShape, rows: Sequence[InputRow]) -> None:
    """Report a missing cell first: one is enough for pandas to turn a column into floats."""
    for row in rows:
        for name, column, cell in zip(
            get_column_names(shape), shape.columns, row.cells, strict=False
        ):
            if is_missing_cell(cell) and not isinstance(column.abi, OptionalType):
                raise InvalidInput(
                    f"{_format_row_location(shape, row)}: {name} is missing",
                    hint="fill it in, or delete the row",
                )


def _format_row_location(shape: MapShape, row: InputRow) -> str:
    """Format a row's location, with its key unless it is a line. A cell may be a secret."""
    key = row.cells[: len(shape.keys)]
    can_show_key = not shape.is_set and not any(column.abi.is_secret for column in shape.keys)
    if not can_show_key or not row.location.startswith("entry") or any(map(is_missing_cell, key)):
        return row.location
    return f"{row.location} ({', '.join(as_given(getattr(k, 'name', k), 70) for k in key)})"


def _parse_row(
    shape: MapShape, read: Read, row: InputRow, *, is_text: bool, is_first: bool
) -> ParsedEntry:
    columns = get_entry_columns(shape)
    key_count = len(shape.keys)
    index = None
    try:
        if len(row.cells) != len(columns):
            raise _make_column_count_error(shape, row)
        cells = []
        numbers = []
        for index, (column, cell) in enumerate(zip(columns, row.cells, strict=True)):
            if is_text:
                _check_text_cell(
                    column, cell, is_required=index < key_count and not any(row.cells[:key_count])
                )
            cells.append(_convert_cell(column.abi, cell, is_text=is_text))
            numbers.append(read("", column, cells[-1]))
    except InvalidInput as exc:
        column_prefix = (
            "" if index is None or len(columns) == 1 else f"{get_column_names(shape)[index]}: "
        )
        exc.args = (f"{_format_row_location(shape, row)}: {column_prefix}{exc}",)
        if isinstance(row.cells[0], str) and _TOTAL_LABEL.fullmatch(row.cells[0]):
            exc.hint = "delete the row of totals"
        elif is_first and all(isinstance(c, str) and not re.search(r"\d", c) for c in row.cells):
            header = (
                f"write {','.join(get_column_names(shape))} there" if is_text else "leave it out"
            )
            header = f"if this is {'a title or ' * is_text}a header, {header}"
            exc.hint = f"{header}. Else: {exc.hint}" if exc.hint else header
        raise
    return ParsedEntry(
        tuple(numbers[:key_count]), tuple(numbers[key_count:]) or (1,), cells, row.location
    )


def _convert_cell(type_: Scalar, cell: Any, *, is_text: bool) -> object:
    """Convert a cell. Only in a text file do `none` and an empty cell mean None for a `str`."""
    if isinstance(type_, OptionalType):
        is_literal = isinstance(type_.inner, TextType) and not is_text
        if is_missing_cell(cell if is_literal else parse_none_cell(type_, cell)):
            return None
        type_ = type_.inner
    is_integral = is_text and isinstance(type_, Integer) and _INTEGRAL_FLOAT.fullmatch(cell)
    return type_.from_cell(cell.removesuffix(".0") if is_integral else cell)


def _make_column_count_error(shape: MapShape, row: InputRow) -> InvalidInput:
    count = len(row.cells)
    hint = "write each entry in a line of its own, with commas, semicolons or tabs between values"
    if count > len(get_entry_columns(shape)):
        hint = "write 1000, not 1,000; delete other columns, or name all columns in a header"
    actual = "1 value" if count == 1 else f"{count} values"
    return InvalidInput(f"got {actual}, expected {_format_expected_columns(shape)}", hint=hint)


def _check_text_cell(column: Column, cell: str, *, is_required: bool) -> None:
    if not cell and (is_required or not isinstance(column.abi, TextType | OptionalType)):
        raise InvalidInput("the cell is empty", hint="fill it in, or delete the row")
    if UNREADABLE in cell:
        raise InvalidInput(
            f"got {cell[:60]!r}, with characters that are not UTF-8",
            hint='save the file as "CSV UTF-8"',
        )


def _drop_duplicates(members: ParsedEntries) -> ParsedEntries:
    first_by_key: dict[Numbers, ParsedEntry] = {}
    duplicates = [
        entry for entry in members.entries if first_by_key.setdefault(entry.key, entry) is not entry
    ]
    if not duplicates:
        return members
    note = f"repeats are left out: {len(duplicates):,}, first {duplicates[0].location}"
    return replace(members, entries=[*first_by_key.values()], notes=[*members.notes, note])


def _check_keys_distinct(parsed: ParsedEntries) -> None:
    first_by_key: dict[Numbers, ParsedEntry] = {}
    for entry in parsed.entries:
        if (original := first_by_key.setdefault(entry.key, entry)) is not entry:
            keys = zip(parsed.shape.keys, entry.cells, strict=False)
            key_texts = (
                c.abi.expected if c.abi.is_secret else as_given(key, 70) for c, key in keys
            )
            raise InvalidInput(
                f"{entry.location}: {', '.join(key_texts)} is given twice, "
                f"first in {original.location}",
                hint="delete one of the two, or add them up",
            )


def _reject_totals_row(shape: MapShape, entries: Sequence[ParsedEntry]) -> None:
    """Reject a last row "Total" that has the sum of the others. It could pass as a string key."""
    if shape.is_set or len(entries) < 2 or not isinstance(shape.values[0].abi, Integer):
        return
    *others, last = [shape.values[0].abi.to_python(entry.values[0]) for entry in entries]
    label = entries[-1].cells[0]
    if isinstance(label, str) and _TOTAL_LABEL.fullmatch(label) and last == sum(others):
        raise InvalidInput(
            f"{entries[-1].location}: {label!r} has the sum of the other rows, so it is no entry",
            hint="delete the row of totals",
        )
