"""Makes a table of what was given as prices, and finds its columns by name or position."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from numbers import Integral
from typing import Any

from grail.client.lists.column_tables import ColumnTable
from grail.client.lists.json_tables import find_json_table, iter_inner_objects
from grail.client.lists.sources import (
    MAX_COLUMNS,
    SAMPLE_ROWS,
    InputRow,
    RowLayout,
    RowSpec,
    read_rows,
    unpack_series,
)
from grail.comparison import cells
from grail.errors import InvalidInput
from grail.user_input.name_checks import nearest
from grail.user_input.short_repr import as_given

Label = tuple[str, ...]
"""A column's names, one from each row of the header. A column without a name has none."""

_PRICE_NAMES = ["adj close", "close", "closing", "price", "last", "mid", "rate"]
_PRICE_NAMES += ["schlusskurs", "schluss", "zuletzt", "kurs", "dernier", "último", "cierre"]
_PRICE_NAMES += ["收盘", "收盘价", "終値", "종가"]
"""Words in the name of a column of prices. An earlier one wins."""

QUANTITIES = {"amount", "volume", "vol", "size", "qty", "quantity", "supply", "cap", "liquidity"}
QUANTITIES |= {"tick", "hash"}
"""Words in the names of numbers that are neither prices nor times."""

TIME_NAME = re.compile(r"(?i)date|datum|time|zeit|unix|^(day|ts)$|_at$")


@dataclass(frozen=True)
class PriceTable:
    """Columns of equal length.

    - `locate_row`: says where the user finds a row, such as `line 3`.
    - `start`: the number of columns that are a frame's index. They have no position.
    - `delimiter`: that of a CSV file.
    """

    labels: Sequence[Label]
    columns: Sequence[Sequence[Any]]
    locate_row: Callable[[int], str]
    start: int = 0
    delimiter: str = ","

    def name(self, index: int) -> str:
        """Return a column's name, or "". Numbers that pandas gave to columns are no names."""
        name = " ".join(self.labels[index])
        return "" if re.fullmatch(r"\d\d?|Unnamed: \d+", name) else name

    def describe_column(self, index: int) -> str:
        """A column's name, or else its position."""
        return self.name(index)[:40] or (
            "index" if index < self.start else f"column {index - self.start}"
        )

    def format_column_choices(self, indices: Sequence[int]) -> str:
        """What a user can write to choose each of these columns."""
        names = [self.name(index) for index in indices[:20]]
        return ", ".join(
            as_given(name, 40) if name and names.count(name) == 1 else str(index - self.start)
            for index, name in zip(indices, names, strict=False)
        )

    def sample_column(self, index: int) -> list[Any]:
        """Some cells from all over a column, in their order, without gaps."""
        column = self.columns[index]
        return [c for c in column[:: len(column) // SAMPLE_ROWS + 1] if not cells.is_missing(c)]

    def find_column(self, selector: object, argument: str) -> int:
        """The column with this name, or at this position from 0. Raises `InvalidInput`."""
        parts = selector if isinstance(selector, tuple | list) else (selector,)
        names = {str(part).strip().casefold() for part in parts}
        indices = range(len(self.labels))
        spellings = [_list_label_spellings(label) for label in self.labels]
        matches = [index for index in indices if names == {self.name(index).casefold()}]
        matches = matches or [index for index in indices if names <= spellings[index]]
        if len(matches) > 1:  # as a ticker's name stands above its open, its close and its volume
            matches = match_price_columns(self, matches) or matches
        if len(matches) == 1:
            return matches[0]
        data_columns = indices[self.start :]
        is_position = isinstance(selector, Integral) and not isinstance(selector, bool)
        if (
            not matches
            and is_position
            and -len(data_columns) <= (position := int(str(selector))) < len(data_columns)
        ):
            return data_columns[position]
        suggestion = (
            "" if matches else nearest(str(selector), filter(None, map(self.name, indices)))
        )
        raise InvalidInput(
            f"{argument}: {len(matches)} columns are named {as_given(selector)}, expected one",
            hint=suggestion
            or f"choose one of {self.format_column_choices(matches or data_columns)}; "
            f"a position is from 0 to {len(data_columns) - 1}",
        )


def _list_label_spellings(label: Label) -> set[str]:
    full_names = " ".join(label), " ".join(label[::-1]), str(label)
    return {name.casefold() for name in (*label, *full_names)}


def split_words(name: str) -> list[str]:
    """The words of a name such as `sqrtPriceX96`, in lower case."""
    return re.findall(r"[^\W\d_]+", re.sub(r"(?<=[a-z])(?=[A-Z])", " ", name[:100]).lower())


def find_price_keyword(name: str) -> str:
    """Return the word that makes this the name of a column of prices, or an empty string."""
    padded_name = f" {' '.join(split_words(name))} "
    keywords = (word for word in _PRICE_NAMES if f" {word} " in padded_name)
    return "" if TIME_NAME.search(name) else next(keywords, "")


def match_price_columns(table: PriceTable, indices: Sequence[int]) -> list[int]:
    """The columns whose names fit a price best."""
    keywords = {index: word for index in indices if (word := find_price_keyword(table.name(index)))}
    best = min(keywords.values(), key=_PRICE_NAMES.index, default="")
    return [index for index, word in keywords.items() if word == best]


def load_price_table(data: Any) -> PriceTable:
    """Read a list, a pandas object, an API's answer, or a file. Raises `InvalidInput`."""
    table = _load_pandas_table(data) if hasattr(data, "iloc") else _load_row_table(data)
    if (count := len(table.columns[0]) if table.columns else 0) < 2:
        raise InvalidInput(f"got {'one row' if count else 'no rows'}, expected at least two prices")
    return table


def _load_pandas_table(data: Any) -> PriceTable:
    frame = data.to_frame(data.name or "price") if data.ndim == 1 else data
    index = frame.index
    labels = list[Label]()
    columns = []
    for level, name in enumerate(index.names):
        level_values = index.get_level_values(level)
        is_numbers = level_values.dtype.kind in "iuf"
        if (
            name is not None
            or not is_numbers
            or cells.are_unix_timestamps(level_values[:SAMPLE_ROWS].tolist())
        ):
            default_label = ("time",) if index.nlevels == 1 else ()  # a level may have tickers
            labels.append(default_label if name is None else (str(name),))
            columns.append(_column_to_list(level_values))
    start = len(columns)
    for position, name in enumerate(frame.columns):
        labels.append(tuple(map(str, name if isinstance(name, tuple) else (name,))))
        columns.append(_column_to_list(frame.iloc[:, position]))

    def locate_row(row: int) -> str:
        return f"row {row + 1} (index {as_given(index.take([row]).tolist()[0], 70)})"

    return PriceTable(labels, columns, locate_row, start)


def _column_to_list(column: Any) -> list[Any]:
    is_periods = str(column.dtype).startswith("period")
    return [*(column.array.to_timestamp() if is_periods else column).tolist()]


def _load_row_table(data: Any) -> PriceTable:
    if isinstance(data, dict):
        document = unpack_series(data)
        if inner := find_json_table(document, "prices") or _find_prices_by_time(document):
            data = inner[1]
    spec = RowSpec(
        "prices",
        1,
        1,
        _is_data_row,
        read_dict_table=_read_single_price_rows,
        find_inner_entries=_find_prices_by_time,
    )
    source = read_rows(data, spec)
    rows = source.rows
    labels: list[Label] = [(name,) for name in source.header.cells] if source.header else []
    if source.layout is RowLayout.ITEMS:
        rows = [
            InputRow(location, item if isinstance(item, list | tuple) else [item])
            for location, [item] in rows
        ]
    elif source.layout is RowLayout.TEXT:
        rows = [row for row in rows if not row.cells[0].startswith(("# ", "```"))]
        labels, rows = _split_header(rows, source.delimiter)
    labels = labels or [()] * max((len(row.cells) for row in rows[:SAMPLE_ROWS]), default=0)
    for location, row in rows:
        if len(row) > len(labels) and not all(map(cells.is_missing, row[len(labels) :])):
            raise InvalidInput(
                f"{location} has {len(row)} cells, expected {len(labels)}",
                hint='put a number with a comma between quotes: "1,234.5"',
            )
    columns = [
        [row[index] if index < len(row) else "" for _, row in rows] for index in range(len(labels))
    ]
    locations = [row.location for row in rows]
    return PriceTable(labels, columns, locations.__getitem__, source.index_count, source.delimiter)


def _read_single_price_rows(data: dict[Any, Any]) -> ColumnTable | None:
    """Read `{time: {"close": price}}`, which pandas writes for one column and `orient="index"`."""
    if len(data) < 2 or not all(isinstance(row, dict) and len(row) == 1 for row in data.values()):
        return None
    names = {str(name) for row in data.values() for name in row}
    rows = [[label, *row.values()] for label, row in data.items()]
    if len(names) > 1 or any(isinstance(cell, list | dict) for _, cell in rows):
        return None
    return ColumnTable(["", *names], rows, index_count=1)


def _find_prices_by_time(document: dict[Any, Any]) -> tuple[str, ColumnTable] | None:
    """Make a column of each `{time: price}` inside an object, such as beside a title."""
    columns = {}
    for path, node in iter_inner_objects(document):
        prices = node
        if table := _read_single_price_rows(node):
            prices = {row[0]: row[1] for row in table.rows}
        is_flat = not any(isinstance(cell, list | dict) for cell in prices.values())
        if is_flat and len(prices) > 1 and cells.parse_time_candidates([*prices][:SAMPLE_ROWS]):
            columns[path] = prices
    if not 0 < len(columns) <= MAX_COLUMNS:
        return None
    times = dict.fromkeys(time for prices in columns.values() for time in prices)
    rows = [[time, *(prices.get(time) for prices in columns.values())] for time in times]
    return "", ColumnTable(["", *columns], rows, index_count=1)


def _is_data_row(row: Sequence[str]) -> bool:
    return any(map(cells.is_number, row))


def _split_header(rows: list[InputRow], delimiter: str) -> tuple[list[Label], list[InputRow]]:
    """Split off the header, and the titles around it. They have no numbers and no dates."""
    is_text = [
        not any(cells.is_number(cell) or cells.is_time(cell) for cell in row)
        for _, row in rows[:SAMPLE_ROWS]
    ]
    if len(rows) > 1 and len(rows[0].cells) == 1 and cells.is_time(rows[0].cells[0]):
        is_text[0] = not cells.is_time(rows[1].cells[0])  # a date as the title
    data_start = next(
        (index for index in range(len(is_text)) if not any(is_text[index : index + 2])),
        len(is_text),
    )
    if not (text_rows := [index for index in range(data_start) if is_text[index]]):
        is_numbered = rows and _is_default_pandas_header(rows[0].cells)
        return ([(name,) for name in rows[0].cells], rows[1:]) if is_numbered else ([], rows)

    def score_header_row(index: int) -> tuple[bool, bool, int, int]:
        filled_count = sum(map(bool, rows[index].cells))
        return (
            filled_count > 1,
            any(map(find_price_keyword, rows[index].cells)),
            filled_count,
            index,
        )

    header_index = max(text_rows, key=score_header_row)
    if len(title := rows[header_index].cells) == 1 and any(
        map(cells.is_number, re.split("[ =]", title[0]))
    ):
        names = (
            n for n in text_rows if n > header_index and not cells.is_missing(rows[n].cells[0])
        )
        header_index = max(
            (n for n in names if not rows[n].cells[0].startswith("#")), default=header_index
        )
    head = rows[header_index].cells
    body = [row for row in rows[header_index + 1 :] if row.cells != head]
    if len(head) == 1:
        first = body[0].cells if body else []
        has_columns = delimiter not in ", " and any(first[1:])
        if len(first) > 1 and (has_columns or cells.parse_time_candidates(first[:1])):
            return [], body  # it was a title
        # 1,234.5
        return [(head[0],)], [InputRow(location, [",".join(row)]) for location, row in body]
    # Further rows of the header, such as the tickers of yfinance, tell equal names apart.
    other_rows = [rows[n].cells for n in text_rows if rows[n].cells != head]
    extra_headers = [row for row in other_rows if len(row) == len(head) and sum(map(bool, row)) > 1]
    labels = [tuple(filter(None, names)) for names in zip(head, *extra_headers, strict=True)]
    return labels, body[sum(n > header_index and rows[n].cells != head for n in text_rows) :]


def _is_default_pandas_header(row: Sequence[str]) -> bool:
    """Whether a row is the header that pandas writes for three or more columns without names."""
    names = row[not row[0] :]
    return len(row) > 2 and names == [*map(str, range(len(names)))]
