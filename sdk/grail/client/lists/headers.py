"""Finds the header of a table, and the columns that hold the keys and the values.

A row that could be a faulty entry is never taken for a header, and a column is never guessed among
several of its type. Both would lose or change entries without an error. A table that can be right
as it stands is read, with a doubt for the user.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from grail.client.lists.sources import SAMPLE_ROWS, InputRow, is_missing_cell
from grail.contract.abi.scalars import BOOL, HASH, OWNER, SEAL, TEXT, U64, Integer, TextType
from grail.contract.maps.journal import Column, MapShape
from grail.display.user_input import as_given
from grail.errors import InvalidInput

CellValidator = Callable[[Column, Any], bool]
"""Whether a cell is a valid value of a column."""

_OWNER_WORDS = {"address", "addr", "wallet", "owner", "account", "recipient", "receiver", "holder"}
_OWNER_WORDS |= {"member", "winner", "signer", "voter", "payee", "user", "who", "name", "to", "key"}
_KEY_WORDS = {"key", "id", "no", "nr", "number", "index", "serial", "seat", "tick", "code", "label"}
_VALUE_WORDS = {"value", "amount", "price", "balance", "unit", "sat", "weight", "share", "quantity"}
_VALUE_WORDS |= {"qty", "count", "vote", "token", "reward", "cost", "fee", "score", "point"}
_VALUE_WORDS |= {"prize", "payout"}
"""Words that headers use for owners, for other keys, and for values; without a plural's s."""

_COUNTER_WORDS = _KEY_WORDS | {"row", "line", "rank", "place", "position", "date", "year", "phone"}
"""Words for which a guess of amounts is refused. A further word would refuse users' files."""

_NON_AMOUNT_WORDS = _COUNTER_WORDS | {
    "percent",
    "percentage",
    "pct",
    "block",
    "time",
    "timestamp",
    "decimal",
}
"""Words that headers use for numbers that are seldom amounts. They choose among columns."""

_FLAG_OR_LIST = re.compile(r"(?i)yes|no|true|false|\[.*\]")

_PLACEHOLDER = re.compile(r"#.*|n/?a|nan|none|null|nil|tb[adc]|todo|unknown|missing", re.IGNORECASE)
"""What people and programs write in place of a value."""


@dataclass(frozen=True)
class EntryTable:
    """The rows that are entries, with the cells of keys and values only; and how they were found.

    `notes` say what was left out or assumed, and `warnings` what may be a mistake.
    """

    rows: list[InputRow]
    notes: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


def get_entry_columns(shape: MapShape) -> tuple[Column, ...]:
    """Return the columns of an entry that a deployer gives."""
    return shape.keys if shape.is_set else shape.columns


def get_column_names(shape: MapShape) -> list[str]:
    """Return the names of an entry's columns, as a map's `to_frame()` has them."""
    keys = [f"key {index}" for index in range(len(shape.keys))] if len(shape.keys) > 1 else ["key"]
    return keys if shape.is_set else [*keys, *(column.name for column in shape.values)]


def _split_words(cell: str) -> set[str]:
    spaced = re.sub("(?<=[a-z])(?=[A-Z])", " ", cell[:100])
    words = re.findall(r"[^\W_]+", spaced.lower())
    return {*words, *(word.removesuffix(suffix) for word in words for suffix in ("s", "es"))}


def _normalize_name(name: str) -> str:
    return re.sub(r"[\W_]", "", name.lower())


def _is_field_name(cell: str, shape: MapShape) -> bool:
    name = _normalize_name(shape.name)
    return _normalize_name(cell) in {name, name.removesuffix("s"), name.removesuffix("es")} - {""}


def _has_header_word(cell: str, shape: MapShape) -> bool:
    """Whether a cell has a word that headers use. A wallet's name such as user7 has none."""
    header_words = (
        _OWNER_WORDS | _KEY_WORDS | _VALUE_WORDS | {part.name.lower() for part in shape.values}
    )
    return _is_field_name(cell, shape) or not header_words.isdisjoint(_split_words(cell))


def _looks_like_data(cell: str) -> bool:
    """Whether a cell is a number, an address or a hash, even a mistyped one."""
    return bool(
        re.match(r"\W*\d|(?=\S*\d)[0-9A-Za-z]{26}", cell[:100]) or _PLACEHOLDER.fullmatch(cell)
    )


def _looks_like_name(cell: str) -> bool:
    return bool(re.search(r"[^\W\d_]|\ufffd", cell)) and not _looks_like_data(cell)


# ------------------------------------------------------------------------------------- the header


def extract_csv_table(shape: MapShape, rows: list[InputRow], is_valid: CellValidator) -> EntryTable:
    """The entries among the rows of a CSV file. Raises `InvalidInput`."""
    rows = _drop_blank_columns(rows, len(get_entry_columns(shape)))
    header_index = _find_header_row(shape, rows[:SAMPLE_ROWS], is_valid)
    if header_index is None:
        return EntryTable(rows, *_describe_missing_header(shape, rows))
    head, *body = _drop_blank_columns(rows[header_index:], len(get_entry_columns(shape)))
    table = _extract_rows_below_header(shape, head, body, is_valid)
    header_note = f"{head.location} is the header" + ", below a title" * bool(header_index)
    return EntryTable(table.rows, [header_note, *table.notes], table.warnings)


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


def _find_header_row(
    shape: MapShape, rows: Sequence[InputRow], is_valid: CellValidator
) -> int | None:
    """The position of the first row that is a header, if only titles stand above it."""
    columns = get_entry_columns(shape)
    owners = [column for column in columns if column.abi is OWNER]
    for index, row in enumerate(rows):
        if _is_header(shape, row, is_valid):
            next_rows = rows[index + 1 : index + 2]  # a title can look like a header too
            return index + any(
                _is_obvious_header(shape, next_row, is_valid) for next_row in next_rows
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


def _is_obvious_header(shape: MapShape, row: InputRow, is_valid: CellValidator) -> bool:
    is_typed = any(not isinstance(column.abi, TextType) for column in get_entry_columns(shape))
    is_known = all(cell.isalpha() and _has_header_word(cell, shape) for cell in row.cells)
    return is_typed and is_known and _is_header(shape, row, is_valid)


def _is_header(shape: MapShape, row: InputRow, is_valid: CellValidator) -> bool:
    columns = get_entry_columns(shape)
    cells = [*row.cells]
    if cells[0] in {"", "Unnamed: 0"} and len(cells) > 1:  # pandas' index
        cells[0] = "key"
        if cells[1:] == [*map(str, range(len(cells) - 1))]:
            return True
    if cells == [*map(str, range(len(cells)))]:  # pandas' names for columns without names
        return len(cells) >= len(columns) and not all(map(is_valid, columns, cells))
    names = [cell for cell in cells if cell]
    if len(names) < len(columns) or any(map(_looks_like_data, names[: len(columns)])):
        return False
    return sum(map(_looks_like_name, names)) >= len(columns) and _has_column_names(
        shape, names, is_valid
    )


def _has_column_names(shape: MapShape, cells: Sequence[str], is_valid: CellValidator) -> bool:
    """Whether a row of words is a header, and not an entry, even a mistyped one."""
    columns = get_entry_columns(shape)
    typed_cells = [
        (c, cell)
        for c, cell in zip(columns, cells, strict=False)
        if not isinstance(c.abi, TextType)
    ]
    if not typed_cells:
        return _is_text_only_header(shape, cells)
    is_known = all(_has_header_word(cell, shape) for _, cell in typed_cells)
    # a wallet may be called "owner"
    if any(is_valid(column, cell) for column, cell in typed_cells):
        return is_known and not all(is_valid(column, cell) for column, cell in typed_cells)
    if all(re.fullmatch(r"(?i)column ?\d+", cell) for cell in cells):  # a spreadsheet's own names
        return True
    if all(column.abi is OWNER for column, _ in typed_cells):
        return any(_has_header_word(cell, shape) and not re.search(r"\d", cell) for cell in cells)
    # "USD 100" may be an amount. "amount 2027" is none.
    return all(
        _has_header_word(cell, shape) or not re.search(r"\d", cell) for _, cell in typed_cells
    )


def _is_text_only_header(shape: MapShape, cells: Sequence[str]) -> bool:
    """Whether a row of strings, which could be an entry, names the field or its columns."""
    if len(cells) > len(get_entry_columns(shape)):
        return any(_has_header_word(cell, shape) for cell in cells)
    has_default_names = [*map(_normalize_name, cells)] == [
        *map(_normalize_name, get_column_names(shape))
    ]
    return has_default_names or any(_is_field_name(cell, shape) for cell in cells)


def _describe_missing_header(
    shape: MapShape, rows: Sequence[InputRow]
) -> tuple[list[str], list[str]]:
    """Return the notes and the warnings about a first entry that could be a header."""
    if not rows:
        return [], []
    location, cells = rows[0]
    message = f"{location}, {as_given(','.join(cells), 60)}, is read as an entry"
    if len(cells) > 1 and cells == [*map(str, range(len(cells)))]:
        header = ",".join(get_column_names(shape))
        advice = f"If it is the header that pandas writes, delete it; else write {header} above it"
        return [], [f"{message}. {advice}"]
    if cells != ["0"] and any(
        not isinstance(column.abi, TextType) for column in get_entry_columns(shape)
    ):
        return [], []
    if all(_split_words(cell) & (_OWNER_WORDS | _KEY_WORDS | _VALUE_WORDS) for cell in cells):
        return [], [
            f"{message}. If it is a header, write {','.join(get_column_names(shape))} there"
        ]
    return [message], []


# ------------------------------------------------------------------------------------ the columns


def extract_named_table(
    shape: MapShape, head: InputRow, rows: list[InputRow], is_valid: CellValidator
) -> EntryTable:
    """The entries of a DataFrame, or of a list of dicts. Raises `InvalidInput`."""
    pairs = zip(get_entry_columns(shape), head.cells, strict=False)
    valid = [
        is_valid(c, n) and not _has_header_word(n, shape)
        for c, n in pairs
        if not isinstance(c.abi, TextType)
    ]
    if any(valid) and [*head.cells] != [*map(str, range(len(head.cells)))]:
        raise InvalidInput(
            f"{head.location} has the columns {as_given(', '.join(head.cells), 100)}, which look "
            "like an entry",
            hint="if the file has no header, read it with header=None; else rename the columns",
        )
    return _extract_rows_below_header(shape, head, rows, is_valid)


def _extract_rows_below_header(
    shape: MapShape, head: InputRow, rows: list[InputRow], is_valid: CellValidator
) -> EntryTable:
    """The entries below a header."""
    if not rows:
        return EntryTable([])
    names = [*head.cells]
    while names and not names[-1]:
        names.pop()
    for location, cells in rows:
        if any(cells[len(names) :]):
            raise InvalidInput(
                f"{location}: got {len(cells)} values, but the header has {len(names)}",
                hint="name each column in the header; and write 1000, not 1,000",
            )
    indices, warnings = _choose_columns(
        shape, InputRow(head.location, names), rows[:SAMPLE_ROWS], is_valid
    )
    key_index = indices[0]
    keys = [cells[indices[0]] for _, cells in rows if len(cells) > indices[0]]
    is_unnamed = names[key_index] in {"", "Unnamed: 0"} and not shape.is_set
    if is_unnamed and [*map(str, keys)] == [*map(str, range(len(keys)))]:
        warnings.append(
            f"{head.location}: the keys are the row numbers, whose column has no name. If that is "
            "meant, call their column key. Else add a column of keys"
        )
    for index in sorted({*range(len(names))} - {*indices}):
        _check_ignored_column(shape, names[index], index, indices, rows)
    entry_rows = [
        InputRow(location, [_get_cell(cells, index) for index in indices])
        for location, cells in rows
    ]
    parts = zip(get_column_names(shape), indices, strict=True)
    mapping_note = ", ".join(f"{part} from {as_given(names[index], 40)}" for part, index in parts)
    has_default_names = [_normalize_name(names[index]) for index in indices] == [
        *map(_normalize_name, get_column_names(shape))
    ]
    kinds = {_get_column_kind(column) for column in get_entry_columns(shape)}
    is_evident = len(names) == len(indices) == len(kinds)
    return EntryTable(
        entry_rows, [] if has_default_names or is_evident else [mapping_note], warnings
    )


def _check_ignored_column(
    shape: MapShape, name: str, index: int, used_indices: Sequence[int], rows: Sequence[InputRow]
) -> None:
    """Raise if an ignored column marks non-members, or holds the last digits of an amount."""
    texts = [str(_get_cell(cells, index)).lower() for _, cells in rows]
    if shape.is_set and {*texts} <= {"yes", "no", "true", "false", "", "none", "nan"}:
        for row, text in zip(rows, texts, strict=True):
            if text in {"no", "false"}:
                raise InvalidInput(
                    f"{row.location}: {as_given(name, 40)} is {text}, but a set takes every row",
                    hint="keep only the rows of members, and delete that column",
                )
    previous_column = dict(zip(used_indices, get_entry_columns(shape), strict=True)).get(index - 1)
    if previous_column is None or not isinstance(previous_column.abi, Integer):
        return
    is_numbers = all(text.isdigit() for text in texts)
    for row, text in zip(rows, texts, strict=True):
        joined = f"{_get_cell(row.cells, index - 1)},{text}"
        if re.fullmatch(r"-?\d{1,3},\d{3}", joined) and (text[0] == "0" or not is_numbers):
            raise InvalidInput(
                f"{row.location}: {joined} can be one number, or two values",
                hint=f"write a number without commas, or delete the column {as_given(name, 40)}",
            )


def _get_cell(cells: Sequence[Any], index: int) -> Any:
    return cells[index] if index < len(cells) else None


_NUMBER_COLUMN = Column("", U64.name, "")


def _get_column_kind(column: Column) -> Column:
    return _NUMBER_COLUMN if isinstance(column.abi, Integer) else Column("", column.abi.name, "")


def _choose_columns(
    shape: MapShape, head: InputRow, rows: Sequence[InputRow], is_valid: CellValidator
) -> tuple[list[int], list[str]]:
    """The position of each part's column: by its name, else by its type, else by the order.

    Also returns the doubts about that choice.
    """
    columns = get_entry_columns(shape)
    parts = get_column_names(shape)
    names = head.cells
    free_indices = [*range(len(names))]
    if len(free_indices) > len(columns) and names[0] in {"", "Unnamed: 0"}:
        free_indices.remove(0)
    index_by_part = _match_columns_by_name(shape, names, free_indices)
    free_indices = [index for index in free_indices if index not in index_by_part.values()]
    unmatched = [part for part in range(len(columns)) if part not in index_by_part]
    by_type = _match_columns_by_type(
        [columns[part] for part in unmatched], names, free_indices, rows, is_valid
    )
    if by_type is None and len(free_indices) != len(unmatched):
        cause = _format_ambiguous_columns(
            {parts[part]: columns[part] for part in unmatched}, names, free_indices, rows, is_valid
        )
        raise InvalidInput(
            f"{head.location} has the columns {as_given(', '.join(names), 200)}, expected "
            f"{len(columns)}: {', '.join(parts)}{cause}",
            hint=f"give only these columns, or call them {', '.join(parts)}",
        )
    index_by_part |= zip(unmatched, by_type or free_indices, strict=False)
    warnings = []
    if not shape.is_set and {0, len(shape.keys)} <= {*unmatched}:
        key, value = (names[index_by_part[part]] for part in (0, len(shape.keys)))
        if _get_column_kind(shape.keys[0]) == _get_column_kind(
            shape.values[0]
        ) and _score_as_value_name(key) > _score_as_value_name(value):
            warnings.append(
                f"{head.location}: the keys come from {as_given(key, 40)}, and the values from "
                f"{as_given(value, 40)}. To say which is which, call the columns key and value"
            )
    for part in unmatched:
        # as the only column after the keys, it is where the author has put the values
        is_guess = len(names) > len(columns) or index_by_part[part] < index_by_part[0]
        if is_guess and part >= len(shape.keys) and isinstance(columns[part].abi, Integer):
            warnings += _check_guessed_amount_column(
                shape, head, names[index_by_part[part]], parts[part]
            )
    if (
        parts[-1] == "value"
        and len(columns) - 1 not in unmatched
        and _get_column_kind(columns[-1]) == _NUMBER_COLUMN
    ):
        # An explorer lists a holder's units as Quantity, and their worth in dollars as Value.
        value = names[index_by_part[len(columns) - 1]]
        warnings += [
            f"{head.location}: the values come from {as_given(value, 40)}, and not from "
            f"{as_given(names[index], 40)}. Delete the column that is not meant"
            for index in free_indices
            if index not in index_by_part.values() and _is_amount_name(names[index])
        ][:1]
    return [index_by_part[part] for part in range(len(columns))], warnings


def _format_ambiguous_columns(
    parts: Mapping[str, Column],
    names: Sequence[str],
    free_indices: Sequence[int],
    rows: Sequence[InputRow],
    is_valid: CellValidator,
) -> str:
    """A further sentence for an error, if too many columns fit one of these parts."""
    kinds = [*map(_get_column_kind, parts.values())]
    cells = {index: [_get_cell(row.cells, index) for row in rows] for index in free_indices}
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
    words = _split_words(name)
    return bool(words & _VALUE_WORDS - {"token"}) and not words & _NON_AMOUNT_WORDS


def _check_guessed_amount_column(
    shape: MapShape, head: InputRow, name: str, part: str
) -> list[str]:
    """Reject a guessed column of amounts whose name suggests row numbers or dates.

    Returns a doubt if its name may mean something else, as `token_id` and `time` do.
    """
    words = _split_words(name)
    is_other = name in {"", "Unnamed: 0", "#"} or (
        words & _COUNTER_WORDS and not words & _VALUE_WORDS
    )
    if is_other and not _is_field_name(name, shape):
        raise InvalidInput(
            f"{head.location}: {part} would come from the column {as_given(name, 40)}, "
            "which does not look like amounts",
            hint=f"add a column of amounts, or fill it in; if this is the one, call it {part}",
        )
    if words & _NON_AMOUNT_WORDS and not _is_field_name(name, shape):
        message = (
            f"{head.location}: {part} comes from {as_given(name, 40)}, which may not be amounts"
        )
        return [f"{message}. If it is meant, call it {part}"]
    return []


def _score_as_value_name(name: str) -> int:
    """1 if a column's name suggests a value, -1 if it suggests a key, and else 0."""
    return bool(_split_words(name) & _VALUE_WORDS) - bool(_split_words(name) & _KEY_WORDS)


def _match_columns_by_name(
    shape: MapShape, names: Sequence[str], free_indices: Sequence[int]
) -> dict[int, int]:
    parts = [*map(_normalize_name, get_column_names(shape))]
    index_by_part = dict[int, int]()
    for part, name in enumerate(parts):
        matches = [index for index in free_indices if _normalize_name(names[index]) == name]
        if len(parts) == 1 and not matches:
            matches = [index for index in free_indices if _is_field_name(names[index], shape)]
        if len(matches) == 1 and matches[0] not in index_by_part.values():
            index_by_part[part] = matches[0]
    if parts == ["key", "value"] and [*index_by_part] == [1] and len(free_indices) == 2:
        return {}  # in "value,count", the first column has the keys
    return index_by_part


def _match_columns_by_type(
    columns: Sequence[Column],
    names: Sequence[str],
    free_indices: Sequence[int],
    rows: Sequence[InputRow],
    is_valid: CellValidator,
) -> list[int] | None:
    """The columns that look like each type, if there are exactly as many as that type needs."""
    index_by_part: dict[int, int] = {}
    order = [OWNER, HASH, SEAL, U64, BOOL, TEXT]
    for kind in sorted(
        {*map(_get_column_kind, columns)}, key=lambda k: (*order, k.abi).index(k.abi)
    ):
        parts = [part for part, column in enumerate(columns) if _get_column_kind(column) == kind]
        matches = [
            index
            for index in free_indices
            if index not in index_by_part.values()
            and _could_have_type(
                kind, names[index], [_get_cell(cells, index) for _, cells in rows], is_valid
            )
        ]
        if len(matches) > len(parts) == 1:
            cells = {index: [str(_get_cell(row.cells, index)) for row in rows] for index in matches}
            matches = _filter_likely_columns(kind, names, cells)
            if len(free_indices) == len(columns):  # the order reads this table if the names mislead
                part = columns[parts[0]]
                matches = [
                    n for n in matches if any(is_valid(part, _get_cell(c, n)) for _, c in rows)
                ]
        if len(matches) != len(parts):
            return None
        index_by_part |= zip(parts, matches, strict=True)
    return [index_by_part[part] for part in range(len(columns))]


def _filter_likely_columns(
    kind: Column, names: Sequence[str], cells: Mapping[int, Sequence[str]]
) -> list[int]:
    """Of several columns that fit a type, those that are not plainly something else."""
    candidates = [index for index in cells if not all(map(_FLAG_OR_LIST.fullmatch, cells[index]))]
    if kind == _NUMBER_COLUMN:  # as in index,address,amount
        candidates = [
            index for index in candidates if not _split_words(names[index]) & _NON_AMOUNT_WORDS
        ]
        return (
            candidates if all(_is_amount_name(names[index]) for index in candidates) else [*cells]
        )
    # An explorer's label for an address could be a wallet's name.
    if any(_split_words(names[index]) & {"address", "wallet"} for index in candidates):
        return [
            index
            for index in candidates
            if not _split_words(names[index]) & {"tag", "nametag", "label"}
        ]
    return candidates


def _could_have_type(
    kind: Column, name: str, cells: Sequence[Any], is_valid: CellValidator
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
    is_addresses = kind.abi is OWNER and bool(_split_words(name) & {"address", "wallet"})
    return any(is_valid(kind, cell) for cell in filled_cells) or (
        is_addresses and "mail" not in name.lower()
    )
