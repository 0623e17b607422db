"""Finds the table in the JSON of APIs and airdrop tools, such as `{"result": {"rows": []}}`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from grail.client.lists.column_tables import read_column_table
from grail.contract.app_class.secret import Secret
from grail.errors import InvalidInput
from grail.user_input.short_repr import as_given

MAX_DEPTH = 6
"""Maximum number of objects around a table."""


def find_json_table(document: dict[Any, Any], name: str) -> tuple[str, Any] | None:
    """The path of the table in an object, and its rows; or None if the object has no table.

    Of several tables, the one called `name` is taken. Raises `InvalidInput` if there is none such.
    """
    tables = [*_iter_tables(document, ())]
    tables = [table for table in tables if table[0][-1:] == (name,)] or tables
    if len(tables) > 1:
        paths = ", ".join(as_given(".".join(path), 40) for path, _ in tables[:10])
        raise InvalidInput(
            f"got {len(tables):,} tables, expected one: {paths}", hint="pass only one of them"
        )
    return next(((".".join(path), rows) for path, rows in tables), None)


def iter_inner_objects(
    node: dict[Any, Any], path: tuple[str, ...] = ()
) -> Iterator[tuple[str, dict[Any, Any]]]:
    """Yield each object inside an object, with its path, such as `data.prices`."""
    for key, inner in node.items():
        if isinstance(inner, dict) and len(path) < MAX_DEPTH:
            inner_path = (*path, str(key))
            yield ".".join(inner_path), inner
            yield from iter_inner_objects(inner, inner_path)


def _iter_tables(node: Any, path: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], Any]]:
    if isinstance(node, list):
        if node and all(isinstance(row, list | dict) for row in node):
            yield path, node
    elif isinstance(node, dict) and len(path) <= MAX_DEPTH:
        if rows := read_column_table(node) or _read_keyed_rows(node) or _read_column_lists(node):
            yield path, rows
        else:
            for key, inner in node.items():
                yield from _iter_tables(inner, (*path, str(key)))


def _read_keyed_rows(node: dict[Any, Any]) -> list[dict[Any, Any]]:
    """The rows of `{key: {name: cell}}`; or of `{name: {key: cell}}`, which pandas writes."""
    first = next(iter(node.values()), None)
    if not isinstance(first, dict) or len(first) < 2 or {*first} == {*Secret.PARTS}:
        return []
    if not all(isinstance(row, dict) and row.keys() == first.keys() for row in node.values()):
        return []
    if all(re.fullmatch(r"\d[^a-z]*", str(key)) for key in first):
        return [{"": key} | {name: node[name][key] for name in node} for key in first]
    if len(node) == 1 and any(_iter_tables(first, ("",) * (MAX_DEPTH - 1))):
        return []  # an object around a table
    return [{"key": key} | row for key, row in node.items()]


def _read_column_lists(node: dict[Any, Any]) -> list[dict[Any, Any]]:
    """The rows of `{name: [cell, ..]}`."""
    lists = {name: cells for name, cells in node.items() if isinstance(cells, list)}
    lengths = {*map(len, lists.values())}
    if len(lengths) != 1 or min(lengths) < 2:
        return []
    if any(isinstance(cells[0], list | dict) for cells in lists.values()):
        return []
    return [dict(zip(lists, row, strict=True)) for row in zip(*lists.values(), strict=True)]
