"""Turns what a user gave into rows that have one cell for each field of an entry."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Any, NamedTuple

from grail.client.lists import headers, items, misread_cells
from grail.client.lists.amount_column import JsonNumber
from grail.client.lists.cells import CellReader, split_record
from grail.client.lists.column_names import VALUE_WORDS, has_header_word
from grail.client.lists.columns import Choice, choose_columns, has_unnamed_index
from grail.client.lists.schema import EntryField, RowSchema
from grail.contract.app_class.secret import Secret
from grail.contract.datatypes.abi.scalars import TextType
from grail.contract.datatypes.abi.types import prefix_errors
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input
from grail.user_input.tables.sources import read_table
from grail.user_input.tables.table import (
    SAMPLE_ROWS,
    InputTable,
    TableSpec,
    collect_rows,
    is_blank_cell,
    is_row_numbering,
    normalize_name,
)

Selectors = Sequence[str | int]
"""The `columns=` of `grail.Amounts`."""


class InputRow(NamedTuple):
    """A row, and where the user finds it, such as `line 3`."""

    location: str
    cells: Sequence[Any]


@dataclass
class EntryRows:
    """The rows that are entries, and how they were found.

    - `notes` say what was left out or assumed, and `warnings` what may be a mistake.
    - `headers`: the name of each field's column.
    - `is_text`: whether the cells come from CSV. `are_items`: whether from a plain list or dict.
    """

    rows: list[InputRow]
    notes: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    headers: Mapping[EntryField, str] = field(default_factory=dict)
    is_text: bool = False
    are_items: bool = False


def read_entry_rows(
    schema: RowSchema, data: Any, reader: CellReader, selectors: Selectors | None
) -> EntryRows:
    """Read the rows of any source. Raises `InvalidInput` and `TooLarge`."""
    if hasattr(data, "iloc") and data.ndim == 1 and selectors is None:
        return _read_series(schema, data, reader)
    source = read_table(data, _make_spec(schema, reader, has_selectors=selectors is not None))
    reader = replace(reader, is_text=bool(source.delimiter))
    misread_cells.check_keys_are_no_row_labels(schema, source, reader)
    table = _drop_row_labels(schema, source, reader, data)
    if selectors is not None:
        entries = _read_selected_columns(schema, table, reader, selectors)
    elif table.delimiter:
        entries = _read_csv(schema, table, reader)
    else:
        entries = _read_objects(schema, table, reader)
    entries.is_text = reader.is_text
    if source.path not in {"", schema.name} and not source.labels:
        entries.warnings.append(f"the entries are those under {format_input(source.path, 60)}")
    return entries


def _make_spec(schema: RowSchema, reader: CellReader, *, has_selectors: bool) -> TableSpec:
    columns = schema.columns

    def is_valid_row(cells: Sequence[str]) -> bool:
        # Split at its decimal comma, the wider row `ann;7;2,5` would pass as a key and a value.
        if has_selectors and any(";" in cell or "\t" in cell for cell in cells):
            return False
        return len(cells) == len(columns) and all(map(reader.is_typical, columns, cells))

    def has_entries(node: dict[Any, Any]) -> bool:
        first = next(iter(node.values()), None)
        inner_names = first if isinstance(first, dict) else {}
        if inner_names.keys() == set(Secret.PARTS):
            return True
        is_named = any(names.keys() >= set(schema.names[1:]) for names in (node, inner_names))
        if is_named and schema.is_nested:
            return False
        for item in islice(items.flatten_nested_keys(schema, node.items()), SAMPLE_ROWS):
            with suppress(InvalidInput):
                if all(map(reader.can_read, columns, items.split_item(schema, item))):
                    return True
        return False

    return TableSpec(
        schema.name,
        len(columns),
        is_valid_row,
        is_name=lambda name: normalize_name(name) in (schema.record_names or VALUE_WORDS),
        has_entries=has_entries,
        parse_float=float if reader.amounts is None else JsonNumber,
    )


def _drop_row_labels(
    schema: RowSchema, table: InputTable, reader: CellReader, data: Any
) -> InputTable:
    """Drop an index that cannot have the keys, and the empty rows."""
    if not table.labels or not table.rows:
        return table
    count = table.index_count
    if hasattr(data, "iloc"):
        is_unnamed = count and not any(data.index.names)
        has_enough = len(table.labels) - count >= len(schema.columns)
        is_dropped = is_unnamed and (has_enough or data.index.dtype.kind == "i")
        if is_unnamed and count == 1:
            table = replace(table, labels=[("key",), *table.labels[1:]])
    else:
        label = table.rows[0][0] if count and table.names[0] == "key" else ""
        is_dropped = str(label).isdecimal() and not reader.can_read(schema.keys[0], label)
    if is_dropped:
        table = table.select_columns(range(count, len(table.labels)))
    filled = (row for row, cells in enumerate(table.rows) if not all(map(is_blank_cell, cells)))
    return replace(table.select_rows(collect_rows(filled)), index_count=0)


def _read_series(schema: RowSchema, series: Any, reader: CellReader) -> EntryRows:
    """Read a set's members, or a map's values under their keys."""
    index = series.index
    names = [series.name] if schema.is_set else [*index.names, series.name]
    if all(isinstance(name, str) for name in names):
        headers.check_header_is_no_entry(schema, "the Series", names, reader)
    if schema.is_set:
        return _read_objects(schema, InputTable.from_items(series.tolist()), reader)
    pairs = zip(index.tolist(), series.tolist(), strict=True)
    entries = _split_items(schema, InputTable.from_items(pairs))
    if len(index) and series.name is not None and index.name is None and index.dtype.kind == "i":
        entries.warnings.append(
            f"its keys are the row numbers of the column {format_input(series.name, 40)}. "
            "If that is "
            "intended, name the index: .rename_axis('key'). Otherwise, pass a DataFrame with "
            "both columns"
        )
    if isinstance(series.name, str) and len(schema.values) == 1:
        entries.headers = {schema.values[0]: series.name}
    return entries


def _read_objects(schema: RowSchema, table: InputTable, reader: CellReader) -> EntryRows:
    """Read a frame, or the items of a list or a dict."""
    if schema.is_set and set(table.names) == set(Secret.PARTS):  # each dict is one seal
        secrets = [[dict(zip(table.names, cells, strict=True))] for cells in table.rows]
        table = replace(table, rows=secrets, labels=())
    if table.is_dict and schema.is_set and not schema.is_nested:
        raise InvalidInput("got a dict, expected a list", hint="pass only its keys, as a list")
    if not table.labels:
        table = items.convert_named_rows(schema, table)
    if not table.labels:
        return _split_items(schema, table)
    table = items.spread_value_column(schema, table)
    names = [" ".join(label) for label in table.labels]
    headers.check_header_is_no_entry(schema, table.header_location, names, reader)
    return _read_named_columns(schema, table, reader)


def _split_items(schema: RowSchema, table: InputTable) -> EntryRows:
    rows = []
    for number, item in enumerate(items.flatten_nested_keys(schema, table.read_column(0)), 1):
        location = f"entry {number}"
        with prefix_errors(location):
            rows.append(InputRow(location, items.split_item(schema, item)))
    return EntryRows(rows, are_items=True)


def _read_csv(schema: RowSchema, source: InputTable, reader: CellReader) -> EntryRows:
    table = headers.split_header(schema, _drop_blank_columns(source, len(schema.columns)), reader)
    if not table.labels:
        return _read_by_order(schema, source)
    has_title = len(source.rows) > len(table.rows) + 1
    table = _drop_blank_columns(table, sum(not field.has_default for field in schema.columns))
    entries = _read_named_columns(schema, table, reader)
    entries.notes.insert(
        0, f"{table.header_location} is the header" + ", below a title" * has_title
    )
    return entries


def _drop_blank_columns(table: InputTable, min_columns: int) -> InputTable:
    """Remove the blank columns that a spreadsheet saves around a table."""
    rows = [[name for [name] in table.labels], *table.rows]
    used = {index for cells in rows for index, cell in enumerate(cells) if cell}
    blank = [index for index in range(max(map(len, rows))) if index not in used]
    kept_blank = blank[: max(min_columns - len(used), 0)]
    return table if kept_blank == blank else table.select_columns(sorted([*used, *kept_blank]))


def _read_by_order(schema: RowSchema, source: InputTable) -> EntryRows:
    """Read CSV without a header. As in a call, the last fields may be left to their defaults."""
    columns = schema.columns
    table = _drop_blank_columns(source, len(columns))
    if not table.rows:
        return EntryRows([])
    if len(table.rows[0]) > len(columns):
        columns = schema.flattened.columns
        table = _drop_blank_columns(source, len(columns))
    misread_cells.check_split_numbers(
        replace(table, labels=[()] * len(columns)), {f: n for n, f in enumerate(columns)}
    )
    entries = EntryRows([])
    for row, cells in enumerate(table.rows):
        parts = split_record(columns, cells)
        is_title = len(cells) == 1 and isinstance(columns[0].value_type, TextType)
        # A row of another length stays as it is, and gets its error in the order of the file.
        entry = cells if parts is None or is_title else schema.gather_row(columns, parts)
        entries.rows.append(InputRow(table.locate(row), entry))
    first = table.rows[0]
    message = f"{table.locate(0)}, {format_input(','.join(first), 60)}, is read as an entry"
    are_strings = all(isinstance(field.value_type, TextType) for field in columns)
    is_numbered = is_row_numbering(first)
    if (is_numbered and len(first) > 1) or (
        are_strings and all(has_header_word(schema, c) for c in first)
    ):
        entries.warnings.append(
            f"{message}. If it is a header, write {','.join(schema.names)} there"
        )
    elif are_strings or is_numbered:
        entries.notes.append(message)
    return entries


def _read_named_columns(schema: RowSchema, table: InputTable, reader: CellReader) -> EntryRows:
    if not table.rows:
        return EntryRows([])
    table = _trim_header(table)
    choice = choose_columns(schema, table, reader)
    misread_cells.check_record_forms_agree(schema.select(choice), table, reader)
    entries = _gather_rows(schema, table, choice)
    are_renamed = any(
        normalize_name(f.name) != normalize_name(n) for f, n in entries.headers.items()
    )
    kinds = {field.value_type.kind for field in choice}
    if are_renamed and len(table.labels) > len(kinds):
        sources = (f"{f.name} from {format_input(name, 40)}" for f, name in entries.headers.items())
        entries.notes.append(", ".join(sources))
    is_keyed_by_index = has_unnamed_index(table) and next(iter(choice.values())) == 0
    if is_keyed_by_index and not schema.is_set and is_row_numbering(table.read_column(0)):
        entries.warnings.append(
            f"{table.header_location}: the keys are the row numbers, whose column has no name. If "
            'that is intended, name that column "key". Otherwise, add a column of keys'
        )
    return entries


def _trim_header(table: InputTable) -> InputTable:
    """Drop the empty names at the end of a header. Raises `InvalidInput` for a wider row."""
    labels = list(table.labels)
    while len(labels) > 1 and not any(labels[-1]):
        labels.pop()
    table.check_width(len(labels), is_blank_cell)
    return replace(table, labels=labels)


def _read_selected_columns(
    schema: RowSchema, source: InputTable, reader: CellReader, selectors: Selectors
) -> EntryRows:
    """Read the columns that `grail.Amounts(..., columns=)` names."""
    count = len(selectors)
    fields = schema.columns if count <= len(schema.columns) else schema.flattened.columns
    if count > len(fields) or not all(field.has_default for field in fields[count:]):
        raise InvalidInput(
            f"columns: got {count}, expected {len(fields)}",
            hint=f"specify one for each of: {', '.join(field.name for field in fields)}",
        )
    if not source.rows:
        return EntryRows([])
    table = source
    if source.delimiter:
        table = _split_selected_header(schema.select(fields[:count]), source, reader, selectors)
    elif not source.labels:
        raise InvalidInput(
            "columns: got a list without column names",
            hint="omit columns=, or pass a CSV file, a DataFrame or a list of dicts",
        )
    indices = [
        table.find_column(int(name) if name.isdecimal() and len(name) < 10 else name, "columns")
        for name in map(str, selectors)
    ]
    entries = _gather_rows(schema, table, dict(zip(fields, indices, strict=False)))
    if source.delimiter and len(table.rows) < len(source.rows):
        entries.notes.append(f"{table.header_location} is the header")
        for row, cells in enumerate(source.rows[: len(source.rows) - len(table.rows) - 1]):
            if count > 1 and all(index < len(cells) and cells[index] for index in indices):
                raise InvalidInput(
                    f"{source.locate(row)} is above the header, but has the chosen columns",
                    hint="move it below the header if it is an entry; otherwise, delete it",
                )
    return entries


def _split_selected_header(
    schema: RowSchema, source: InputTable, reader: CellReader, selectors: Selectors
) -> InputTable:
    """Find the row with the chosen names; or, for positions, the header above those columns."""
    names = [str(selector).strip().lower() for selector in selectors]
    sample = source.select_rows(range(min(SAMPLE_ROWS, len(source.rows))))
    width = max(map(len, sample.rows))
    if not set(names) <= set(map(str, range(width))):
        rows = range(len(sample.rows))
        return _trim_header(source.split_header(rows, lambda cell: cell.lower() in names))
    columns = [[cell or "" for cell in sample.read_column(int(name))] for name in names]
    selected = headers.split_header(
        schema, replace(sample, rows=list(zip(*columns, strict=True))), reader
    )
    if selected.labels:
        return _trim_header(source.split_header([len(sample.rows) - len(selected.rows) - 1], bool))
    for row, cells in enumerate(source.rows):
        if len(cells) != len(source.rows[0]):
            raise InvalidInput(
                f"{source.locate(row)}: got {len(cells)} values, but {source.locate(0)} has "
                f"{len(source.rows[0])}",
                hint="fill in every cell of each row, delete a title, and write 1000, not 1,000",
            )
    return replace(source, labels=[()] * width)


def _gather_rows(schema: RowSchema, table: InputTable, choice: Choice) -> EntryRows:
    misread_cells.check_split_numbers(table, choice)
    if schema.is_set:
        misread_cells.check_all_are_members(table, choice)
    fields = tuple(choice)
    columns = map(table.read_column, choice.values())
    rows = [
        InputRow(table.locate(row), schema.gather_row(fields, cells))
        for row, cells in enumerate(zip(*columns, strict=True))
    ]
    return EntryRows(rows, headers={field: table.names[index] for field, index in choice.items()})
