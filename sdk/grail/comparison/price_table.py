"""Reads what was given as prices into a table with a header."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any

from grail.comparison import cells
from grail.errors import InvalidInput
from grail.user_input.tables.sources import read_table
from grail.user_input.tables.table import (
    SAMPLE_ROWS,
    InputTable,
    TableSpec,
    is_row_numbering,
    split_words,
)

PRICE_NAMES = ["adj close", "close", "closing", "price", "last", "mid", "rate"]
PRICE_NAMES += ["schlusskurs", "schluss", "zuletzt", "kurs", "dernier", "último", "cierre"]
PRICE_NAMES += ["收盘", "收盘价", "終値", "종가"]
"""Words in the name of a column of prices. An earlier one wins."""

TIME_NAME = re.compile(r"(?i)date|datum|time|zeit|unix|^(day|ts)$|_at$")


def find_price_keyword(name: str) -> str:
    """Return the word that makes this the name of a column of prices, or an empty string."""
    padded_name = f" {' '.join(split_words(name))} "
    keywords = (word for word in PRICE_NAMES if f" {word} " in padded_name)
    return "" if TIME_NAME.search(name) else next(keywords, "")


def describe_column(table: InputTable, index: int) -> str:
    """Return a column's name, or else its position."""
    position = index - table.index_count
    return table.names[index][:40] or ("index" if position < 0 else f"column {position}")


def load_price_table(data: Any) -> InputTable:
    """Read a list, a pandas object, an API's answer, or a file. Raises `InvalidInput`."""
    if hasattr(data, "iloc") and data.ndim == 1 and not data.name:
        data = data.rename("price")
    spec = TableSpec(
        "prices",
        width=2,
        is_valid_row=lambda row: any(map(cells.is_number, row)),
        is_name=lambda key: not _is_data(key),
        searches_dicts=True,
        errors="replace",  # the numbers are ASCII, also in the code page of a spreadsheet
    )
    table = read_table(data, spec)
    if table.delimiter:
        table = _split_header(table)
    elif not table.labels:
        rows = [item if isinstance(item, list | tuple) else [item] for [item] in table.rows]
        table = replace(table, rows=rows)
    if len(table.rows) < 2:
        raise InvalidInput(
            f"got {'one row' if table.rows else 'no rows'}, expected at least two prices"
        )
    labels = table.labels or [()] * max(map(len, table.rows[:SAMPLE_ROWS]))
    table.check_width(len(labels), cells.is_missing)
    return replace(table, labels=labels)


def _is_data(cell: str) -> bool:
    return cells.is_number(cell) or cells.is_time(cell)


def _is_data_row(row: Sequence[str]) -> bool:
    if len(row) == 1:  # a date alone is a title; `#DIV/0!` is a faulty price
        return (
            cells.is_number(row[0]) or cells.is_missing(row[0]) or bool(re.match("#[A-Z]", row[0]))
        )
    return any(map(_is_data, row))


def _find_data_start(sample: Sequence[Sequence[str]], are_data: Sequence[bool]) -> int:
    """Return the first row that is neither a title nor a part of the header."""
    # One row with a date may still be a title, such as `Exported,2025-03-14`.
    first_pair = next((n for n in range(len(sample)) if all(are_data[n : n + 2])), len(sample))
    first_number = next((n for n in range(first_pair) if cells.is_number(sample[n][0])), first_pair)
    # In a single column, a word below a number is a faulty price, unless it names the prices.
    rows = sample[first_number : first_pair + 1]
    has_header = any(len(row) > 1 or find_price_keyword(row[0]) for row in rows)
    return first_pair if has_header else first_number


def _drop_comments(table: InputTable) -> InputTable:
    """Remove lines such as `# exported today`, and the fences of Markdown."""
    return table.select_rows(
        n for n, row in enumerate(table.rows) if not row[0].startswith(("# ", "```"))
    )


def _split_header(source: InputTable) -> InputTable:
    """Split off the header, and the titles around it. They have no numbers and no dates."""
    source = _drop_comments(source)
    sample = source.rows[:SAMPLE_ROWS]
    are_data = list(map(_is_data_row, sample))
    text_rows = [n for n in range(_find_data_start(sample, are_data)) if not are_data[n]]
    if not text_rows:  # pandas writes `0,1,2` as the header of unnamed columns
        is_numbered = sample and len(sample[0]) > 2 and is_row_numbering(filter(None, sample[0]))
        return source.split_header([0], bool) if is_numbered else source
    table = source.split_header(reversed(text_rows), lambda name: bool(find_price_keyword(name)))
    head = [name for [name] in table.labels]
    # One name has no second row, so a faulty price follows. `ETH price 2024` is only a title.
    is_single_name = len(head) == 1 and not any(map(cells.is_number, re.split("[ =]", head[0])))
    # Rows have other positions in `table` than in `source`, but the same numbers in the file.
    further_rows = {} if is_single_name else {source.numbers[n]: sample[n] for n in text_rows}
    table = table.select_rows(
        n
        for n, row in enumerate(table.rows)
        if row != head and table.numbers[n] not in further_rows
    )
    if len(head) == 1:
        return _read_below_single_name(table)
    return _merge_header_rows(table, head, further_rows.values())


def _read_below_single_name(table: InputTable) -> InputTable:
    """Read a header of one cell as the name of one column, or as a title above several."""
    first = table.rows[0] if table.rows else []
    has_columns = table.delimiter not in (",", " ") and any(first[1:])
    if len(first) > 1 and (has_columns or cells.parse_time_candidates(first[:1])):
        return replace(table, labels=())
    # The reader has split prices such as 1,234.5 at their commas.
    return replace(table, rows=[[",".join(row)] for row in table.rows])


def _merge_header_rows(
    table: InputTable, head: list[str], rows: Iterable[Sequence[str]]
) -> InputTable:
    """Add further rows of the header, such as the tickers of yfinance, to tell names apart."""
    extra_rows = [
        row for row in rows if row != head and len(row) == len(head) and sum(map(bool, row)) > 1
    ]
    labels = [tuple(filter(None, names)) for names in zip(head, *extra_rows, strict=True)]
    return replace(table, labels=labels)
