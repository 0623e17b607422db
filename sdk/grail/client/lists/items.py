"""Splits the items of a dict, a list or a JSON object into one cell for each column."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

from grail.client.lists.cells import CellReader, split_record
from grail.client.lists.column_names import normalize_name
from grail.client.lists.schema import EntryField, RowSchema
from grail.client.lists.sources import (
    ABSENT,
    SAMPLE_ROWS,
    InputRow,
    RowLayout,
    RowSource,
    get_named_values,
    read_records,
)
from grail.contract.datatypes.abi.defined import Compound
from grail.errors import InvalidInput
from grail.user_input.short_repr import as_given


def split_item(schema: RowSchema, item: Any) -> Sequence[Any]:
    """Split a set's key, a key with its value, or a flat row. Raises `InvalidInput`."""
    is_sequence = isinstance(item, tuple | list)
    if schema.is_set:
        if cells := _split_into_columns(schema.keys, item):
            return cells
    elif is_sequence and len(item) == 2:
        key = _split_into_columns(schema.keys, item[0])
        value = _split_into_columns(schema.values, item[1])
        if key and value:
            return (*key, *value)
    for columns in (schema.columns, schema.flattened.columns):
        # A pair that has failed above is no flat row of the same two columns.
        is_flat = is_sequence and len(columns) > 2
        if is_flat and (cells := split_record(columns, list(item))):
            return schema.gather_row(columns, cells)
    is_secret = any(column.abi.is_secret for column in schema.columns)
    actual = f"a {type(item).__name__}" if is_secret else as_given(item, 80)
    raise InvalidInput(f"got {actual}, expected {format_expected_columns(schema)}")


def format_expected_columns(schema: RowSchema) -> str:
    """Describe a correct row, for an error."""
    names = schema.names
    return "one value" if len(names) == 1 else f"{len(names)} values: {', '.join(names)}"


def _split_into_columns(columns: Sequence[EntryField], value: Any) -> Sequence[Any] | None:
    if len(columns) == 1 and isinstance(value, str | int):
        return (value,)
    first = columns[0]
    named = get_named_values(value)
    if len(columns) == 1 and isinstance(first.abi, Compound):
        is_outer_record = named is not None and list(named) == [first.name]
        is_inner_record = [child.label for child in first.children] == [first.name]
        if is_inner_record or not is_outer_record:
            return (value,)
    if isinstance(value, str) and len(columns) > 1:
        if (
            re.search(r"\d,\d{3}\b", value)
            and columns[-1].has_default
            and value.count(",") < len(columns) - 1
        ):
            return None  # `1,000` is not two fields followed by defaults
        value = _split_key(value, len(columns))
    elif named is not None and not isinstance(value, tuple) and len(columns) == 1:
        # A seal is a dict too, and a token a dataclass.
        value = list(named.values()) if list(named) == [first.name] else [value]
    cells = split_record(columns, value)
    if cells is None and not isinstance(value, tuple | list):
        return split_record(columns, [value])
    return cells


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


def flatten_nested_keys(schema: RowSchema, data: Any) -> object:
    """Turn `{a: {b: 1}}` into `{(a, b): 1}`; and for sets, `{a: [b]}` into `[(a, b)]`."""

    def to_tuple(key: Any) -> tuple[Any, ...]:
        return key if type(key) is tuple else (key,)

    if not isinstance(data, dict) or any(len(to_tuple(key)) >= len(schema.keys) for key in data):
        return data
    if all(isinstance(value, dict) for value in data.values()):
        return {to_tuple(a) + to_tuple(b): n for a, inner in data.items() for b, n in inner.items()}
    if schema.is_set and all(isinstance(value, list | set) for value in data.values()):
        return [to_tuple(a) + to_tuple(b) for a, inner in data.items() for b in inner]
    return data


def convert_named_rows(schema: RowSchema, source: RowSource) -> RowSource:
    """Make a table of named tuples or dataclasses that have the names of columns."""
    known_names = schema.record_names or set(map(normalize_name, schema.names))
    rows = []
    for location, [item] in source.rows:
        named = get_named_values(item)
        if named is None or (isinstance(item, Mapping) and not schema.record_names):
            return source
        names = [normalize_name(str(name)) for name in named]
        is_named = (
            bool(known_names & set(names)) if schema.record_names else known_names <= set(names)
        )
        is_pair = len(named) == 2 and isinstance(list(named.values())[1], tuple | list)
        if not is_named or (is_pair and len(schema.columns) > 2):
            return source
        rows.append(InputRow(location, [named]))
    return read_records(rows, ABSENT) if rows else source


def select_pair_column(schema: RowSchema, source: RowSource, reader: CellReader) -> RowSource:
    """Take the pairs out of rows such as `{"leaf": [key, value], "proof": ..}`.

    Airdrop tools write such rows. If another column can be the key, the rows stay as they are.
    """
    if source.header is None or not source.rows or not schema.is_plain_map:
        return source
    names = source.header.cells
    sample = [row.cells for row in source.rows[:SAMPLE_ROWS]]

    def is_pair(cell: Any) -> bool:
        is_sized = isinstance(cell, list | tuple) and len(cell) == 2
        return is_sized and all(map(reader.can_read, schema.columns, cell))

    indices = [index for index in range(len(names)) if any(is_pair(row[index]) for row in sample)]
    if len(indices) != 1:
        return source
    if any(reader.can_read(schema.keys[0], cell) for row in sample for cell in row):
        return source
    [index] = indices
    rows = [InputRow(location, [cells[index]]) for location, cells in source.rows]
    return RowSource(RowLayout.ITEMS, rows)


def spread_value_column(schema: RowSchema, source: RowSource) -> RowSource:
    """Turn rows such as `{"address": .., "grant": {"amount": ..}}` into a column for each field."""
    if source.layout is not RowLayout.NAMED or source.header is None or len(schema.values) < 2:
        return source
    names = source.header.cells
    labels = {normalize_name(column.name) for column in schema.values}
    if not source.rows or labels & set(map(normalize_name, names)):
        return source

    def has_value_fields(cell: Any) -> bool:
        return any(normalize_name(str(name)) in labels for name in get_named_values(cell) or ())

    indices = [
        index
        for index in range(len(names))
        if all(has_value_fields(row.cells[index]) for row in source.rows)
    ]
    if len(indices) != 1:
        return source
    rows = []
    for location, cells in source.rows:
        outer = dict(zip(names, cells, strict=True))
        inner = get_named_values(outer.pop(names[indices[0]])) or {}
        rows.append(InputRow(location, [{**inner, **outer}]))
    return read_records(rows, ABSENT)
