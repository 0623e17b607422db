"""Rejects tables whose cells are all valid, but would not be read as their author meant them."""

from __future__ import annotations

import re
from collections.abc import Mapping

from grail.client.lists.cells import CellReader
from grail.client.lists.column_names import KEY_WORDS, VALUE_WORDS, list_words
from grail.client.lists.schema import EntryField, RowSchema
from grail.contract.datatypes.abi.scalars import Integer, TextType
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input
from grail.user_input.tables.table import InputTable, normalize_name

_SPLIT = re.compile(r"-?\d{1,3},\d{3}")

_SPLIT_AT_ZERO = re.compile(r"[-$€£]?\d{1,3},0\d\d(\.\d+)?")
"""No number of its own starts with a zero."""


def check_split_numbers(table: InputTable, choice: Mapping[EntryField, int]) -> None:
    """Raise `InvalidInput` if `1,000` may fill two columns, the second unused or optional.

    `choice` has each field's column. `bob,1,050` is always rejected. `bob,1,500` is rejected only
    if other rows have no number in that column, or are shorter.
    """
    fields = {index: field for field, index in choice.items()}
    shortest = min(map(len, table.rows), default=0)
    omitted = [field for index, field in fields.items() if index >= shortest]
    has_short_rows = bool(omitted) and all(field.may_be_blank for field in omitted)
    width = len(table.labels) or shortest
    for index, field in fields.items():
        has_unused_neighbor = index + 1 < width and index + 1 not in fields
        may_shift = has_short_rows and bool(field.label)
        if not isinstance(field.value_type, Integer) or not (has_unused_neighbor or may_shift):
            continue
        ends = list(map(str, table.read_column(index + 1)))
        has_other_cells = has_unused_neighbor and not all(map(str.isdigit, ends))
        for row, (start, end) in enumerate(zip(table.read_column(index), ends, strict=True)):
            joined = f"{start},{end}"
            is_suspect = has_other_cells or (may_shift and len(table.rows[row]) > shortest)
            if _SPLIT_AT_ZERO.fullmatch(joined) or (is_suspect and _SPLIT.fullmatch(joined)):
                raise InvalidInput(
                    f"{table.locate(row)}: {joined} can be one number, or two values",
                    hint="write a number without commas; or delete unused columns, and fill in "
                    "every cell of each row",
                )


def check_all_are_members(table: InputTable, choice: Mapping[EntryField, int]) -> None:
    """Raise `InvalidInput` if an unused column says `no` to a member of a set."""
    for index, name in enumerate(table.names):
        if index in choice.values():
            continue
        texts = [str(cell).lower() for cell in table.read_column(index)]
        if set(texts) <= {"yes", "no", "true", "false", "", "none", "nan"}:
            for row, text in enumerate(texts):
                if text in {"no", "false"}:
                    raise InvalidInput(
                        f"{table.locate(row)}: {format_input(name, 40)} is {text}, but a set adds "
                        "every row",
                        hint="keep only the rows of members, and delete that column",
                    )


def check_keys_are_no_row_labels(schema: RowSchema, table: InputTable, reader: CellReader) -> None:
    """Raise `InvalidInput` if keys may be the row numbers of `orient="index"`, beside real ones."""
    if table.index_count and table.names[0] == "key":
        names = table.names[1:]
        rows = {
            cells[0]: dict(zip(names, cells[1:], strict=False))
            for cells in table.rows
            if isinstance(cells[0], str | int)
        }
    else:
        rows = dict(table.read_column(0)) if table.is_dict else {}
    are_numbered = all(isinstance(row, dict) and str(n).isdecimal() for n, row in rows.items())
    if not rows or not are_numbered or len(schema.keys) > 1:
        return
    [key] = schema.keys
    label, first = next(iter(rows.items()))
    has_spare_column = len(first) > (1 if schema.values else 0)
    if not has_spare_column or not reader.can_read(key, label):
        return
    for name in first:
        is_field = normalize_name(str(name)) in (schema.record_names or VALUE_WORDS)
        is_likely = (
            schema.is_set or isinstance(key.abi, TextType) or list_words(str(name)) & KEY_WORDS
        )
        if is_field or not is_likely or not reader.can_read(key, first[name]):
            continue
        cells = [str(row.get(name)) for row in rows.values()]
        if len(set(cells)) == len(cells) and cells != list(map(str, rows)):
            raise InvalidInput(
                f"the keys could be the row labels, or the column {format_input(name, 40)}",
                hint='if that column has the keys, save the table with orient="records"; '
                "otherwise, delete the column",
            ).with_code("ambiguous_column")


def check_record_forms_agree(schema: RowSchema, table: InputTable, reader: CellReader) -> None:
    """Raise if a frame's columns `terms` and `terms.cliff` differ, since only the first is read."""
    names = table.names
    for record in schema.columns:
        leaves = [leaf for leaf in record.walk() if not leaf.children]
        if not record.children or not all(part.name in names for part in (record, *leaves)):
            continue
        columns = [table.read_column(names.index(part.name)) for part in (record, *leaves)]
        for row, (whole, *parts) in enumerate(zip(*columns, strict=True)):
            leaf_cells = {leaf.position: cell for leaf, cell in zip(leaves, parts, strict=True)}
            numbers = {
                reader.encode(record, reader.convert(record, form))
                for form in (whole, record.gather_cell(leaf_cells))
                if reader.can_read(record, form)
            }
            if len(numbers) > 1:
                raise InvalidInput(
                    f"{table.locate(row)}: the column {record.name} differs from "
                    f"{', '.join(leaf.name for leaf in leaves)}",
                    hint=f"delete either the column {record.name}, or the columns of its fields",
                ).with_code("ambiguous_column")
