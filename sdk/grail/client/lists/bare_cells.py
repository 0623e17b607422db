"""Finds the numbers of a list whose unit nobody has stated.

A table from elsewhere mostly counts whole tokens, and a program's own integers count the smallest
units. Rows stay a table in any container, as after `frame.to_dict("records")` or `csv.reader`. So
an integer counts units only where it reads as an ordinary argument:

- as a dict's value: `{bob: 500}`;
- as a list's item: `[500, 700]`;
- in an instance of the app's own record: `[Payment(bob, 500)]`.

Digits in a string never do. `client/arguments/bare_numbers.py` rejects the numbers that are found
here, if their token has decimals.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from grail.client.lists.cells import CellReader
from grail.client.lists.entry_rows import EntryRows
from grail.client.lists.schema import EntryField, RowSchema
from grail.contract.datatypes.abi.composites import CheckedItems
from grail.contract.datatypes.abi.record import Record
from grail.contract.datatypes.abi.scalars import Integer
from grail.user_input.quantities import split_amount
from grail.user_input.tables.table import is_blank_cell


class BareNumber(NamedTuple):
    """A number of a table that has no unit, with the index of its entry."""

    field: EntryField
    entry_index: int


def iter_bare_numbers(
    schema: RowSchema, table: EntryRows, reader: CellReader, source: object, *, is_imported: bool
) -> Iterator[BareNumber]:
    """Yield the bare numbers of the valid rows that were read from `source`.

    `is_imported` is true for a file or a frame.
    """
    amounts = reader.amounts
    if isinstance(source, CheckedItems) or (amounts is not None and amounts.counts_units):
        return

    is_array = hasattr(source, "ndim")
    is_table = is_imported or is_array or not table.are_items or _has_named_rows(schema, source)
    is_dict = hasattr(source, "items")

    for field in schema.all_fields:
        has_unit = amounts is not None and amounts.field.position == field.position
        if has_unit or not isinstance(field.value_type, Integer):
            continue

        column_index = field.position[0]
        column = schema.columns[column_index]
        for entry_index, row in enumerate(table.rows):
            outer_cell = row.cells[column_index]
            cell = reader.find_inner_cell(column, outer_cell, field)
            is_item = len(schema.columns) == 1 and _is_single_value(column, outer_cell)
            counts_units = not is_table and (is_dict or is_item) and not isinstance(cell, str)
            if not counts_units and _needs_unit(cell):
                yield BareNumber(field, entry_index)


def _has_named_rows(schema: RowSchema, source: object) -> bool:
    """Return whether a dict has a dict of fields for a key, as `frame.to_dict("index")` has."""
    if not isinstance(source, dict):
        return False
    for key, value in source.items():
        # In a nested map, the inner dicts have the rest of the key instead.
        key_length = len(key) if isinstance(key, tuple) else 1
        if isinstance(value, Mapping) and (not schema.is_nested or key_length == len(schema.keys)):
            return True
    return False


def _is_single_value(column: EntryField, cell: object) -> bool:
    """Return whether a list's item is a scalar or one of the app's records, and not a row."""
    if not column.children or isinstance(cell, Record):  # an app's state has such records
        return True
    return type(cell).__name__ == column.value_type.written


def _needs_unit(cell: object) -> bool:
    if is_blank_cell(cell) or split_amount(cell):
        return False
    return re.search("[1-9]", str(cell)) is not None  # not 0, and not None
