"""Chooses the columns of a table that hold the keys and the values.

A column is found by its name, else by its type, else by the order. It is never guessed among
several of its type. A table that can be right as it stands is read, with a warning.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from grail.client.lists import record_columns
from grail.client.lists.amounts import COLUMNS_HINT
from grail.client.lists.cells import CellReader
from grail.client.lists.column_names import (
    COUNTER_WORDS,
    INDEX_NAMES,
    KEY_WORDS,
    NON_AMOUNT_WORDS,
    VALUE_WORDS,
    is_field_name,
    normalize_name,
    split_words,
)
from grail.client.lists.schema import EntryField, RowSchema
from grail.client.lists.sources import (
    SAMPLE_ROWS,
    InputRow,
    get_cell,
    is_blank_cell,
    is_missing_cell,
)
from grail.contract.datatypes.abi.defined import EnumType
from grail.contract.datatypes.abi.scalars import (
    BOOL,
    HASH,
    OWNER,
    SEAL,
    TEXT,
    U64,
    Integer,
    TextType,
)
from grail.errors import InvalidInput
from grail.user_input.short_repr import as_given

CellValidator = Callable[[EntryField, Any], bool]
"""Whether a cell is a valid value of a column."""

_FLAG_OR_LIST = re.compile(r"(?i)yes|no|true|false|\[.*\]")


@dataclass(frozen=True)
class EntryTable:
    """The rows that are entries, with the cells of keys and values only; and how they were found.

    `notes` say what was left out or assumed, and `warnings` what may be a mistake. `headers` has
    the name of each field's column.
    """

    rows: list[InputRow]
    notes: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    headers: Mapping[EntryField, str] = field(default_factory=dict)


def extract_rows_below_header(
    schema: RowSchema, head: InputRow, rows: list[InputRow], reader: CellReader
) -> EntryTable:
    """The entries below a header."""
    if not rows:
        return EntryTable([])
    names = read_header_names(head, rows)
    head = InputRow(head.location, names)
    expanded = record_columns.expand_records(schema, names)
    present = _drop_absent_fields(expanded, names, rows, reader)
    table = _extract_columns(present, head, rows, reader, has_all=present == expanded)
    entry_rows = [
        InputRow(location, schema.gather_row(present.columns, cells))
        for location, cells in table.rows
    ]
    _check_record_forms_agree(present, names, rows, reader)
    return EntryTable(entry_rows, table.notes, table.warnings, table.headers)


def read_header_names(head: InputRow, rows: Sequence[InputRow]) -> list[str]:
    """Return the names of the columns. Raises `InvalidInput` for a row with more values."""
    names = [*head.cells]
    while names and not names[-1]:
        names.pop()
    for location, cells in rows:
        if any(cells[len(names) :]):
            raise InvalidInput(
                f"{location}: got {len(cells)} values, but the header has {len(names)}",
                hint="name each column in the header; and write 1000, not 1,000",
            )
    return names


def _drop_absent_fields(
    schema: RowSchema, names: Sequence[str], rows: Sequence[InputRow], reader: CellReader
) -> RowSchema:
    """Leave out each field that has a default, and no column that may be meant for it."""
    by_name = _match_columns_by_name(schema, names, range(len(names)))
    unmatched = [column for part, column in enumerate(schema.columns) if part not in by_name]
    required = [column for column in unmatched if not column.has_default]
    if required == unmatched:
        return schema
    spare = [index for index in range(len(names)) if index not in by_name.values()]
    if len(spare) > len(required) and names[0] in INDEX_NAMES:
        spare.remove(0)
    if len(spare) <= len(required):
        spare = []
    has_column_for_each = len(spare) == len(unmatched)
    sample = rows[:SAMPLE_ROWS]
    if not _fits_in_order(unmatched, spare, sample, reader):
        taken = _match_columns_by_type(required, names, spare, sample, reader.is_typical) or []
        spare = [index for index in spare if index not in taken]

    def may_be_meant(column: EntryField, index: int) -> bool:
        if index == 0 and record_columns.has_row_numbers(names[0], rows, column):
            return False
        if record_columns.is_similar_name(column, names[index]):
            return True
        cells = [get_cell(row.cells, index) for row in rows]
        filled = [cell for cell in cells if not is_blank_cell(cell)]
        if not filled:
            return has_column_for_each
        return any(reader.can_read(column, cell) for cell in filled[:SAMPLE_ROWS])

    absent = [
        column
        for column in unmatched
        if column.has_default and not any(may_be_meant(column, index) for index in spare)
    ]
    present = [column for column in schema.columns if column not in absent]
    return schema.select(present) if present else schema


def _fits_in_order(
    columns: Sequence[EntryField],
    indices: Sequence[int],
    rows: Sequence[InputRow],
    reader: CellReader,
) -> bool:
    """Whether the cells at these indices have the types of these fields, one by one."""
    if len(columns) != len(indices):
        return False
    pairs = list(zip(columns, indices, strict=True))
    return all(
        reader.is_typical(column, get_cell(row.cells, index))
        for row in rows
        for column, index in pairs
    )


def _check_record_forms_agree(
    schema: RowSchema, names: Sequence[str], rows: Sequence[InputRow], reader: CellReader
) -> None:
    """Raise if a frame's columns `terms` and `terms.cliff` differ, since only the first is read."""
    for record in schema.columns:
        leaves = [leaf for leaf in record.walk() if not leaf.children]
        if not record.children or not all(part.name in names for part in (record, *leaves)):
            continue
        for location, cells in rows:
            leaf_cells = {leaf.position: get_cell(cells, names.index(leaf.name)) for leaf in leaves}
            forms = [get_cell(cells, names.index(record.name)), record.gather_cell(leaf_cells)]
            numbers = {
                reader.encode(record, reader.convert(record, form))
                for form in forms
                if reader.can_read(record, form)
            }
            if len(numbers) > 1:
                raise InvalidInput(
                    f"{location}: the column {record.name} differs from "
                    f"{', '.join(leaf.name for leaf in leaves)}",
                    hint=f"delete either the column {record.name}, or the columns of its fields",
                ).with_code("ambiguous_column")


def check_split_numbers(
    columns: Sequence[EntryField], indices: Sequence[int], rows: Sequence[InputRow]
) -> None:
    """Raise if `1,000` fills two columns in a file whose rows may omit their last cells."""
    shortest = min((len(row.cells) for row in rows), default=0)
    by_index = dict(zip(indices, columns, strict=True))
    omitted = [column for index, column in by_index.items() if index >= shortest]
    if not omitted or not all(column.may_be_blank for column in omitted):
        return
    numeric = {
        index
        for index, column in by_index.items()
        if isinstance(column.value_type, Integer) and column.label
    }
    for location, cells in rows:
        for index in sorted(numeric):
            joined = f"{get_cell(cells, index)},{get_cell(cells, index + 1)}"
            is_suspect = len(cells) > shortest or ",0" in joined
            if is_suspect and re.fullmatch(r"-?\d{1,3},\d{3}", joined):
                raise InvalidInput(
                    f"{location}: {joined} is ambiguous: it can be one number, or two values",
                    hint="write a number without commas; or fill in every cell of each row",
                )


def _extract_columns(
    schema: RowSchema, head: InputRow, rows: list[InputRow], reader: CellReader, *, has_all: bool
) -> EntryTable:
    names = head.cells
    indices, warnings = _choose_columns(schema, head, rows[:SAMPLE_ROWS], reader)
    indices, guess_warnings = _review_field_guesses(schema, head, indices, has_all=has_all)
    warnings += guess_warnings
    check_split_numbers(schema.columns, indices, rows)
    key_index = indices[0]
    keys = [cells[indices[0]] for _, cells in rows if len(cells) > indices[0]]
    is_unnamed = names[key_index] in INDEX_NAMES and not schema.is_set
    if is_unnamed and [*map(str, keys)] == [*map(str, range(len(keys)))]:
        warnings.append(
            f"{head.location}: the keys are the row numbers, whose column has no name. If that is "
            'intended, name that column "key". Otherwise, add a column of keys'
        )
    for index in sorted({*range(len(names))} - {*indices}):
        check_ignored_column(schema, names[index], index, indices, rows)
    entry_rows = [
        InputRow(location, [get_cell(cells, index) for index in indices])
        for location, cells in rows
    ]
    parts = zip(schema.names, indices, strict=True)
    mapping_note = ", ".join(f"{part} from {as_given(names[index], 40)}" for part, index in parts)
    has_default_names = [normalize_name(names[index]) for index in indices] == [
        *map(normalize_name, schema.names)
    ]
    kinds = {_get_column_kind(EntryField("", column.value_type)) for column in schema.columns}
    is_evident = len(names) == len(indices) == len(kinds)
    notes = [] if has_default_names or is_evident else [mapping_note]
    headers = {column: names[index] for column, index in zip(schema.columns, indices, strict=True)}
    return EntryTable(entry_rows, notes, warnings, headers)


def _review_field_guesses(
    schema: RowSchema, head: InputRow, indices: Sequence[int], *, has_all: bool
) -> tuple[list[int], list[str]]:
    """Return the final indices, and warnings. Raises if a field's column has an unrelated name.

    Named tuples only get a warning, since their order is evidence if the table `has_all` fields.
    """
    names = head.cells
    chosen = dict(zip(schema.columns, indices, strict=True))
    guesses = {
        column: index
        for column, index in chosen.items()
        if column.label and normalize_name(names[index]) not in schema.list_headers(column)
    }
    for kind in {column.value_type.kind for column in guesses} - {"text"}:
        same_kind = {
            column: index for column, index in guesses.items() if column.value_type.kind == kind
        }
        chosen |= record_columns.reorder_by_similar_names(same_kind, names)
    doubtful = [
        column
        for column in guesses
        if not record_columns.is_plausible_guess(column, names[chosen[column]], guesses)
    ]
    if not doubtful:
        return list(chosen.values()), []
    mapping = ", ".join(
        f"{column.name} from {as_given(names[chosen[column]], 40)}" for column in doubtful
    )
    hint = "give each column its field's name, or delete it if it means something else"
    if schema.prefers_order and (has_all or not any(column.has_default for column in doubtful)):
        return list(chosen.values()), [f"{head.location}: read {mapping}. Check that, and {hint}"]
    message = f"{head.location}: cannot tell whether to read {mapping}"
    raise InvalidInput(message, hint=hint).with_code("ambiguous_column")


def check_ignored_column(
    schema: RowSchema, name: str, index: int, used_indices: Sequence[int], rows: Sequence[InputRow]
) -> None:
    """Raise if an ignored column marks non-members, or holds the last digits of an amount."""
    texts = [str(get_cell(cells, index)).lower() for _, cells in rows]
    if schema.is_set and {*texts} <= {"yes", "no", "true", "false", "", "none", "nan"}:
        for row, text in zip(rows, texts, strict=True):
            if text in {"no", "false"}:
                raise InvalidInput(
                    f"{row.location}: {as_given(name, 40)} is {text}, but a set adds every row",
                    hint="keep only the rows of members, and delete that column",
                )
    previous_column = dict(zip(used_indices, schema.columns, strict=True)).get(index - 1)
    if previous_column is None or not isinstance(previous_column.abi, Integer):
        return
    is_numbers = all(text.isdigit() for text in texts)
    for row, text in zip(rows, texts, strict=True):
        joined = f"{get_cell(row.cells, index - 1)},{text}"
        is_split = re.fullmatch(r"-?\d{1,3},\d{3}", joined) and not is_numbers
        if is_split or re.fullmatch(r"[-$€£]?\d{1,3},0\d\d(\.\d+)?", joined):
            raise InvalidInput(
                f"{row.location}: {joined} is ambiguous: it can be one number, or two values",
                hint=f"write a number without commas, or delete the column {as_given(name, 40)}",
            )


_NUMBER_COLUMN = EntryField("", U64)


def _get_column_kind(column: EntryField) -> EntryField:
    return _NUMBER_COLUMN if isinstance(column.abi, Integer) else EntryField("", column.abi)


def _choose_columns(
    schema: RowSchema, head: InputRow, rows: Sequence[InputRow], reader: CellReader
) -> tuple[list[int], list[str]]:
    """The position of each part's column: by its name, else by its type, else by the order.

    Also returns the doubts about that choice.
    """
    columns = schema.columns
    parts = schema.names
    names = head.cells
    free_indices = [*range(len(names))]
    if len(free_indices) > len(columns) and names[0] in INDEX_NAMES:
        free_indices.remove(0)
    index_by_part = _match_columns_by_name(schema, names, free_indices)
    free_indices = [index for index in free_indices if index not in index_by_part.values()]
    unmatched = [part for part in range(len(columns)) if part not in index_by_part]
    unmatched_columns = [columns[part] for part in unmatched]
    is_valid = reader.is_typical
    by_type = _match_columns_by_type(unmatched_columns, names, free_indices, rows, is_valid)
    if schema.prefers_order and _fits_in_order(unmatched_columns, free_indices, rows, reader):
        by_type = free_indices
    if by_type is None:  # only now, since an enum's numbers look like any others

        def is_readable(kind: EntryField, cell: Any) -> bool:
            has_spellings = kind.is_optional or isinstance(kind.abi, EnumType)
            return reader.can_read(kind, cell) if has_spellings else is_valid(kind, cell)

        by_type = _match_columns_by_type(unmatched_columns, names, free_indices, rows, is_readable)
    if by_type is None and len(free_indices) != len(unmatched):
        cause = _format_ambiguous_columns(
            {parts[part]: columns[part] for part in unmatched}, names, free_indices, rows, is_valid
        )
        raise InvalidInput(
            f"{head.location} has the columns {as_given(', '.join(names), 200)}, expected "
            f"{len(columns)}: {', '.join(parts)}{cause}",
            hint=f"keep only these columns, or name them {', '.join(parts)}"
            + (f"; or {COLUMNS_HINT}" if reader.amounts else ""),
        )
    index_by_part |= zip(unmatched, by_type or free_indices, strict=False)
    warnings = []
    if schema.keys and schema.values and {0, len(schema.keys)} <= {*unmatched}:
        key, value = (names[index_by_part[part]] for part in (0, len(schema.keys)))
        value_kind = _get_column_kind(EntryField("", schema.values[0].value_type))
        is_same_kind = _get_column_kind(schema.keys[0]) == value_kind
        if is_same_kind and _score_as_value_name(key) > _score_as_value_name(value):
            raise InvalidInput(
                f"{head.location}: the keys would come from {as_given(key, 40)}, and the values "
                f"from {as_given(value, 40)}",
                hint="name the columns 'key' and 'value'",
            ).with_code("ambiguous_column")
    for part in unmatched:
        # as the only column after the keys, it is where the author has put the values
        is_guess = len(names) > len(columns) or index_by_part[part] < index_by_part[0]
        if is_guess and part >= len(schema.keys) and isinstance(columns[part].value_type, Integer):
            warnings += _check_guessed_amount_column(
                schema, head, names[index_by_part[part]], columns[part]
            )
    if (
        parts[-1] == "value"
        and len(columns) - 1 not in unmatched
        and _get_column_kind(columns[-1]) == _NUMBER_COLUMN
    ):
        # An explorer lists a holder's units as Quantity, and their worth in dollars as Value.
        value = names[index_by_part[len(columns) - 1]]
        for index in free_indices:
            if index not in index_by_part.values() and _is_amount_name(names[index]):
                raise InvalidInput(
                    f"{head.location}: the values could be {as_given(value, 40)} or "
                    f"{as_given(names[index], 40)}",
                    hint=f"delete the column that you do not need, or {COLUMNS_HINT}",
                ).with_code("ambiguous_column")
    return [index_by_part[part] for part in range(len(columns))], warnings


def _format_ambiguous_columns(
    parts: Mapping[str, EntryField],
    names: Sequence[str],
    free_indices: Sequence[int],
    rows: Sequence[InputRow],
    is_valid: CellValidator,
) -> str:
    """A further sentence for an error, if too many columns fit one of these parts."""
    kinds = [*map(_get_column_kind, parts.values())]
    cells = {index: [get_cell(row.cells, index) for row in rows] for index in free_indices}
    for part, kind in zip(parts, kinds, strict=True):
        candidates = [
            names[index]
            for index in free_indices
            if _could_have_type(kind, names[index], cells[index], is_valid)
        ]
        if len(candidates) > kinds.count(kind) and not isinstance(kind.abi, TextType):
            return f". The {part} could be {' or '.join(as_given(n, 40) for n in candidates[:10])}"
    return ""


def _is_amount_name(name: str) -> bool:
    """Whether a column's name suggests amounts, and nothing else. `token_id` does not."""
    words = split_words(name)
    return bool(words & VALUE_WORDS - {"token"}) and not words & NON_AMOUNT_WORDS


def _check_guessed_amount_column(
    schema: RowSchema, head: InputRow, name: str, column: EntryField
) -> list[str]:
    """Reject a guessed column of amounts whose name suggests row numbers or dates.

    Returns a doubt if its name may mean something else, as `token_id` and `time` do.
    """
    part = column.name
    words = split_words(name)
    is_other = name in {"", "Unnamed: 0", "#"} or (
        words & COUNTER_WORDS and not words & VALUE_WORDS
    )
    if column.is_optional:  # such a number is often a date or an id
        is_other = name in INDEX_NAMES
    if is_other and not is_field_name(name, schema.name):
        raise InvalidInput(
            f"{head.location}: {part} would come from the column {as_given(name, 40)}, "
            "which does not look like amounts",
            hint=f"add a column of amounts, or fill it in; if this column is right, name it {part}",
        )
    if words & NON_AMOUNT_WORDS and not is_field_name(name, schema.name):
        message = (
            f"{head.location}: {part} comes from {as_given(name, 40)}, which may not be amounts"
        )
        return [f"{message}. If that is intended, rename it to {part}"]
    return []


def _score_as_value_name(name: str) -> int:
    """1 if a column's name suggests a value, -1 if it suggests a key, and else 0."""
    return bool(split_words(name) & VALUE_WORDS) - bool(split_words(name) & KEY_WORDS)


def _match_columns_by_name(
    schema: RowSchema, names: Sequence[str], free_indices: Sequence[int]
) -> dict[int, int]:
    parts = [*map(normalize_name, schema.names)]
    index_by_part = dict[int, int]()
    for part, column in enumerate(schema.columns):
        matches: list[int] = []
        for header in schema.list_headers(column):
            matches = matches or [
                index for index in free_indices if normalize_name(names[index]) == header
            ]
        if len(parts) == 1 and not matches:
            matches = [index for index in free_indices if is_field_name(names[index], schema.name)]
        if len(matches) == 1 and matches[0] not in index_by_part.values():
            index_by_part[part] = matches[0]
    if parts == ["key", "value"] and [*index_by_part] == [1] and len(free_indices) == 2:
        return {}  # in "value,count", the first column has the keys
    return index_by_part


def _match_columns_by_type(
    columns: Sequence[EntryField],
    names: Sequence[str],
    free_indices: Sequence[int],
    rows: Sequence[InputRow],
    is_valid: CellValidator,
) -> list[int] | None:
    """The columns that look like each type, if there are exactly as many as that type needs."""
    index_by_part: dict[int, int] = {}
    order = [OWNER, HASH, SEAL, U64, BOOL, TEXT]
    has_optional_number = any(
        column.is_optional and isinstance(column.value_type, Integer) for column in columns
    )

    def rank_kind(kind: EntryField) -> tuple[int, bool, bool]:
        """Types that accept other types' cells choose last: strings, and flags with their `0`."""
        position = order.index(kind.abi) if kind.abi in order else len(order)
        return (
            position,
            isinstance(kind.value_type, TextType),
            isinstance(kind.value_type, EnumType),
        )

    for kind in sorted(dict.fromkeys(map(_get_column_kind, columns)), key=rank_kind):
        parts = [part for part, column in enumerate(columns) if _get_column_kind(column) == kind]
        matches = [
            index
            for index in free_indices
            if index not in index_by_part.values()
            and _could_have_type(
                kind, names[index], [get_cell(cells, index) for _, cells in rows], is_valid
            )
        ]
        # In `id,price`, the likely amounts are the optional values, and not the keys.
        is_numeric_key = kind == _NUMBER_COLUMN and columns[parts[0]].name == "key"
        if len(matches) > len(parts) == 1 and not (is_numeric_key and has_optional_number):
            cells = {index: [str(get_cell(row.cells, index)) for row in rows] for index in matches}
            matches = _filter_likely_columns(kind, names, cells)
            if len(free_indices) == len(columns):  # the order reads this table if the names mislead
                part = columns[parts[0]]
                matches = [
                    n for n in matches if any(is_valid(part, get_cell(c, n)) for _, c in rows)
                ]
        if len(matches) != len(parts):
            return None
        index_by_part |= zip(parts, matches, strict=True)
    return [index_by_part[part] for part in range(len(columns))]


def _filter_likely_columns(
    kind: EntryField, names: Sequence[str], cells: Mapping[int, Sequence[str]]
) -> list[int]:
    """Of several columns that fit a type, those that are not plainly something else."""
    candidates = [index for index in cells if not all(map(_FLAG_OR_LIST.fullmatch, cells[index]))]
    if kind == _NUMBER_COLUMN:  # as in index,address,amount
        candidates = [
            index for index in candidates if not split_words(names[index]) & NON_AMOUNT_WORDS
        ]
        return (
            candidates if all(_is_amount_name(names[index]) for index in candidates) else [*cells]
        )
    if isinstance(kind.value_type, EnumType):
        title = normalize_name(kind.value_type.written)
        return [
            index for index in candidates if normalize_name(names[index]) == title
        ] or candidates
    # An explorer's label for an address could be a wallet's name.
    if any(split_words(names[index]) & {"address", "wallet"} for index in candidates):
        return [
            index
            for index in candidates
            if not split_words(names[index]) & {"tag", "nametag", "label"}
        ]
    return candidates


def _could_have_type(
    kind: EntryField, name: str, cells: Sequence[Any], is_valid: CellValidator
) -> bool:
    """Whether a column may be meant for this type, even if some or all of its cells are faulty."""
    filled_cells = [cell for cell in cells if not is_missing_cell(cell) and str(cell)]
    if isinstance(kind.abi, TextType):
        return True
    if kind.abi is U64:
        amounts = (
            re.fullmatch(r"\D{0,4}\d[\d\s.,'_eE+-]*\D{0,12}", str(c)[:99]) for c in filled_cells
        )
        is_amounts = any(match and not re.search(r"@|\d-\d+-\d", match[0]) for match in amounts)
        return is_amounts or _score_as_value_name(name) > 0
    is_addresses = kind.abi is OWNER and bool(split_words(name) & {"address", "wallet"})
    return any(is_valid(kind, cell) for cell in filled_cells) or (
        is_addresses and "mail" not in name.lower()
    )
