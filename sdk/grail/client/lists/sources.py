"""Turns a file, a pandas object or a Python collection into rows, each with its place."""

from __future__ import annotations

import csv
import io
import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from itertools import islice
from os import PathLike
from pathlib import Path
from typing import Any, NamedTuple

from grail.client.lists.json_tables import table_in
from grail.contract.secret import Secret
from grail.display.user_input import as_given, saved_json, saved_text
from grail.errors import InvalidInput, TooLarge

MAX_FILE = 32_000_000
"""Maximum number of bytes in a file with entries. No description holds more."""

MAX_ROWS = 1_000_000
"""Maximum number of rows that are read. No description holds more."""

MAX_COLUMNS = 100
"""Maximum number of names in a list of dicts."""

SAMPLE = 30
"""Number of rows from which the delimiter, the header and the types of columns are inferred."""

UNREADABLE = "\ufffd"
"""Stands for each byte above 127 in a file that is neither UTF-8 nor UTF-16."""

_DELIMITERS = ";\t,|"  # on a tie the semicolon wins, since "1,5" is a number in such files

_LOOSE_DELIMITERS = "= "
"""Airdrop tools also take `address=100` and `address 100`."""

_NOT_TEXT = {
    b"PK\x03\x04": "a workbook (.xlsx, .ods) or a ZIP file",
    b"\xd0\xcf\x11\xe0": "a workbook (.xls)",
    b"\x1f\x8b": "a gzip file",
    b"PAR1": "a Parquet file",
    b"%PDF": "a PDF file",
}


class Row(NamedTuple):
    """A row, and where the user finds it, such as `line 3`."""

    place: str
    cells: Sequence[Any]


class Form(Enum):
    """How rows are laid out."""

    TEXT = auto()
    """Cells of a CSV file. The first rows may be titles and a header."""

    NAMED = auto()
    """Cells under known names of columns, as in a DataFrame."""

    ITEMS = auto()
    """Each row has one cell: an item of a list, or a dict's key with its value."""


@dataclass(frozen=True)
class Source:
    """The rows of what a deployer gave.

    - `head`: the names of the columns, for `Form.NAMED`.
    - `may_be_empty`: whether a lack of rows can be meant, as that of `{}` can.
    """

    form: Form
    rows: list[Row]
    head: Row | None = None
    may_be_empty: bool = False
    doubts: list[str] = field(default_factory=list)
    delimiter: str = ","


@dataclass(frozen=True)
class Wanted:
    """What a source must give: `name` has entries of `keys` and `values` cells.

    `fits` says whether a row of texts could be an entry.
    """

    name: str
    keys: int
    values: int
    fits: Callable[[Sequence[str]], bool]


def source_of(given: Any, wanted: Wanted) -> Source:
    """Read the rows. Raises `InvalidInput` and `TooLarge`."""
    if isinstance(given, PathLike):
        return _of_file(_bytes_of(Path(given)), Path(given).suffix, wanted)
    if isinstance(given, io.IOBase):
        return _of_open_file(given, wanted)
    if hasattr(given, "iloc"):
        return _of_frame(given, wanted) if given.ndim == 2 else _of_series(given, wanted)
    if isinstance(given, str | bytes) or not isinstance(given, Iterable):
        expected = "a dict, a list of pairs" if wanted.values else "a list"
        is_file = isinstance(given, str) and re.search(r"\.\w{3,4}$", given)
        raise InvalidInput(
            f"got {as_given(given, 60)}, expected {expected}, a DataFrame or the Path of a file",
            hint=f"for a file, write Path({as_given(given, 60)})" if is_file else "",
        )
    return _of_collection(given, wanted)


def file_name(given: object) -> str:
    """The name of the file that was given, or an empty text."""
    name = given if isinstance(given, PathLike) else None
    name = getattr(given, "name", None) if isinstance(given, io.IOBase) else name
    return str(name) if isinstance(name, str | PathLike) else ""


def is_gap(cell: object) -> bool:
    """Whether a cell is None, or one of pandas' marks for a missing value."""
    is_nan = isinstance(cell, float) and cell != cell  # noqa: PLR0124
    return cell is None or is_nan or type(cell).__name__ in {"NAType", "NaTType"}


def _limited(rows: Iterable[Row]) -> list[Row]:
    found = [*islice(rows, MAX_ROWS + 1)]
    if len(found) > MAX_ROWS:
        raise TooLarge(f"got more than {MAX_ROWS:,} rows", hint="let an action add the entries")
    return found


# ----------------------------------------------------------------------------------------- files


def _bytes_of(path: Path) -> bytes:
    try:
        with path.open("rb") as file:
            return file.read(MAX_FILE + 1)
    except OSError as exc:
        raise InvalidInput(str(exc.strerror), hint="give the path of a CSV or JSON file") from exc


def _of_open_file(file: Any, wanted: Wanted) -> Source:
    try:
        read = file.read(MAX_FILE + 1)
    except (OSError, ValueError) as exc:  # it is closed, or was opened in another encoding
        raise InvalidInput(f"it cannot be read: {exc}", hint="give the file's Path") from exc
    raw = read.encode(errors="surrogateescape") if isinstance(read, str) else read
    return _of_file(raw, Path(file_name(file)).suffix, wanted)


def _of_file(raw: bytes, suffix: str, wanted: Wanted) -> Source:
    if len(raw) > MAX_FILE:
        raise TooLarge(
            f"more than {MAX_FILE:,} bytes",
            hint="delete the columns that are not used; in Python, you can also give a DataFrame",
        )
    text = _decoded(raw)
    if re.match(r'\s*\{\s*".*\}[ \t\r]*\n\s*\{', text):  # JSON Lines
        lines = filter(str.strip, text.split("\n"))
        return _of_json(saved_json(f"[{','.join(lines)}]".encode()), wanted)
    if suffix.lower() == ".json" or re.match(r'\s*(\{\s*["}]|\[\s*(["\[{]|[\d\s,.]*\]\s*$))', text):
        return _of_json(saved_json(raw), wanted)
    text, delimiter = _delimited(text, wanted)
    return Source(Form.TEXT, _limited(_split(text, delimiter)), delimiter=delimiter)


def _decoded(raw: bytes) -> str:
    """A file's text. A spreadsheet's code page is unknown, so only its ASCII can be trusted."""
    kind = next((kind for magic, kind in _NOT_TEXT.items() if raw.startswith(magic)), "")
    try:
        text = saved_text(raw).lstrip("\ufeff")
    except InvalidInput:
        text = raw.removeprefix(b"\xef\xbb\xbf").decode("ascii", "replace")
    if "\0" in text or (kind and UNREADABLE in text):
        raise InvalidInput(
            f"got {kind or 'bytes that are not text'}, expected CSV or JSON",
            hint='save the sheet as "CSV UTF-8"; in Python, you can also give a DataFrame',
        )
    return text.removesuffix("\x1a")  # the mark with which DOS ended a file


def _delimited(text: str, wanted: Wanted) -> tuple[str, str]:
    """The text of a CSV file's rows, and its delimiter."""
    if stated := re.match(r'"?sep=(.)"?(?=[\r\n])', text):  # Excel's way to name the delimiter
        return text[stated.end() :], stated[1]
    delimiter = _delimiter(text, wanted)
    lines = [line for line in text[: 1 << 16].splitlines()[:SAMPLE] if line.strip()]
    if wanted.values and not any(delimiter in line for line in lines[1:] or lines):
        whole = [line for line in lines if wanted.fits([line])]  # prices, such as 1 012.5
        lines = [line for line in lines if line not in whole]
        if len(whole) > 1:  # words around one column are titles, such as S&P 500
            lines = [line for line in lines if not any(map(str.isalpha, line))]
        for loose in _LOOSE_DELIMITERS:
            rows = ([cell.strip() for cell in line.split(loose) if cell] for line in lines)
            if any(len(cells) > 1 and wanted.fits(cells) for cells in rows):
                return text, loose
    return text, delimiter


def _delimiter(text: str, wanted: Wanted) -> str:
    """The delimiter that splits the largest share of the rows. A valid entry counts twice."""
    start = text[: 1 << 16]

    def score(delimiter: str) -> tuple[float, bool]:
        rows = []
        try:
            for row in islice(_split(start, delimiter), SAMPLE):
                rows.append(row.cells)  # noqa: PERF401 -- keeps the rows before an error
        except InvalidInput:
            pass
        split = [cells for cells in rows if len(cells) > 1]
        if wanted.keys + wanted.values == 1 and (delimiter == "|" or 2 * len(split) <= len(rows)):
            return 0, delimiter == ","  # in a single column, this character is part of a text
        share = (len(split) + sum(map(wanted.fits, split))) / (len(rows) or 1)
        return share, not split and delimiter == ","

    return max(_DELIMITERS, key=score)


def _split(text: str, delimiter: str) -> Iterator[Row]:
    """The rows that are not blank. Raises `InvalidInput`."""
    is_over = False

    def lines() -> Iterator[str]:
        nonlocal is_over
        yield from io.StringIO(text, newline="")
        is_over = True

    reader = csv.reader(lines(), delimiter=delimiter, skipinitialspace=delimiter != " ")
    unclosed, line = 'a quote (") is not closed, or a cell is too long', 1
    try:
        for cells in reader:
            if is_over:
                raise InvalidInput(f"line {line}: {unclosed}")
            if any(stripped := [cell.strip() for cell in cells if cell or delimiter != " "]):
                yield Row(f"line {line}", stripped)
            line = reader.line_num + 1
    except csv.Error as exc:
        raise InvalidInput(f"line {line}: {unclosed}") from exc


def _of_json(found: object, wanted: Wanted) -> Source:
    if isinstance(found, dict) and [*found] == [wanted.name] and wanted.values < 2:
        inner = found[wanted.name]
        found = inner if isinstance(inner, list | dict) else found
    if isinstance(found, dict) and wanted.values < 2 and (table := table_in(found, wanted.name)):
        path, rows = table
        source = _of_collection(rows, wanted)
        is_beside = path not in {"", wanted.name} and source.head is None
        doubts = [f"the entries are those under {as_given(path, 60)}"] * is_beside
        return replace(source, doubts=doubts)
    if not isinstance(found, list | dict):
        raise InvalidInput(f"got {json.dumps(found)[:60]}, expected a list or an object")
    return _of_collection(found, wanted)


# ---------------------------------------------------------------------------------------- pandas


def _of_frame(frame: Any, wanted: Wanted) -> Source:
    """The index counts if it is more than the numbers of the rows, and the columns are too few."""
    names, index = [str(name) for name in frame.columns], frame.index
    columns = [frame.iloc[:, at].tolist() for at in range(len(names))]
    is_counter = index.nlevels == 1 and index.name is None and index.dtype.kind == "i"
    if not is_counter and (len(names) < wanted.keys + wanted.values or any(index.names)):
        names = [*("key" if name is None else str(name) for name in index.names), *names]
        columns = [*(index.get_level_values(at).tolist() for at in range(index.nlevels)), *columns]
    labels = zip(index, zip(*columns, strict=True), strict=False)
    rows = (
        Row(f"row {at + 1} (index {as_given(label, 70)})", cells)
        for at, (label, cells) in enumerate(labels)
        if not all(map(is_gap, cells))
    )
    return Source(Form.NAMED, _limited(rows), Row("the DataFrame", names))


def _of_series(series: Any, wanted: Wanted) -> Source:
    if not wanted.values:
        return Source(Form.ITEMS, _numbered(series.tolist()))
    index, doubts = series.index, []
    if len(index) and series.name is not None and index.name is None and index.dtype.kind == "i":
        doubts.append(
            f"its keys are the row numbers of the column {as_given(series.name, 40)}. If that is "
            "meant, name the index: .rename_axis('key'). Else give the DataFrame with both columns"
        )
    pairs = zip(index.tolist(), series.tolist(), strict=True)
    return Source(Form.ITEMS, _numbered(pairs), doubts=doubts)


# ---------------------------------------------------------------------------- Python's own types


def _numbered(items: Iterable[Any]) -> list[Row]:
    return _limited(Row(f"entry {at}", (item,)) for at, item in enumerate(items, 1))


def _of_collection(given: Any, wanted: Wanted) -> Source:
    may_be_empty = not isinstance(given, Iterator)
    if hasattr(given, "line_num") and not hasattr(given, "fieldnames"):  # a `csv.reader`
        rows = (Row(f"line {given.line_num}", [c.strip() for c in cells]) for cells in given)
        return Source(Form.TEXT, _limited(row for row in rows if any(row.cells)))
    if hasattr(given, "items"):
        if not wanted.values:
            raise InvalidInput("got a dict, expected a list", hint="give only its keys, as a list")
        return Source(Form.ITEMS, _numbered(given.items()), may_be_empty=may_be_empty)
    rows_ = _numbered(given.tolist() if hasattr(given, "tolist") and given.ndim else given)
    items = [row.cells[0] for row in rows_]
    if items and all(isinstance(item, Mapping) for item in items) and _are_records(items, wanted):
        return _of_records(rows_)
    return Source(Form.ITEMS, rows_, may_be_empty=may_be_empty)


def _are_records(items: Sequence[Mapping[Any, Any]], wanted: Wanted) -> bool:
    """Whether dicts are the rows of a table. A dict can also be a seal: the parts of its secret."""
    return bool(wanted.values) or set(items[0]) != set(Secret.PARTS)


def _of_records(rows: list[Row]) -> Source:
    """A list of dicts, as `csv.DictReader` and JSON's exports give it."""
    names = dict.fromkeys(name for row in rows for name in row.cells[0])
    if len(names) > MAX_COLUMNS:
        raise InvalidInput(
            f"the entries have {len(names):,} different names, expected at most {MAX_COLUMNS}",
            hint='give each entry the same names, as in {"key": .., "value": ..}',
        )
    table = []
    for place, [record] in rows:
        if None in record:  # `csv.DictReader` puts further cells there
            raise InvalidInput(
                f"{place} has more values than the header", hint="write 1000, not 1,000"
            )
        if any(cell not in (None, "") for cell in record.values()):
            table.append(Row(place, [record.get(name) for name in names]))
    return Source(Form.NAMED, table, Row("the list", [*map(str, names)]))
