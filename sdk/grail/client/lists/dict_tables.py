"""Tells a dict of entries from a frame that was saved as a dict of columns, or of rows.

`{a: {b: cell}}` can be any of the three. The map's field names and its key's type decide.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Any

from grail.client.lists.cells import CellReader
from grail.client.lists.column_names import KEY_WORDS, VALUE_WORDS, normalize_name, split_words
from grail.client.lists.column_tables import ColumnTable
from grail.client.lists.json_tables import iter_inner_objects
from grail.client.lists.schema import RowSchema
from grail.client.lists.sources import SAMPLE_ROWS
from grail.contract.app_class.secret import Secret
from grail.contract.datatypes.abi.scalars import TextType
from grail.user_input.short_repr import as_given


def read_dict_table(
    schema: RowSchema, reader: CellReader, data: Mapping[Any, Any]
) -> ColumnTable | None:
    """Return the table in a dict that is known to have no entries; None if it is no frame."""
    if not (inner_keys := _list_inner_keys(data)):
        return _read_column_lists(schema, data)
    if _has_value_name(schema, data) and not _has_value_name(schema, inner_keys):
        rows = [[label, *(column[label] for column in data.values())] for label in inner_keys]
        return ColumnTable(["", *map(str, data)], rows)
    names = list(map(str, inner_keys))
    rows = [[label, *(row[key] for key in inner_keys)] for label, row in data.items()]
    if _are_numbers(data) and not reader.can_read(schema.keys[0], rows[0][0]):
        return ColumnTable(["", *names], rows)  # the keys must be in a column
    if schema.names == ["key", "value"] and len(names) == 1 and not schema.record_names:
        return ColumnTable(["key", *names], rows) if _has_value_name(schema, names) else None
    return None


def find_inner_entries(
    schema: RowSchema, reader: CellReader, document: dict[Any, Any]
) -> tuple[str, dict[Any, Any]] | None:
    """Return the only `{key: value}` inside an object, such as beside a title, and its path."""
    if not schema.is_plain_map:
        return None
    [key_field, value_field] = schema.columns

    def has_entry(node: dict[Any, Any]) -> bool:
        return any(
            reader.can_read(key_field, key) and reader.can_read(value_field, value)
            for key, value in islice(node.items(), SAMPLE_ROWS)
        )

    objects = dict(iter_inner_objects(document))
    if not objects or has_entry(document):  # no entry may be left out
        return None
    candidates = [(path, node) for path, node in objects.items() if has_entry(node)]
    return candidates[0] if len(candidates) == 1 else None


def list_row_number_warnings(
    schema: RowSchema, reader: CellReader, data: Mapping[Any, Any]
) -> list[str]:
    """Warn if the keys may be the row numbers of `orient="index"`, since a column has others."""
    if len(schema.keys) > 1 or not _are_numbers(data):
        return []
    names = _list_inner_keys(data)
    if len(names) < 2 or "key" in names:
        return []
    [key] = schema.keys
    for name in names:
        cells = [row[name] for row in data.values()]
        texts = list(map(str, cells))
        is_field = normalize_name(str(name)) in schema.record_names
        if is_field or len(set(texts)) < len(texts) or texts == list(map(str, data)):
            continue
        is_likely = isinstance(key.abi, TextType) or split_words(str(name)) & KEY_WORDS
        if is_likely and all(reader.can_read(key, cell) for cell in cells[:SAMPLE_ROWS]):
            message = (
                f"the keys are the row labels, not the column {as_given(name, 40)}. If that "
                'column has the keys, save the table with orient="records"; otherwise, delete '
                "the column"
            )
            return [message]
    return []


def _list_inner_keys(data: Mapping[Any, Any]) -> list[Any]:
    """Return the keys that all values have, if these are dicts of plain cells."""
    first = next(iter(data.values()), None)
    if not isinstance(first, dict) or set(first) == set(Secret.PARTS):
        return []
    if any(isinstance(cell, list | dict) for cell in first.values()):
        return []
    is_table = all(isinstance(row, dict) and row.keys() == first.keys() for row in data.values())
    return list(first) if is_table else []


def _read_column_lists(schema: RowSchema, data: Mapping[Any, Any]) -> ColumnTable | None:
    columns = data.values()
    if len(columns) < 2 or not all(isinstance(column, list) for column in columns):
        return None
    if len(set(map(len, columns))) > 1 or not _has_value_name(schema, data):
        return None
    if any(isinstance(cell, list | dict) for column in columns for cell in column[:1]):
        return None  # several tables
    return ColumnTable(list(map(str, data)), list(zip(*columns, strict=True)))


def _has_value_name(schema: RowSchema, keys: Iterable[Any]) -> bool:
    known_names = schema.record_names or VALUE_WORDS
    return any(isinstance(key, str) and normalize_name(key) in known_names for key in keys)


def _are_numbers(keys: Iterable[Any]) -> bool:
    return all(isinstance(key, str | int) and str(key).isdecimal() for key in keys)
