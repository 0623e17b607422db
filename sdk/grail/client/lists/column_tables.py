"""Reads tables that list their columns' names apart from their rows.

pandas writes them for `orient="split"`, `"tight"` and `"table"`, and so do many SQL and data APIs.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from grail.client.lists.column_names import normalize_name

_HEADER_KEYS = ("columns", "columnnames", "cols", "fields", "headers", "header", "meta")


@dataclass(frozen=True)
class ColumnTable:
    """Rows under named columns. The first `index_count` columns are a frame's index."""

    names: Sequence[str]
    rows: Sequence[Sequence[Any]]
    index_count: int = 0


def read_column_table(node: Mapping[Any, Any]) -> ColumnTable | None:
    """Return the table that an object is, or None if it has another layout."""
    return (
        _read_table_schema(node)
        or _read_split_series(node)
        or _read_split_frame(node)
        or _read_merkle_tree(node)
    )


def _add_index(table: ColumnTable, labels: Sequence[Any], names: Sequence[Any] = ()) -> ColumnTable:
    """Put a frame's index before its columns, unless it only counts the rows."""
    if _is_row_counter(labels) and not any(names):
        return table
    levels = [label if isinstance(label, list | tuple) else [label] for label in labels]
    count = len(levels[0]) if levels else 0
    if len(names) != count:
        names = [None] * count
    return ColumnTable(
        [*(str(name or "") for name in names), *table.names],
        [[*label, *row] for label, row in zip(levels, table.rows, strict=True)],
        count,
    )


def _is_row_counter(labels: Sequence[Any]) -> bool:
    return all(str(label) == str(position) for position, label in enumerate(labels))


def _is_list_of(value: object, *item_types: type) -> bool:
    return isinstance(value, list) and all(isinstance(item, item_types) for item in value)


def _read_names(header: object) -> list[str]:
    """Read a list of names, of `{"name": ..}`, or of a MultiIndex's levels; else return none."""
    names = []
    for column in header if isinstance(header, list) else ():
        name = column.get("name") if isinstance(column, dict) else column
        if isinstance(name, list | tuple) and all(isinstance(level, str) for level in name):
            name = " ".join(name).strip()
        if not isinstance(name, str | int):
            return []
        names.append(str(name))
    return names


def _read_split_frame(node: Mapping[Any, Any]) -> ColumnTable | None:
    lists = {
        normalize_name(key): value
        for key, value in node.items()
        if isinstance(key, str) and isinstance(value, list)
    }
    header_key = next((key for key in _HEADER_KEYS if _read_names(lists.get(key))), None)
    if header_key is None:
        return None
    row_keys = [
        key
        for key, rows in lists.items()
        if key not in (header_key, "index") and _is_list_of(rows, list, tuple)
    ]
    row_keys = [key for key in row_keys if lists[key] or key == "data"]
    if len(row_keys) != 1:
        return None
    table = ColumnTable(_read_names(lists[header_key]), lists[row_keys[0]])
    if header_key != "columns" and all(len(row) != len(table.names) for row in table.rows):
        return None  # that list describes something else
    labels = lists.get("index", [])
    if len(labels) != len(table.rows):
        return table
    return _add_index(table, labels, lists.get("indexnames", ()))


def _read_split_series(node: Mapping[Any, Any]) -> ColumnTable | None:
    if node.keys() != {"name", "index", "data"} or isinstance(node["name"], list | dict):
        return None
    labels = node["index"]
    cells = node["data"]
    if not (isinstance(labels, list) and isinstance(cells, list) and len(labels) == len(cells)):
        return None
    table = ColumnTable([str(node["name"] or "data")], [[cell] for cell in cells])
    # A Series has no other column, so even its row numbers may be a map's keys.
    table = _add_index(table, labels, ["index"] if _is_row_counter(labels) else [])
    return ColumnTable(table.names, table.rows)


def _read_merkle_tree(node: Mapping[Any, Any]) -> ColumnTable | None:
    """Read the dump of OpenZeppelin's `StandardMerkleTree`. Its columns' types are their names."""
    names = _read_names(node.get("leafEncoding"))
    if not names or not _is_list_of(node.get("values"), dict):
        return None
    rows = [leaf.get("value") for leaf in node["values"]]
    return ColumnTable(names, rows) if _is_list_of(rows, list) else None


def _read_table_schema(node: Mapping[Any, Any]) -> ColumnTable | None:
    schema = node.get("schema")
    if not isinstance(schema, dict) or not _is_list_of(node.get("data"), dict):
        return None
    if not (names := _read_names(schema.get("fields"))):
        return None
    records = node["data"]
    index_names = _read_names(schema.get("primaryKey"))
    names = [name for name in names if name not in index_names]
    table = ColumnTable(names, [[record.get(name) for name in names] for record in records])
    if index_names == ["index"]:  # pandas' name for an index without one
        return _add_index(table, [record.get("index") for record in records])
    labels = [[record.get(name) for name in index_names] for record in records]
    return _add_index(table, labels, index_names)
