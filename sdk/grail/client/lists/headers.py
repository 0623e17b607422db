"""Finds the header of a table.

A row that could be a faulty entry is never silently taken for a header: that would lose an entry.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from difflib import get_close_matches

from grail.client.lists.cells import CellReader, split_record
from grail.client.lists.column_names import (
    INDEX_NAMES,
    KEY_WORDS,
    OWNER_WORDS,
    VALUE_WORDS,
    is_field_name,
    normalize_name,
    split_words,
)
from grail.client.lists.columns import (
    CellValidator,
    EntryTable,
    check_split_numbers,
    extract_rows_below_header,
)
from grail.client.lists.schema import EntryField, RowSchema
from grail.client.lists.sources import (
    NO_HEADER_HINT,
    SAMPLE_ROWS,
    InputRow,
    format_misread_header_warning,
)
from grail.contract.datatypes.abi.defined import EnumType
from grail.contract.datatypes.abi.scalars import BOOL, OWNER, TextType
from grail.errors import InvalidInput
from grail.user_input.short_repr import as_given

_PLACEHOLDER = re.compile(r"#.*|n/?a|nan|none|null|nil|tb[adc]|todo|unknown|missing", re.IGNORECASE)
"""What people and programs write in place of a value."""


_ENUM_WORDS = {"type", "kind", "status", "state", "category", "class", "tier", "level", "role"}


def _has_header_word(cell: str, schema: RowSchema) -> bool:
    """Whether a cell has a word that headers use. A wallet's name such as user7 has none."""
    header_words = (
        OWNER_WORDS | KEY_WORDS | VALUE_WORDS | {part.name.lower() for part in schema.values}
    )
    if normalize_name(cell) in schema.record_names:
        return True
    return is_field_name(cell, schema.name) or not header_words.isdisjoint(split_words(cell))


def _looks_like_data(cell: str) -> bool:
    """Whether a cell is a number, an address or a hash, even a mistyped one."""
    return bool(
        re.match(r"\W*\d|(?=\S*\d)[0-9A-Za-z]{26}", cell[:100]) or _PLACEHOLDER.fullmatch(cell)
    )


def _looks_like_name(cell: str) -> bool:
    return bool(re.search(r"[^\W\d_]|\ufffd", cell)) and not _looks_like_data(cell)


def extract_csv_table(schema: RowSchema, rows: list[InputRow], reader: CellReader) -> EntryTable:
    """The entries among the rows of a CSV file. Raises `InvalidInput`."""
    trimmed = _drop_blank_columns(rows, len(schema.columns))
    header_index = find_header_row(schema, trimmed[:SAMPLE_ROWS], reader)
    if header_index is None:
        return _extract_rows_by_order(schema, rows)
    min_columns = sum(not column.has_default for column in schema.columns)
    head, *body = _drop_blank_columns(trimmed[header_index:], min_columns)
    table = extract_rows_below_header(schema, head, body, reader)
    header_note = f"{head.location} is the header" + ", below a title" * bool(header_index)
    warnings = [*_iter_header_warnings(schema, head), *table.warnings]
    return replace(table, notes=[header_note, *table.notes], warnings=warnings)


def _extract_rows_by_order(schema: RowSchema, rows: list[InputRow]) -> EntryTable:
    """Read a file without a header. As in a call, the last fields may be left to their defaults."""
    columns = schema.columns
    trimmed = _drop_blank_columns(rows, len(columns))
    if any(len(row.cells) > len(columns) for row in trimmed[:1]):
        columns = schema.flattened.columns
        trimmed = _drop_blank_columns(rows, len(columns))
    notes, warnings = _describe_missing_header(schema, trimmed)
    check_split_numbers(columns, range(len(columns)), trimmed)
    entry_rows = []
    for row in trimmed:
        cells = split_record(columns, row.cells)
        if len(row.cells) == 1 and isinstance(columns[0].value_type, TextType):
            cells = None  # a title would pass as a key with all defaults
        # A row of another length stays as it is, and gets its error in the order of the file.
        entry_rows.append(
            row if cells is None else InputRow(row.location, schema.gather_row(columns, cells))
        )
    return EntryTable(entry_rows, notes, warnings)


def _iter_header_warnings(schema: RowSchema, head: InputRow) -> Iterator[str]:
    """Warn of a header that may be an entry with a misspelled member or bool."""
    is_named = any(_has_header_word(cell, schema) for cell in head.cells)
    for column, cell in zip(schema.columns, head.cells, strict=False):
        type_ = column.value_type
        if isinstance(type_, EnumType):
            spellings = [member.lower() for member in type_.members]
            is_named |= bool(split_words(cell) & (_ENUM_WORDS | split_words(type_.written)))
            is_suspect = not is_named
        else:
            spellings = ["yes", "true", "false"] if type_ is BOOL else []
            is_suspect = False
        own_names = {normalize_name(type_.written), *schema.record_names}
        if normalize_name(cell) in own_names or _has_header_word(cell, schema):
            return
        if is_suspect or get_close_matches(cell.lower(), spellings, cutoff=0.65):
            yield (
                f"{head.location}, {as_given(','.join(head.cells), 60)}, is read as the header. "
                f"If it is an entry, correct {as_given(cell, 40)} to {type_.expected}; "
                f"otherwise, write {','.join(schema.names)} there"
            )
            return


def _drop_blank_columns(rows: list[InputRow], min_columns: int) -> list[InputRow]:
    """Remove the blank columns that a spreadsheet saves around a table."""
    used_columns = {index for row in rows for index, cell in enumerate(row.cells) if cell}
    width = max((len(row.cells) for row in rows), default=0)
    blank_columns = [index for index in range(width) if index not in used_columns]
    kept_columns = used_columns | {*blank_columns[: max(min_columns - len(used_columns), 0)]}
    if len(kept_columns) == width:
        return rows
    return [
        InputRow(location, [c for index, c in enumerate(cells) if index in kept_columns])
        for location, cells in rows
    ]


def find_header_row(schema: RowSchema, rows: Sequence[InputRow], reader: CellReader) -> int | None:
    """The position of the first row that is a header, if only titles stand above it."""
    columns = schema.columns
    is_valid = reader.is_typical
    owners = [column for column in columns if column.abi is OWNER]
    for index, row in enumerate(rows):
        if _has_readable_member(schema, row, reader):
            return None
        if _is_header(schema, row, is_valid) or _is_record_header(schema, row, reader):
            next_rows = rows[index + 1 : index + 2]  # a title can look like a header too
            return index + any(
                _is_obvious_header(schema, next_row, is_valid)
                and not _has_readable_member(schema, next_row, reader)
                for next_row in next_rows
            )
        filled_cells = [cell for cell in row.cells if cell]
        is_entry = len(columns) == 1 and is_valid(columns[0], filled_cells[0])
        has_owner = any(is_valid(owner, filled_cells[0]) for owner in owners[:1])
        is_address = len(filled_cells[0]) > 25 and " " not in filled_cells[0]
        # A title has one cell. In a map without owners, that could also be a key without its value.
        is_key = (
            not owners
            and not isinstance(columns[0].abi, TextType)
            and is_valid(columns[0], filled_cells[0])
        )
        if len(filled_cells) > 1 or is_entry or has_owner or is_address or is_key:
            return None
    return None


def _has_readable_member(schema: RowSchema, row: InputRow, reader: CellReader) -> bool:
    """Whether a row of words is a correct entry with an enum or a record: `sword,Early Bird`."""
    pairs = list(zip(schema.columns, row.cells, strict=False))
    has_member = any(
        (column.children or isinstance(column.value_type, EnumType)) and _looks_like_name(cell)
        for column, cell in pairs
    )
    if not has_member or schema.record_names & set(map(normalize_name, row.cells)):
        return False
    return all(reader.can_read(column, cell) for column, cell in pairs)


def _is_record_header(schema: RowSchema, row: InputRow, reader: CellReader) -> bool:
    """Whether a row is a header with more or fewer columns than an entry has parts."""
    names = [cell for cell in row.cells if cell]
    if not schema.record_names or not all(map(_looks_like_name, names)):
        return False
    columns = schema.flattened.columns[: len(names)]
    are_fields = [normalize_name(name) in schema.record_names for name in names]
    if len(names) == 1:  # most such rows are titles
        has_defaults = all(column.has_default for column in schema.columns[1:])
        is_known = are_fields[0] or normalize_name(names[0]) in OWNER_WORDS | KEY_WORDS
        return has_defaults and is_known and not reader.is_typical(columns[0], names[0])
    is_key_named = are_fields[0] or normalize_name(names[0]) in OWNER_WORDS | KEY_WORDS
    if is_key_named and all(are_fields[1:]):
        return True
    if all(map(reader.can_read, schema.columns, row.cells)):
        return False
    labels = {normalize_name(column.label) for column in schema.columns if column.label}
    if len(labels) > 1 and labels <= set(map(normalize_name, names)):
        return True
    has_gap = "" in row.cells[1 : len(names)]  # an entry's empty cell
    return not has_gap and _is_header(schema.select(columns), row, reader.is_typical)


def _is_obvious_header(schema: RowSchema, row: InputRow, is_valid: CellValidator) -> bool:
    is_typed = any(not isinstance(column.abi, TextType) for column in schema.columns)
    is_known = all(cell.isalpha() and _has_header_word(cell, schema) for cell in row.cells)
    return is_typed and is_known and _is_header(schema, row, is_valid)


def _is_header(schema: RowSchema, row: InputRow, is_valid: CellValidator) -> bool:
    columns = schema.columns
    cells = [*row.cells]
    if cells[0] in INDEX_NAMES and len(cells) > 1:  # pandas' index
        cells[0] = "key"
        if cells[1:] == [*map(str, range(len(cells) - 1))]:
            return True
    if cells == [*map(str, range(len(cells)))]:  # pandas' names for columns without names
        return len(cells) >= len(columns) and not all(map(is_valid, columns, cells))
    names = [cell for cell in cells if cell]
    if len(names) < len(columns) or any(map(_looks_like_data, names[: len(columns)])):
        return False
    return sum(map(_looks_like_name, names)) >= len(columns) and _has_column_names(
        schema, names, is_valid
    )


def _has_column_names(schema: RowSchema, cells: Sequence[str], is_valid: CellValidator) -> bool:
    """Whether a row of words is a header, and not an entry, even a mistyped one."""
    columns = schema.columns
    typed_cells = [
        (c, cell)
        for c, cell in zip(columns, cells, strict=False)
        if not isinstance(c.abi, TextType)
    ]
    is_text_only = all(isinstance(column.value_type, TextType) for column, _ in typed_cells)
    if is_text_only and _is_text_only_header(schema, cells):
        return True
    if not typed_cells:
        return False
    is_known = all(_has_header_word(cell, schema) for _, cell in typed_cells)
    # a wallet may be called "owner"
    if any(is_valid(column, cell) for column, cell in typed_cells):
        return is_known and not all(is_valid(column, cell) for column, cell in typed_cells)
    if all(re.fullmatch(r"(?i)column ?\d+", cell) for cell in cells):  # a spreadsheet's own names
        return True
    if all(column.abi is OWNER for column, _ in typed_cells):
        return any(_has_header_word(cell, schema) and not re.search(r"\d", cell) for cell in cells)
    # "USD 100" may be an amount. "amount 2027" is none.
    return all(
        _has_header_word(cell, schema) or not re.search(r"\d", cell) for _, cell in typed_cells
    )


def _is_text_only_header(schema: RowSchema, cells: Sequence[str]) -> bool:
    """Whether a row of strings, which could be an entry, names the field or its columns."""
    if len(cells) > len(schema.columns):
        return any(_has_header_word(cell, schema) for cell in cells)
    if schema.record_names and schema.record_names <= set(map(normalize_name, cells)):
        return True
    has_default_names = [*map(normalize_name, cells)] == [*map(normalize_name, schema.names)]
    return has_default_names or any(is_field_name(cell, schema.name) for cell in cells)


def _describe_missing_header(
    schema: RowSchema, rows: Sequence[InputRow]
) -> tuple[list[str], list[str]]:
    """Return the notes and the warnings about a first entry that could be a header."""
    if not rows:
        return [], []
    location, cells = rows[0]
    message = f"{location}, {as_given(','.join(cells), 60)}, is read as an entry"
    if len(cells) > 1 and cells == [*map(str, range(len(cells)))]:
        header = ",".join(schema.names)
        advice = (
            f"If it is the header that pandas writes, delete it; otherwise, write {header} above it"
        )
        return [], [f"{message}. {advice}"]
    if cells != ["0"] and any(
        not isinstance(column.value_type, TextType) for column in schema.columns
    ):
        return [], []
    if all(split_words(cell) & (OWNER_WORDS | KEY_WORDS | VALUE_WORDS) for cell in cells):
        return [], [f"{message}. If it is a header, write {','.join(schema.names)} there"]
    return [message], []


def find_entry_fields(
    schema: RowSchema, names: Sequence[str], reader: CellReader
) -> list[EntryField]:
    """Return the fields of which a header has values, in any order; none if it has real names."""
    header_words = OWNER_WORDS | KEY_WORDS | VALUE_WORDS | schema.record_names
    has_real_name = any(
        normalize_name(name) in header_words or is_field_name(name, schema.name) for name in names
    )
    # A cell may have such a word too, as in `100,bc1q..,winner`.
    has_address = any(re.fullmatch(r"(?=.*\d)[0-9A-Za-z]{26,90}", name) for name in names)
    if has_real_name and not has_address:
        return []
    if all(re.fullmatch(r"\d{0,2}", name) for name in names):  # pandas numbers unnamed columns
        return []
    cells = [name for name in names if name and not _has_header_word(name, schema)]
    text_reader = replace(reader, is_text=True)
    return [
        field
        for field in schema.flattened.columns
        if not isinstance(field.value_type, TextType)
        and any(text_reader.can_read(field, cell) for cell in cells)
    ]


def extract_named_table(
    schema: RowSchema, head: InputRow, rows: list[InputRow], reader: CellReader
) -> EntryTable:
    """The entries of a DataFrame, or of a list of dicts. Raises `InvalidInput`."""
    pairs = zip(schema.columns, head.cells, strict=False)
    valid = [
        reader.is_typical(c, n) and n and not _has_header_word(n, schema)
        for c, n in pairs
        if not isinstance(c.value_type, TextType)
    ]
    # The names of a tuple's fields are never a file's first line.
    entry_fields = [] if schema.prefers_order else find_entry_fields(schema, head.cells, reader)
    # A column may be named after a year or a wallet. An owner beside other data leaves no doubt.
    has_owner = any(field.value_type is OWNER for field in entry_fields)
    is_entry = has_owner and any(map(_looks_like_data, head.cells))
    if (
        (any(valid) or is_entry)
        and not schema.prefers_order
        and [*head.cells] != [*map(str, range(len(head.cells)))]
    ):
        raise InvalidInput(
            f"{head.location} has the columns {as_given(', '.join(head.cells), 100)}, which look "
            "like an entry",
            hint=NO_HEADER_HINT,
        )
    table = extract_rows_below_header(schema, head, rows, reader)
    if not entry_fields:
        return table
    warning = format_misread_header_warning(head.location, head.cells)
    return replace(table, warnings=[warning, *table.warnings])
