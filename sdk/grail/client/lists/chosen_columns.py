"""Reads the columns that `grail.Amounts(.., columns=)` names. No column is guessed."""

from __future__ import annotations

from collections.abc import Sequence

from grail.client.lists.columns import EntryTable, check_ignored_column, read_header_names
from grail.client.lists.schema import RowSchema
from grail.client.lists.sources import SAMPLE_ROWS, InputRow, RowLayout, RowSource, get_cell
from grail.display.user_input import as_given, nearest, pasted
from grail.errors import InvalidInput


def extract_chosen_columns(
    schema: RowSchema, source: RowSource, choices: Sequence[str]
) -> EntryTable:
    """Return the entries, whose fields are in the columns with these names, in this order."""
    fields = schema.columns if len(choices) <= len(schema.columns) else schema.flattened.columns
    if len(choices) > len(fields) or not all(field.has_default for field in fields[len(choices) :]):
        raise InvalidInput(
            f"columns: got {len(choices)}, expected {len(fields)}",
            hint=f"name one for each of: {', '.join(field.name for field in fields)}",
        )
    if not source.rows:
        return EntryTable([])
    head, rows = _split_header(source, choices)
    indices = [_find_column(head, choice) for choice in choices]
    names = read_header_names(head, rows)
    chosen = schema.select(fields[: len(choices)])
    for index in sorted({*range(len(names))} - {*indices}):
        check_ignored_column(chosen, names[index], index, indices, rows)
    entries = []
    for location, cells in rows:
        chosen_cells = [get_cell(cells, index) for index in indices]
        entries.append(InputRow(location, schema.gather_row(chosen.columns, chosen_cells)))
    if source.header is not None:
        return EntryTable(entries)
    warnings = [
        f"{location} is above the header, and is not read. If it is an entry, move it down"
        for location, cells in source.rows[: source.rows.index(head)]
        if len(indices) > 1 and all(get_cell(cells, index) for index in indices)
    ]
    return EntryTable(entries, [f"{head.location} is the header"], warnings[:1])


def _split_header(source: RowSource, choices: Sequence[str]) -> tuple[InputRow, list[InputRow]]:
    if source.header is not None:
        return source.header, source.rows
    if source.layout is not RowLayout.TEXT:
        raise InvalidInput(
            "columns: got a list without names of columns",
            hint="leave out columns=, or give a CSV file, a DataFrame or a list of dicts",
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
