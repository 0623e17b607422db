"""Splits CSV into rows. `csv.Sniffer` cannot find the delimiter: titles and `1,5` mislead it."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice

from grail.errors import InvalidInput
from grail.user_input.tables.table import SAMPLE_ROWS, InputTable, TableSpec, collect_rows

_DELIMITERS = ";\t,|"  # on a tie the semicolon wins, since "1,5" is a number in such files

_LOOSE_DELIMITERS = "= "
"""Airdrop tools also take `address=100` and `address 100`."""

_SAMPLE_LENGTH = 1 << 16


def read_csv_text(text: str, spec: TableSpec) -> InputTable:
    """Return the rows that are not blank, with titles and the header. Raises `InvalidInput`."""
    if directive := re.match(r'"?sep=(.)"?(?=[\r\n])', text):  # Excel's way to name the delimiter
        text = text[directive.end() :]
        delimiter = directive[1]
    else:
        delimiter = _choose_delimiter(text[:_SAMPLE_LENGTH], spec)
    return read_csv_rows(_iter_rows(text, delimiter), delimiter)


def read_csv_rows(rows: Iterable[tuple[int, Sequence[str]]], delimiter: str = ",") -> InputTable:
    """Make a table of each line's number and cells. Raises `TooLarge`."""
    stripped = ((line, [cell.strip() for cell in cells]) for line, cells in rows)
    filled = collect_rows(row for row in stripped if any(row[1]))
    lines = [line for line, _ in filled]
    return InputTable([cells for _, cells in filled], lines, "line {}".format, delimiter=delimiter)


def _choose_delimiter(sample: str, spec: TableSpec) -> str:
    """Return the delimiter that splits the largest share of the rows. A valid row counts twice."""

    def score(delimiter: str) -> tuple[float, bool]:
        rows = _sample_rows(sample, delimiter)
        split_rows = [cells for cells in rows if len(cells) > 1]
        if spec.width == 1 and (delimiter == "|" or 2 * len(split_rows) <= len(rows)):
            split_rows = []  # in a single column, this character is part of a text
        share = (len(split_rows) + sum(map(spec.is_valid_row, split_rows))) / (len(rows) or 1)
        return share, not split_rows and delimiter == ","

    delimiter = max(_DELIMITERS, key=score)
    rows = _sample_rows(sample, delimiter)
    if spec.width == 1 or any(len(cells) > 1 for cells in rows[1:] or rows):
        return delimiter
    if any(map(spec.is_valid_row, rows)):  # one column of numbers such as `1 012.5`
        return delimiter
    for loose in _LOOSE_DELIMITERS:
        if any(map(spec.is_valid_row, _sample_rows(sample, loose))):
            return loose
    return delimiter


def _sample_rows(sample: str, delimiter: str) -> list[Sequence[str]]:
    rows: list[Sequence[str]] = []
    with suppress(InvalidInput):  # the sample may end inside a quote
        stripped = ([cell.strip() for cell in cells] for _, cells in _iter_rows(sample, delimiter))
        rows += islice(filter(any, stripped), SAMPLE_ROWS)
    return rows


def _iter_rows(text: str, delimiter: str) -> Iterator[tuple[int, Sequence[str]]]:
    """Yield each row's first line and its cells. Raises `InvalidInput`."""
    at_end = False

    def iter_lines() -> Iterator[str]:
        nonlocal at_end
        yield from io.StringIO(text, newline="")
        at_end = True

    reader = csv.reader(iter_lines(), delimiter=delimiter, skipinitialspace=delimiter != " ")
    problem = 'a quote (") is not closed, or a cell is too long'
    line = 1
    try:
        for cells in reader:
            if at_end:  # only an open quote reads beyond the last line
                raise InvalidInput(f"line {line}: {problem}")
            yield line, list(filter(None, cells)) if delimiter == " " else cells
            line = reader.line_num + 1
    except csv.Error as exc:
        raise InvalidInput(f"line {line}: {problem}") from exc
