"""Splits the items of a dict, a list or a JSON object into one cell for each column."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from grail.client.lists.cells import get_named_values, split_record
from grail.client.lists.schema import EntryField, RowSchema
from grail.contract.datatypes.abi.defined import Compound
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input
from grail.user_input.tables.table import InputTable, normalize_name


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
    actual = f"a {type(item).__name__}" if is_secret else format_input(item, 80)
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


def flatten_nested_keys(schema: RowSchema, items: Iterable[Any]) -> Iterator[Any]:
    """Turn the item `(a, {b: 1})` into `((a, b), 1)`; and for sets, `(a, [b])` into `(a, b)`."""

    def to_tuple(key: Any) -> tuple[Any, ...]:
        return key if type(key) is tuple else (key,)

    for item in items:
        is_pair = schema.is_nested and type(item) is tuple and len(item) == 2
        if not is_pair or len(outer := to_tuple(item[0])) >= len(schema.keys):
            yield item
        elif isinstance(item[1], dict):
            pairs = ((outer + to_tuple(key), value) for key, value in item[1].items())
            yield from flatten_nested_keys(schema, pairs)
        elif schema.is_set and isinstance(item[1], list | set):
            yield from (outer + to_tuple(key) for key in item[1])
        else:
            yield item


def convert_named_rows(schema: RowSchema, table: InputTable) -> InputTable:
    """Give a header to a list of named tuples or dataclasses that have the names of columns."""
    known_names = schema.record_names or set(map(normalize_name, schema.names))
    records = []
    for item in table.read_column(0) if len(schema.columns) > 1 else ():
        named = get_named_values(item)
        if named is None or (isinstance(item, Mapping) and not schema.record_names):
            return table
        names = {normalize_name(str(name)) for name in named}
        is_named = bool(known_names & names) if schema.record_names else known_names <= names
        is_pair = len(named) == 2 and isinstance(list(named.values())[1], tuple | list)
        if not is_named or (is_pair and len(schema.columns) > 2):
            return table
        records.append(named)
    return InputTable.from_records(records) if records else table


def spread_value_column(schema: RowSchema, table: InputTable) -> InputTable:
    """Give each field a column in rows such as `{"address": ..., "grant": {"amount": ...}}`."""
    labels = {normalize_name(column.name) for column in schema.values}
    if len(labels) < 2 or not table.rows or labels & set(map(normalize_name, table.names)):
        return table

    def has_value_fields(cell: Any) -> bool:
        return any(normalize_name(str(name)) in labels for name in get_named_values(cell) or ())

    columns = range(len(table.labels))
    indices = [n for n in columns if all(map(has_value_fields, table.read_column(n)))]
    if len(indices) != 1:
        return table
    records = []
    for cells in table.rows:
        outer = dict(zip(map(" ".join, table.labels), cells, strict=False))
        inner = get_named_values(outer.pop(" ".join(table.labels[indices[0]]))) or {}
        records.append({**inner, **outer})
    spread = InputTable.from_records(records)
    return replace(table, rows=spread.rows, labels=spread.labels)
