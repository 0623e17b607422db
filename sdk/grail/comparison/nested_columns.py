"""Gives a column to the values inside a row's objects, as in `transaction.timestamp`."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Any

from grail.comparison.price_order import is_ordering_name
from grail.user_input.tables.objects import MAX_DEPTH
from grail.user_input.tables.table import ABSENT, MAX_COLUMNS, InputTable


def add_nested_columns(table: InputTable, chosen: Collection[object]) -> InputTable:
    """Append the nested values that order the rows, and those whose names a user has `chosen`.

    Other nested values, such as a token's decimals, would only make the price column uncertain.
    """
    chosen_names = {name.lower() for name in chosen if isinstance(name, str)}
    labels = list(table.labels)
    columns = list[list[Any]]()
    for index, name in enumerate(table.names):
        [first_cell] = table.read_column(index, slice(1))
        for keys in _iter_leaf_keys(first_cell, ()):
            path = ".".join(map(str, (name, *keys)))
            is_chosen = path.lower() in chosen_names
            if len(columns) < MAX_COLUMNS and (is_chosen or is_ordering_name(path)):
                column = [_look_up(cell, keys) for cell in table.read_column(index)]
                if is_chosen or column.count(column[0]) < len(column):  # not a pool's creation time
                    labels.append((path,))
                    columns.append(column)
    if not columns:
        return table
    own_columns = map(table.read_column, range(len(table.labels)))
    return replace(table, rows=list(zip(*own_columns, *columns, strict=True)), labels=labels)


def _iter_leaf_keys(value: object, keys: tuple[Any, ...]) -> Iterator[tuple[Any, ...]]:
    if isinstance(value, Mapping) and len(keys) < MAX_DEPTH:
        for key, inner in value.items():
            yield from _iter_leaf_keys(inner, (*keys, key))
    elif keys and not isinstance(value, list | Mapping):
        yield keys


def _look_up(value: Any, keys: tuple[Any, ...]) -> Any:
    for key in keys:
        value = value.get(key, ABSENT) if isinstance(value, Mapping) else ABSENT
    return value
