"""Tells a list's header from its entries.

A row that could be a faulty entry is never taken for a title or a header: that would lose it.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from difflib import get_close_matches
from itertools import takewhile

from grail.client.lists.cells import CellReader
from grail.client.lists.column_names import has_header_word, is_list_name, is_usual_name
from grail.client.lists.schema import EntryField, RowSchema
from grail.contract.datatypes.abi.defined import EnumType
from grail.contract.datatypes.abi.scalars import BOOL, OWNER, TextType
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input
from grail.user_input.tables.table import (
    NO_HEADER_HINT,
    SAMPLE_ROWS,
    InputTable,
    is_row_numbering,
    normalize_name,
)

_ADDRESS = re.compile(r"(?=\S*\d)[0-9A-Za-z]{26}")

_DATA = re.compile(r"(?i)\W*\d.*|#.+|n/?a|nan|none|null|nil|tb[adc]|todo|unknown|missing")
"""A number, or what people and programs write in its place."""


def split_header(schema: RowSchema, table: InputTable, reader: CellReader) -> InputTable:
    """Split the header off the rows of CSV, if they have one."""
    sample = table.rows[:SAMPLE_ROWS]
    rows = range(_count_titles(schema, sample, reader), len(sample))
    above_entries = takewhile(lambda row: not _may_be_entry(schema, sample[row], reader), rows)
    candidates = [row for row in above_entries if _may_be_header(schema, sample[row])]
    return table.split_header(
        candidates, lambda name: has_header_word(schema, name) + is_usual_name(schema, name)
    )


def check_header_is_no_entry(
    schema: RowSchema, location: str, names: Sequence[str], reader: CellReader
) -> None:
    """Raise `InvalidInput` if pandas may have taken a file's first entry for the header."""
    if is_row_numbering(filter(None, names)):  # pandas numbers unnamed columns
        return
    reader = replace(reader, is_text=True)
    pairs = zip(schema.columns, names, strict=False)
    is_in_place = any(_is_value(schema, [field], name, reader) for field, name in pairs)
    # Beside a usual name, a year or a wallet may name a column, but not in its field's place.
    is_named = any(is_usual_name(schema, name) for name in names)
    is_doubtful = not is_named or any(map(_ADDRESS.match, names))
    others = [name for name in names if is_doubtful and not re.fullmatch(r"\d\d?", name)]
    if is_in_place or any(_is_value(schema, schema.all_fields, name, reader) for name in others):
        raise InvalidInput(
            f"the header of {location}, {format_input(', '.join(names), 100)}, looks like an entry",
            hint=NO_HEADER_HINT,
        )


def _is_value(
    schema: RowSchema, fields: Sequence[EntryField], cell: str, reader: CellReader
) -> bool:
    """Whether a cell is no usual header, but a value of one of these fields, strings apart."""
    if not cell or has_header_word(schema, cell):
        return False
    typed_fields = [field for field in fields if not isinstance(field.value_type, TextType)]
    return any(reader.is_typical(field, cell) for field in typed_fields)


def _list_typed_cells(schema: RowSchema, cells: Sequence[str]) -> list[tuple[EntryField, str]]:
    """Pair the fields with their cells, except strings, whose cells prove nothing."""
    pairs = zip(schema.columns, cells, strict=False)
    return [(field, cell) for field, cell in pairs if not isinstance(field.value_type, TextType)]


def _count_titles(schema: RowSchema, rows: Sequence[Sequence[str]], reader: CellReader) -> int:
    """Count the rows above the header of a single column.

    A title such as `Round 2` is as wide as an entry, so only a header below it tells them apart.
    """
    field, *others = schema.columns
    if others or field.children:
        return 0
    for row, cells in enumerate(rows):
        if not _may_be_entry(schema, cells, reader) and _may_be_header(schema, cells):
            # A title may look like a header too, as `Exported,2025-04-11` does.
            return row + any(
                len(below) == 1
                and is_usual_name(schema, below[0])
                and not _may_be_entry(schema, below, reader)
                for below in rows[row + 1 : row + 2]
            )
        if any(_ADDRESS.match(cell) or reader.can_read(field, cell) for cell in cells if cell):
            break
    return 0


def _may_be_entry(schema: RowSchema, cells: Sequence[str], reader: CellReader) -> bool:
    filled = list(filter(None, cells))
    if not filled or _names_fields(schema, cells):
        return False
    if _is_numbered_header(cells):
        return cells[0] == "0" and all(map(reader.is_typical, schema.columns, cells))
    if any(map(_ADDRESS.match, filled)):
        return True
    if len(filled) == 1 < len(schema.columns):  # a title, or an entry with a gap
        if not cells[0] and _DATA.fullmatch(filled[0]):
            return True
        typed_fields = [f for f in schema.columns if f.abi is OWNER] or schema.columns[:1]
        return not isinstance(typed_fields[0].abi, TextType) and reader.is_typical(
            typed_fields[0], filled[0]
        )
    typed_cells = _list_typed_cells(schema, cells)
    are_named = [has_header_word(schema, cell) for _, cell in typed_cells]
    if not typed_cells:
        is_named = not cells[0] or any(has_header_word(schema, cell) for cell in cells)
        return len(cells) <= len(schema.columns) or not is_named
    first_cells = filled[: len(schema.columns)]
    if any(_DATA.fullmatch(c) or _is_value(schema, schema.columns, c, reader) for c in first_cells):
        return True
    are_valid = [reader.can_read(field, cell) for field, cell in typed_cells]
    if any(are_valid):
        return all(are_valid) or not all(are_named)  # a wallet may be called "owner"
    has_only_owners = all(field.abi is OWNER for field, _ in typed_cells)
    plain_cells = (cell for cell in cells if not any(map(str.isdigit, cell)))
    if has_only_owners and not any(has_header_word(schema, cell) for cell in plain_cells):
        are_named = [False] * len(typed_cells)  # `user 7` may be a mistyped wallet
    return any(
        not is_named and _may_be_mistyped(field, cell)
        for (field, cell), is_named in zip(typed_cells, are_named, strict=True)
    )


def _may_be_mistyped(field: EntryField, cell: str) -> bool:
    """Whether a cell is like `USD 100`, `user7` or `ture`."""
    if field.value_type is BOOL and get_close_matches(
        cell.lower(), ["yes", "true", "false"], cutoff=0.65
    ):
        return True
    return any(map(str.isdigit, cell)) and not re.fullmatch(r"(?i)column ?\d+", cell)


def _may_be_header(schema: RowSchema, cells: Sequence[str]) -> bool:
    """Whether a row that is no entry is more than a title."""
    if _is_numbered_header(cells):
        return True
    has_index = not cells[0] and len(cells) > 1  # as pandas saves it
    name_count = sum(map(bool, cells)) + has_index
    required = [field for field in schema.columns if not field.has_default]
    if _names_fields(schema, cells) and name_count > 1:
        return True
    if name_count < len(required):
        return False
    if any(has_header_word(schema, cell) or cell.lower().startswith("column") for cell in cells):
        return True
    # Any word may be a mistyped wallet or member, but a row has hardly two such mistakes.
    typed_fields = [field for field, _ in _list_typed_cells(schema, cells)]
    return (
        has_index
        or len(typed_fields) > 1
        or not all(
            field.abi is OWNER or isinstance(field.value_type, EnumType) for field in typed_fields
        )
    )


def _names_fields(schema: RowSchema, cells: Sequence[str]) -> bool:
    """Whether a row has the app's own names, which make a header even above strings."""
    names = list(map(normalize_name, filter(None, cells)))
    if names == list(map(normalize_name, schema.names)):
        return True
    if not _list_typed_cells(schema, cells) and any(is_list_name(cell, schema) for cell in cells):
        return True
    labels = {normalize_name(field.label) for field in schema.columns if field.label}
    has_data = any(_DATA.fullmatch(cell) or _ADDRESS.match(cell) for cell in cells)
    return bool(labels) and labels <= set(names) and not has_data


def _is_numbered_header(cells: Sequence[str]) -> bool:
    """Whether a row is what pandas writes for columns without names: `0,1`, or `,0`."""
    numbers = cells[1:] if cells[0] in {"", "Unnamed: 0"} else cells
    return bool(numbers) and is_row_numbering(numbers)
