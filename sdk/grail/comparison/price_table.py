"""Makes a table of what was given as prices, and finds its columns by name or position."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from numbers import Integral
from typing import Any

from grail.client.lists.json_tables import find_json_table
from grail.client.lists.sources import SAMPLE_ROWS, InputRow, RowLayout, RowSpec, read_rows
from grail.comparison import cells
from grail.display.user_input import as_given, nearest
from grail.errors import InvalidInput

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
class Table:
    """Columns of equal length.

    - `place`: says where the user finds a row, such as `line 3`.
    - `start`: the number of columns that are a frame's index. They have no position.
    """

    labels: Sequence[Label]
    columns: Sequence[Sequence[Any]]
    place: Callable[[int], str]
    start: int = 0

    def name(self, at: int) -> str:
        """A column's name, or an empty text. Numbers that pandas gave to columns are no names."""
        name = " ".join(self.labels[at])
        return "" if re.fullmatch(r"\d\d?|Unnamed: \d+", name) else name

    def called(self, at: int) -> str:
        """A column's name, or else its position."""
        return self.name(at)[:40] or ("index" if at < self.start else f"column {at - self.start}")

    def listed(self, among: Sequence[int]) -> str:
        """What a user can write to choose each of these columns."""
        names = [self.name(at) for at in among[:20]]
        return ", ".join(
            as_given(name, 40) if name and names.count(name) == 1 else str(at - self.start)
            for at, name in zip(among, names, strict=False)
        )

    def sample(self, at: int) -> list[Any]:
        """Some cells from all over a column, in their order, without gaps."""
        column = self.columns[at]
        return [c for c in column[:: len(column) // SAMPLE_ROWS + 1] if not cells.is_missing(c)]

    def find(self, wanted: object, argument: str) -> int:
        """The column with this name, or at this position from 0. Raises `InvalidInput`."""
        parts = wanted if isinstance(wanted, tuple | list) else (wanted,)
        names, every = {str(part).strip().casefold() for part in parts}, range(len(self.labels))
        known = [_spellings(label) for label in self.labels]
        found = [at for at in every if names == {self.name(at).casefold()}]
        found = found or [at for at in every if names <= known[at]]
        if len(found) > 1:  # as a ticker's name stands above its open, its close and its volume
            found = by_name(self, found) or found
        if len(found) == 1:
            return found[0]
        own = every[self.start :]
        is_position = isinstance(wanted, Integral) and not isinstance(wanted, bool)
        if not found and is_position and -len(own) <= (position := int(str(wanted))) < len(own):
            return own[position]
        near = "" if found else nearest(str(wanted), filter(None, map(self.name, every)))
        raise InvalidInput(
            f"{argument}: {len(found)} columns are called {as_given(wanted)}, expected one",
            hint=near
            or f"give one of {self.listed(found or own)}; a position is from 0 to {len(own) - 1}",
        )


def _spellings(label: Label) -> set[str]:
    whole = " ".join(label), " ".join(label[::-1]), str(label)
    return {each.casefold() for each in (*label, *whole)}


def words(name: str) -> list[str]:
    """The words of a name such as `sqrtPriceX96`, in lower case."""
    return re.findall(r"[^\W\d_]+", re.sub(r"(?<=[a-z])(?=[A-Z])", " ", name[:100]).lower())


def price_word(name: str) -> str:
    """The word that makes this the name of a column of prices, or an empty text."""
    spaced = f" {' '.join(words(name))} "
    found = (word for word in _PRICE_NAMES if f" {word} " in spaced)
    return "" if TIME_NAME.search(name) else next(found, "")


def by_name(table: Table, among: Sequence[int]) -> list[int]:
    """The columns whose names fit a price best."""
    found = {at: word for at in among if (word := price_word(table.name(at)))}
    best = min(found.values(), key=_PRICE_NAMES.index, default="")
    return [at for at, word in found.items() if word == best]


def table_of(given: Any) -> Table:
    """Read a list, a pandas object, an API's answer, or a file. Raises `InvalidInput`."""
    table = _of_pandas(given) if hasattr(given, "iloc") else _of_rows(given)
    if (count := len(table.columns[0]) if table.columns else 0) < 2:
        raise InvalidInput(f"got {'one row' if count else 'no rows'}, expected at least two prices")
    return table


def _of_pandas(given: Any) -> Table:
    frame = given.to_frame(given.name or "price") if given.ndim == 1 else given
    index, labels, columns = frame.index, list[Label](), []
    for level, name in enumerate(index.names):
        found = index.get_level_values(level)
        is_numbers = found.dtype.kind in "iuf"
        if name is not None or not is_numbers or cells.are_stamps(found[:SAMPLE_ROWS].tolist()):
            unnamed = ("time",) if index.nlevels == 1 else ()  # a level may have tickers
            labels.append(unnamed if name is None else (str(name),))
            columns.append(_listed(found))
    start = len(columns)
    for at, name in enumerate(frame.columns):
        labels.append(tuple(map(str, name if isinstance(name, tuple) else (name,))))
        columns.append(_listed(frame.iloc[:, at]))

    def place(row: int) -> str:
        return f"row {row + 1} (index {as_given(index.take([row]).tolist()[0], 70)})"

    return Table(labels, columns, place, start)


def _listed(column: Any) -> list[Any]:
    is_periods = str(column.dtype).startswith("period")
    return [*(column.array.to_timestamp() if is_periods else column).tolist()]


def _of_rows(given: Any) -> Table:
    if isinstance(given, dict) and (inner := find_json_table(given, "prices")):
        given = inner[1]
    source = read_rows(given, RowSpec("prices", 1, 1, _is_row))
    rows = source.rows
    labels: list[Label] = [(name,) for name in source.header.cells] if source.header else []
    if source.layout is RowLayout.ITEMS:
        rows = [
            InputRow(at, item if isinstance(item, list | tuple) else [item]) for at, [item] in rows
        ]
    elif source.layout is RowLayout.TEXT:
        rows = [row for row in rows if not row.cells[0].startswith(("# ", "```"))]
        labels, rows = _below_header(rows, source.delimiter)
    labels = labels or [()] * max((len(row.cells) for row in rows[:SAMPLE_ROWS]), default=0)
    for place, row in rows:
        if len(row) > len(labels) and not all(map(cells.is_missing, row[len(labels) :])):
            raise InvalidInput(
                f"{place} has {len(row)} cells, expected {len(labels)}",
                hint='put a number with a comma between quotes: "1,234.5"',
            )
    columns = [[row[at] if at < len(row) else "" for _, row in rows] for at in range(len(labels))]
    return Table(labels, columns, [row.location for row in rows].__getitem__)


def _is_row(row: Sequence[str]) -> bool:
    return any(map(cells.is_number, row))


def _below_header(rows: list[InputRow], delimiter: str) -> tuple[list[Label], list[InputRow]]:
    """Split off the header, and the titles around it. They have no numbers and no dates."""
    is_text = [
        not any(cells.is_number(cell) or cells.is_time(cell) for cell in row)
        for _, row in rows[:SAMPLE_ROWS]
    ]
    if len(rows) > 1 and len(rows[0].cells) == 1 and cells.is_time(rows[0].cells[0]):
        is_text[0] = not cells.is_time(rows[1].cells[0])  # a date as the title
    data = next((at for at in range(len(is_text)) if not any(is_text[at : at + 2])), len(is_text))
    if not (above := [at for at in range(data) if is_text[at]]):
        is_numbered = rows and _is_numbering(rows[0].cells)
        return ([(name,) for name in rows[0].cells], rows[1:]) if is_numbered else ([], rows)

    def rank(at: int) -> tuple[bool, bool, int, int]:
        filled = sum(map(bool, rows[at].cells))
        return filled > 1, any(map(price_word, rows[at].cells)), filled, at

    at = max(above, key=rank)
    if len(title := rows[at].cells) == 1 and any(map(cells.is_number, re.split("[ =]", title[0]))):
        names = (n for n in above if n > at and not cells.is_missing(rows[n].cells[0]))
        at = max((n for n in names if not rows[n].cells[0].startswith("#")), default=at)
    head = rows[at].cells
    body = [row for row in rows[at + 1 :] if row.cells != head]
    if len(head) == 1:
        first = body[0].cells if body else []
        has_columns = delimiter not in ", " and any(first[1:])
        if len(first) > 1 and (has_columns or cells.times(first[:1])):
            return [], body  # it was a title
        return [(head[0],)], [InputRow(place, [",".join(row)]) for place, row in body]  # 1,234.5
    # Further rows of the header, such as the tickers of yfinance, tell equal names apart.
    others = [rows[n].cells for n in above if rows[n].cells != head]
    more = [row for row in others if len(row) == len(head) and sum(map(bool, row)) > 1]
    labels = [tuple(filter(None, names)) for names in zip(head, *more, strict=True)]
    return labels, body[sum(n > at and rows[n].cells != head for n in above) :]


def _is_numbering(row: Sequence[str]) -> bool:
    """Whether a row is the header that pandas writes for three or more columns without names."""
    names = row[not row[0] :]
    return len(row) > 2 and names == [*map(str, range(len(names)))]
