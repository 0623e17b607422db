"""Reads the columns that `grail.Amounts(.., columns=)` names. No column is guessed."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile

from grail.client.lists.cells import CellReader
from grail.client.lists.columns import EntryTable, check_ignored_column, read_header_names
from grail.client.lists.headers import find_header_row
from grail.client.lists.schema import RowSchema
from grail.client.lists.sources import SAMPLE_ROWS, InputRow, RowLayout, RowSource, get_cell
from grail.errors import InvalidInput
from grail.user_input.name_checks import nearest
from grail.user_input.pasted_text import pasted
from grail.user_input.short_repr import as_given


def extract_chosen_columns(
    schema: RowSchema, source: RowSource, choices: Sequence[str], reader: CellReader
) -> EntryTable:
    """Return the entries, whose fields are in the columns with these names or positions."""
    fields = schema.columns if len(choices) <= len(schema.columns) else schema.flattened.columns
    if len(choices) > len(fields) or not all(field.has_default for field in fields[len(choices) :]):
        raise InvalidInput(
            f"columns: got {len(choices)}, expected {len(fields)}",
            hint=f"specify one for each of: {', '.join(field.name for field in fields)}",
        )
    if not source.rows:
        return EntryTable([])
    head, rows = _split_header(source, choices)
    chosen = schema.select(fields[: len(choices)])
    if indices := _read_positions(source, head, choices):
        header = source.header or _find_header_at(chosen, source.rows, indices, reader)
        if header is None:
            return _extract_without_header(schema, chosen, source.rows, indices)
        head = header
        rows = source.rows if source.header else source.rows[source.rows.index(head) + 1 :]
    else:
        indices = [_find_column(head, choice) for choice in choices]
    names = read_header_names(head, rows)
    for index in sorted({*range(len(names))} - {*indices}):
        check_ignored_column(chosen, names[index], index, indices, rows)
    entries = _gather_entries(schema, chosen, rows, indices)
    headers = {f: get_cell(names, i) for f, i in zip(chosen.columns, indices, strict=True)}
    if source.header is not None:
        return EntryTable(entries, headers=headers)
    warnings = [
        f"{location} is above the header, and is not read. If it is an entry, move it down"
        for location, cells in source.rows[: source.rows.index(head)]
        if len(indices) > 1 and all(get_cell(cells, index) for index in indices)
    ]
    return EntryTable(entries, [f"{head.location} is the header"], warnings[:1], headers)


def _gather_entries(
    schema: RowSchema, chosen: RowSchema, rows: Sequence[InputRow], indices: Sequence[int]
) -> list[InputRow]:
    return [
        InputRow(location, schema.gather_row(chosen.columns, cells))
        for location, cells in _select_columns(rows, indices)
    ]


def _select_columns(rows: Sequence[InputRow], indices: Sequence[int]) -> list[InputRow]:
    return [
        InputRow(location, [get_cell(cells, index) for index in indices])
        for location, cells in rows
    ]


def _read_positions(source: RowSource, head: InputRow, choices: Sequence[str]) -> list[int]:
    """Return the choices as positions. Empty if they are names, as numbers may be too."""
    first = source.header or next((r for r in source.rows if sum(map(bool, r.cells)) > 1), head)
    positions = {str(index): index for index in range(len(first.cells))}
    are_names = all(_match_columns(first, choice) for choice in choices)
    if are_names or not positions.keys() >= set(choices):
        return []
    return [positions[choice] for choice in choices]


def _find_header_at(
    chosen: RowSchema, rows: Sequence[InputRow], indices: Sequence[int], reader: CellReader
) -> InputRow | None:
    sample = takewhile(lambda row: any(row.cells), _select_columns(rows[:SAMPLE_ROWS], indices))
    index = find_header_row(chosen, list(sample), reader)
    return None if index is None else rows[index]


def _extract_without_header(
    schema: RowSchema, chosen: RowSchema, rows: Sequence[InputRow], indices: Sequence[int]
) -> EntryTable:
    width = len(rows[0].cells)
    for location, cells in rows:
        if len(cells) != width:
            raise InvalidInput(
                f"{location}: got {len(cells)} values, but {rows[0].location} has {width}",
                hint="fill in every cell of each row, delete a title, and write 1000, not 1,000",
            )
    for index in sorted({*range(width)} - {*indices}):
        check_ignored_column(chosen, str(index), index, indices, rows)
    return EntryTable(_gather_entries(schema, chosen, rows, indices))


def _split_header(source: RowSource, choices: Sequence[str]) -> tuple[InputRow, list[InputRow]]:
    if source.header is not None:
        return source.header, source.rows
    if source.layout is not RowLayout.TEXT:
        raise InvalidInput(
            "columns: got a list without column names",
            hint="omit columns=, or pass a CSV file, a DataFrame or a list of dicts",
        )

    def score_row(row: InputRow) -> tuple[int, bool]:
        matches = sum(bool(_match_columns(row, choice)) for choice in choices)
        return matches, sum(map(bool, row.cells)) > 1  # a title has one cell

    head = max(source.rows[:SAMPLE_ROWS], key=score_row)
    return head, source.rows[source.rows.index(head) + 1 :]


def _match_columns(head: InputRow, choice: str) -> list[int]:
    names = list(enumerate(map(pasted, head.cells)))
    exact = [index for index, name in names if name == choice]
    return exact or [index for index, name in names if name.lower() == choice.strip().lower()]


def _find_column(head: InputRow, choice: str) -> int:
    matches = _match_columns(head, choice)
    if len(matches) != 1:
        advice = "rename one of them" if matches else nearest(choice, head.cells)
        raise InvalidInput(
            f"columns: {len(matches)} columns are called {as_given(choice, 40)}, expected one",
            hint=advice or f"{head.location} has {as_given(', '.join(head.cells), 200)}",
        )
    return matches[0]
