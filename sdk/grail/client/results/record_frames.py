"""Gives each field of a record a column of its own, so that it can be summed and plotted."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from grail.contract.datatypes.abi.types import join_path
from grail.display.frames import Columns, rows_to_columns


def build_field_columns(columns: Columns, lists: Collection[str] = ()) -> dict[str, list[Any]]:
    """Return columns such as `curve.price` for the records and tuples among plain values.

    `lists` names the list fields, which get columns only if their items have fields. A record
    that is None leaves gaps.
    """
    field_columns: dict[str, list[Any]] = {}
    for name, cells in columns.items():
        example = next((cell for cell in cells if cell is not None), None)
        if not isinstance(example, dict | list):
            continue
        if name in lists:
            example = next(
                (item for cell in cells for item in cell or () if item is not None), None
            )
            if not isinstance(example, dict | list):
                continue
        leaves = rows_to_columns([dict(_iter_leaves(name, cell)) for cell in cells])
        for path, leaf_cells in leaves.items():
            # Where a record is None, it has looked like a leaf.
            is_record = any(other.startswith((f"{path}.", f"{path}[")) for other in leaves)
            if not is_record and path not in columns:
                field_columns[path] = leaf_cells
    return field_columns


def _iter_leaves(path: str, value: Any) -> Iterator[tuple[str, Any]]:
    if isinstance(value, list):
        value = dict(enumerate(value))
    if isinstance(value, Mapping):
        for name, child in value.items():
            yield from _iter_leaves(join_path(path, str(name)), child)
    else:
        yield path, value
