"""Finds the table in lists and dicts, as pandas saves them and as APIs return them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice
from typing import Any

from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input
from grail.user_input.tables.table import (
    ABSENT,
    MAX_COLUMNS,
    SAMPLE_ROWS,
    InputTable,
    TableSpec,
    collect_rows,
    is_row_numbering,
    normalize_name,
)

MAX_DEPTH = 6
"""Maximum number of objects around a table."""

_HEADER_KEYS = ("columns", "columnnames", "cols", "fields", "headers", "header", "meta")


def read_list(data: Iterable[Any]) -> InputTable:
    """Read a list of dicts as a table with a header, and any other list as its items."""
    items = collect_rows(data)
    if items and _are_all(items, Mapping) and any(items):
        return InputTable.from_records(items)
    return InputTable.from_items(items)


def read_dict(data: dict[Any, Any], spec: TableSpec, *, may_wrap: bool) -> InputTable:
    """Read a saved frame, or else the dict's items. With `may_wrap`, also search inside it.

    Of several tables, the one called `spec.name` is taken. Raises `InvalidInput`.
    """
    if data and all(_is_series(value) for value in data.values()):
        data = {name: series.to_dict() for name, series in data.items()}
    is_wrapped = may_wrap and list(data) == [spec.name] and not spec.has_entries(data)
    if is_wrapped and isinstance(data[spec.name], list):
        return read_list(data[spec.name])
    if is_wrapped and isinstance(data[spec.name], dict):
        data = data[spec.name]
    table = _read_layout(data, spec, may_wrap=may_wrap)
    if table is None and may_wrap:
        table = _find_inner_table(data, spec)
    return table or InputTable.from_dict(data)


def _find_inner_table(document: dict[Any, Any], spec: TableSpec) -> InputTable | None:
    found = list(_iter_inner_tables(document, spec, ()))
    found = [(path, node) for path, node in found if path[-1] == spec.name] or found
    # A flat object beside rows describes them, as `{"row_count": 2}` does.
    found = [(path, node) for path, node in found if not isinstance(node, dict)] or found
    if len(found) > 1:
        paths = ", ".join(format_input(".".join(path), 40) for path, _ in found[:10])
        raise InvalidInput(
            f"got {len(found):,} tables, expected one: {paths}", hint="pass only one of them"
        )
    if not found:
        return None
    [(path, node)] = found
    if isinstance(node, dict):
        if spec.has_entries(document):  # the entries beside it would be lost
            return None
        node = InputTable.from_dict(node)
    return replace(read_list(node) if isinstance(node, list) else node, path=".".join(path))


def _iter_inner_tables(
    node: dict[Any, Any], spec: TableSpec, path: tuple[str, ...]
) -> Iterator[tuple[tuple[str, ...], InputTable | list[Any] | dict[Any, Any]]]:
    """Yield the path of each table, list of rows and flat object of entries."""
    for key, inner in node.items():
        inner_path = (*path, str(key))
        if isinstance(inner, list) and inner and _are_all(inner, list, dict):
            yield inner_path, inner
        elif isinstance(inner, dict) and len(path) < MAX_DEPTH:
            if table := _read_layout(inner, spec, may_wrap=True):
                yield inner_path, table
            elif _is_flat(inner.values()) and spec.has_entries(inner):
                yield inner_path, inner
            else:
                yield from _iter_inner_tables(inner, spec, inner_path)


def _read_layout(node: dict[Any, Any], spec: TableSpec, *, may_wrap: bool) -> InputTable | None:
    """Return the table that a dict is. With `may_wrap`, it may also have a title or a status."""
    parts: dict[Any, Any] = {
        key: value for key, value in node.items() if isinstance(value, list | dict)
    }
    if not parts or not (may_wrap or len(parts) == len(node)):
        return _read_split_series(node)
    if table := _read_split_series(node) or _read_split_frame(node) or _read_typed_rows(node):
        return table
    if spec.has_entries(parts):
        return InputTable.from_dict(node)
    if _are_all(parts.values(), dict):
        return _read_dict_of_dicts(node, parts, spec, may_wrap=may_wrap)
    lists = {name: cells for name, cells in parts.items() if isinstance(cells, list)}
    is_rectangle = len(set(map(len, lists.values()))) == 1
    if not is_rectangle or not all(cells and _is_flat(cells[:1]) for cells in lists.values()):
        return None
    is_named = _has_name(lists, spec) and (len(lists) > 1 or len(node) == 1)
    if is_named or (may_wrap and len(lists) == len(parts) and min(map(len, lists.values())) > 1):
        return InputTable.from_rows(zip(*lists.values(), strict=True), lists)
    return None


def _read_dict_of_dicts(
    node: dict[Any, Any], parts: dict[Any, dict[Any, Any]], spec: TableSpec, *, may_wrap: bool
) -> InputTable | None:
    """Read `{name: {label: cell}}` or `{label: {name: cell}}`: pandas' "columns" and "index"."""
    first = next(iter(parts.values()))
    has_inner_names = _has_name(first, spec)
    has_outer_names = _has_name(parts, spec) or (
        may_wrap and _are_numbers_or_dates(first) and not _are_numbers_or_dates(parts)
    )
    if first and has_outer_names and not has_inner_names:
        if spec.has_entries(node):  # the entries beside the columns would be lost
            return None
        if len(parts) > MAX_COLUMNS or not all(_is_flat(part.values()) for part in parts.values()):
            return None
        labels = dict.fromkeys(label for column in parts.values() for label in column)
        rows = ([label, *(part.get(label, ABSENT) for part in parts.values())] for label in labels)
        return InputTable.from_rows(rows, ["", *parts], index_count=1)
    is_table = len(parts) == len(node) and all(row.keys() == first.keys() for row in parts.values())
    has_row_numbers = _are_numbers_or_dates(parts) and not _are_numbers_or_dates(first)
    if not is_table or not (has_inner_names or has_row_numbers or (may_wrap and len(first) > 1)):
        return None
    if len(node) == 1 and (_has_rows(first) or spec.has_entries(first)):
        return None  # an object around a table
    return InputTable.from_records(
        [{"key": label} | row for label, row in node.items()], index_count=1
    )


def _read_split_frame(node: Mapping[Any, Any]) -> InputTable | None:
    """Read names beside rows: pandas' "split" and "tight", and the answers of many SQL APIs."""
    lists = {
        normalize_name(key): value
        for key, value in node.items()
        if isinstance(key, str) and isinstance(value, list)
    }
    header_key = next((key for key in _HEADER_KEYS if lists.get(key)), None)
    row_lists = [
        rows
        for key, rows in lists.items()
        if key not in (header_key, "index") and (rows or key == "data")
        if _are_all(rows, list, tuple)
    ]
    if header_key is None or len(row_lists) != 1:
        return None
    [rows] = row_lists
    names = [name.get("name") if isinstance(name, dict) else name for name in lists[header_key]]
    if None in names or (header_key != "columns" and all(len(row) != len(names) for row in rows)):
        return None  # that list describes something else
    return _add_index(rows, names, lists.get("index", []), lists.get("indexnames", []))


def _read_split_series(node: Mapping[Any, Any]) -> InputTable | None:
    if node.keys() != {"name", "index", "data"} or not _is_flat([node["name"]]):
        return None
    labels = node["index"]
    cells = node["data"]
    if not _are_all([labels, cells], list) or len(labels) != len(cells):
        return None
    # A Series has no other column, so even its row numbers may be a map's keys.
    index_names = ["index"] if is_row_numbering(labels) else []
    return _add_index([[cell] for cell in cells], [node["name"] or "data"], labels, index_names)


def _add_index(
    rows: Sequence[Sequence[Any]], names: list[Any], labels: list[Any], index_names: list[Any]
) -> InputTable:
    """Put a frame's index before its columns, unless it only counts the rows."""
    if not rows or len(labels) != len(rows) or (is_row_numbering(labels) and not any(index_names)):
        return InputTable.from_rows(rows, names)
    levels = [label if isinstance(label, list | tuple) else [label] for label in labels]
    count = len(levels[0])
    indexed_rows = ([*label, *row] for label, row in zip(levels, rows, strict=True))
    index_names = index_names if len(index_names) == count else [""] * count
    return InputTable.from_rows(indexed_rows, [*index_names, *names], count)


def _read_typed_rows(node: Mapping[Any, Any]) -> InputTable | None:
    """Read pandas' "table", or the dump of OpenZeppelin's `StandardMerkleTree`."""
    match node:
        case {"leafEncoding": list(types), "values": list(leaves)} if _are_all(leaves, dict):
            rows = [leaf.get("value") for leaf in leaves]
            return InputTable.from_rows(rows, types) if types and _are_all(rows, list) else None
        case {"schema": {"fields": list()} as schema, "data": list(rows)} if _are_all(rows, dict):
            table = InputTable.from_records(rows)
            index_names = schema.get("primaryKey")
            if index_names == ["index"] and table.names[:1] == index_names:  # it had no name
                table = replace(table, labels=[("",), *table.labels[1:]])
            is_first = (
                isinstance(index_names, list) and rows and list(rows[0])[:1] == index_names[:1]
            )
            return replace(table, index_count=len(index_names)) if is_first else table
    return None


def _is_series(value: Any) -> bool:
    """Whether this is a pandas Series of which a dict would keep every row."""
    return hasattr(type(value), "iloc") and value.ndim == 1 and value.index.is_unique


def _are_all(values: Iterable[Any], *types: type) -> bool:
    return all(isinstance(value, types) for value in values)


def _is_flat(values: Iterable[Any]) -> bool:
    return not any(isinstance(value, list | dict) for value in values)


def _has_rows(node: Mapping[Any, Any]) -> bool:
    """Whether an object has another one inside, or a list of rows."""
    return any(
        isinstance(value, dict) or (isinstance(value, list) and not _is_flat(value))
        for value in node.values()
    )


def _has_name(keys: Iterable[Any], spec: TableSpec) -> bool:
    return any(isinstance(key, str) and spec.is_name(key) for key in islice(keys, MAX_COLUMNS))


def _are_numbers_or_dates(keys: Iterable[Any]) -> bool:
    return all(re.fullmatch(r"\d[^a-z]*", str(key)) for key in islice(keys, SAMPLE_ROWS))
