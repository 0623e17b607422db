"""Rows of cells with their locations, and the names of their columns."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import islice
from numbers import Integral
from typing import Any, Literal

from grail.errors import InvalidInput, TooLarge
from grail.user_input.name_checks import suggest_nearest_name
from grail.user_input.pasted_text import clean_pasted_text
from grail.user_input.short_repr import format_input

MAX_ROWS = 1_000_000
"""Maximum number of rows that are read. No description holds more."""

MAX_COLUMNS = 100
"""Maximum number of names in a list of dicts."""

SAMPLE_ROWS = 30
"""Number of rows from which the delimiter, the header and the types of columns are inferred."""

NO_HEADER_HINT = (
    "if the file has no header, read it with header=None; otherwise, rename the columns"
)

Label = tuple[str, ...]
"""A column's names, one from each row of the header."""


class _Absent:
    def __bool__(self) -> bool:
        return False

    def __repr__(self) -> str:
        return "None"


ABSENT: Any = _Absent()
"""A cell that a row lacks. Unlike an empty cell, it never overrides a default with None."""


@dataclass(frozen=True)
class TableSpec:
    """What the caller expects. This settles layouts that have several readings.

    - `name`: chooses among the tables of a JSON file.
    - `width`: the number of cells that a row needs.
    - `is_valid_row`: whether a row of strings could be data.
    - `is_name`: whether a JSON object's key is the name of a column.
    - `has_entries`: whether an object's items are the rows themselves.
    - `searches_dicts`: whether a dict may have its table inside, as a JSON file may.
    - `parse_float`: converts a number of JSON that has a point. `str` keeps all its digits.
    - `errors`: as in `bytes.decode`.
    """

    name: str
    width: int
    is_valid_row: Callable[[Sequence[str]], bool]
    is_name: Callable[[str], bool]
    has_entries: Callable[[dict[Any, Any]], bool] = lambda _: False
    searches_dicts: bool = False
    parse_float: Callable[[str], object] = float
    errors: Literal["strict", "replace"] = "strict"


@dataclass(frozen=True)
class InputTable:
    """The rows that a user gave. Those of a plain list or dict have one cell: the item.

    - `numbers`: each row's number in its source, which `format_location` turns into `line 3`.
    - `labels`: empty without a header, and for CSV until `split_header` is called.
    - `index_count`: the number of first columns that are a frame's index or an object's keys.
    - `delimiter`: that of CSV, whose cells are all strings; else empty.
    - `path`: the table's place inside a JSON object, such as `result.rows`.
    - `is_dict`: whether the items are a dict's keys with their values.
    """

    rows: Sequence[Sequence[Any]]
    numbers: Sequence[int]
    format_location: Callable[[int], str] = "entry {}".format
    labels: Sequence[Label] = ()
    header_location: str = "the list"
    index_count: int = 0
    delimiter: str = ""
    path: str = ""
    is_dict: bool = False

    @classmethod
    def from_rows(
        cls, rows: Iterable[Sequence[Any]], names: Iterable[object] = (), index_count: int = 0
    ) -> InputTable:
        """Number these rows from 1. Raises `TooLarge`."""
        collected = collect_rows(rows)
        labels = [make_label(name) for name in names]
        return cls(collected, range(1, len(collected) + 1), labels=labels, index_count=index_count)

    @classmethod
    def from_items(cls, items: Iterable[Any]) -> InputTable:
        """Make a row of each item. Raises `TooLarge`."""
        return cls.from_rows((item,) for item in items)

    @classmethod
    def from_dict(cls, data: Any) -> InputTable:
        """Make a row of each key with its value. Raises `TooLarge`."""
        return replace(cls.from_items(data.items()), is_dict=True)

    @classmethod
    def from_records(cls, records: Sequence[Mapping[Any, Any]], index_count: int = 0) -> InputTable:
        """Make a column of each name in a list of dicts. Raises `InvalidInput`."""
        names = dict.fromkeys(name for record in records for name in record)
        if None in names:  # `csv.DictReader` puts further cells there
            number = next(n for n, record in enumerate(records, 1) if None in record)
            raise InvalidInput(
                f"entry {number} has more values than the header", hint="write 1000, not 1,000"
            )
        if len(names) > MAX_COLUMNS:
            raise InvalidInput(
                f"the entries have {len(names):,} different names, expected at most {MAX_COLUMNS}",
                hint='use the same names in each entry, as in {"key": ..., "value": ...}',
            )
        rows = ([record.get(name, ABSENT) for name in names] for record in records)
        return cls.from_rows(rows, names, index_count)

    @cached_property
    def names(self) -> list[str]:
        """The name of each column. It is empty if pandas or a spreadsheet only numbered it."""
        names = (" ".join(label).strip() for label in self.labels)
        return [re.sub(r"(?i)^(\d\d?|unnamed: \d+|column ?\d+|_\d+)$", "", name) for name in names]

    def locate(self, row: int) -> str:
        """Say where the user finds a row, such as `line 3`."""
        return self.format_location(self.numbers[row])

    def read_column(self, index: int, rows: slice = slice(None)) -> list[Any]:
        """Return a column's cells. A row that ends before it gives `ABSENT`."""
        return [cells[index] if index < len(cells) else ABSENT for cells in self.rows[rows]]

    def select_rows(self, rows: Iterable[int]) -> InputTable:
        """Return the table with only these rows."""
        kept = list(rows)
        return replace(
            self, rows=[self.rows[n] for n in kept], numbers=[self.numbers[n] for n in kept]
        )

    def select_columns(self, indices: Sequence[int]) -> InputTable:
        """Return the table with only these columns, which must be in ascending order."""
        return replace(
            self,
            rows=[[cells[n] for n in indices if n < len(cells)] for cells in self.rows],
            labels=[self.labels[n] for n in indices if n < len(self.labels)],
            index_count=sum(n < self.index_count for n in indices),
        )

    def split_header(self, candidates: Iterable[int], score: Callable[[str], int]) -> InputTable:
        """Take one of these rows of CSV as the header, and drop the titles above it.

        A row of several cells wins over a title, and then the first whose cells `score` highest.
        """

        def rank(row: int) -> tuple[bool, int, int]:
            filled = list(filter(None, self.rows[row]))
            return len(filled) > 1, sum(map(score, filled)), len(filled)

        if (header := max(candidates, key=rank, default=None)) is None:
            return self
        return replace(
            self,
            rows=self.rows[header + 1 :],
            numbers=self.numbers[header + 1 :],
            labels=[(name,) for name in self.rows[header]],
            header_location=self.locate(header),
        )

    def check_width(self, width: int, is_empty: Callable[[Any], bool]) -> None:
        """Raise `InvalidInput` for a row with further cells, which a comma in a number causes."""
        for row, cells in enumerate(self.rows):
            if len(cells) > width and not all(map(is_empty, cells[width:])):
                raise InvalidInput(
                    f"{self.locate(row)}: got {len(cells)} values, expected {width}",
                    hint="name each column in the header; and write 1000, not 1,000",
                )

    def match_columns(self, selector: object) -> list[int]:
        """Return the columns with this name; or with these names, in several rows of a header."""
        parts = selector if isinstance(selector, tuple | list) else (selector,)
        wanted = {_fold(str(part)) for part in parts}
        named = [(index, label) for index, label in enumerate(self.labels) if any(label)]
        return (
            [index for index, label in named if label == (selector,)]
            or [index for index, label in named if wanted == {_fold(" ".join(label))}]
            or [index for index, label in named if wanted <= _list_spellings(label)]
        )

    def find_column(self, selector: object, argument: str) -> int:
        """Return the column with this name, or at this position from 0. Raises `InvalidInput`."""
        matches = self.match_columns(selector)
        if len(matches) == 1:
            return matches[0]
        columns = range(self.index_count, len(self.labels))
        is_position = isinstance(selector, Integral) and not isinstance(selector, bool)
        if not matches and is_position and -len(columns) <= int(str(selector)) < len(columns):
            return columns[int(str(selector))]
        suggestion = (
            "" if matches else suggest_nearest_name(str(selector), filter(None, self.names))
        )
        raise InvalidInput(
            f"{argument}: {len(matches)} columns are named {format_input(selector)}, expected one",
            hint=suggestion
            or f"choose one of {self.format_choices(matches or columns)}; "
            f"a position is from 0 to {len(columns) - 1}",
        )

    def format_choices(self, indices: Sequence[int]) -> str:
        """Return what a user can write to choose each of these columns."""
        names = [self.names[index] for index in indices[:20]]
        return ", ".join(
            format_input(name, 40)
            if name and names.count(name) == 1
            else str(index - self.index_count)
            for index, name in zip(indices, names, strict=False)
        )


def _fold(name: str) -> str:
    return clean_pasted_text(name).casefold()


def _list_spellings(label: Label) -> set[str]:
    return {_fold(name) for name in (*label, " ".join(label[::-1]), str(label))}


def make_label(name: object) -> Label:
    """Convert the name of a column or of an index, which has several parts in a MultiIndex."""
    parts = name if isinstance(name, tuple | list) else [name]
    return tuple("" if part is None else str(part) for part in parts)


def collect_rows[Row](rows: Iterable[Row]) -> list[Row]:
    """Return the rows as a list. Raises `TooLarge`, also if they never end."""
    collected = list(islice(rows, MAX_ROWS + 1))
    if len(collected) > MAX_ROWS:
        raise TooLarge(
            f"got more than {MAX_ROWS:,} rows",
            hint="pass fewer rows; an action can add further entries to a map",
        )
    return collected


def is_missing_cell(cell: object) -> bool:
    """Whether a cell is None, or one of pandas' marks for a missing value."""
    is_nan = isinstance(cell, float) and cell != cell  # noqa: PLR0124
    return cell is None or cell is ABSENT or is_nan or type(cell).__name__ in {"NAType", "NaTType"}


def is_blank_cell(cell: object) -> bool:
    """Whether a cell is missing, or an empty string."""
    return not cell if isinstance(cell, str) else is_missing_cell(cell)


def is_row_numbering(cells: Iterable[object], start: int = 0) -> bool:
    """Whether cells count from `start`, as the index and the columns that pandas numbers do."""
    return all(str(cell) == str(number) for number, cell in enumerate(cells, start))


def split_words(name: str) -> list[str]:
    """Return the words of a name such as `sqrtPriceX96`, in lower case and without digits."""
    return re.findall(r"[^\W\d_]+", re.sub(r"(?<=[a-z])(?=[A-Z])", " ", name[:100]).lower())


def normalize_name(name: str) -> str:
    """Remove case, spaces and punctuation from a name."""
    return re.sub(r"[\W_]", "", name.lower())
