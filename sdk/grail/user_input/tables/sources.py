"""Reads a file, a pandas object or a Python collection as a table."""

from __future__ import annotations

import io
import re
from collections.abc import Iterable
from os import PathLike
from pathlib import Path
from typing import Any

from grail.errors import InvalidInput, TooLarge
from grail.user_input.saved_files import decode_json_file
from grail.user_input.short_repr import format_input
from grail.user_input.tables.csv_text import read_csv_rows, read_csv_text
from grail.user_input.tables.objects import read_dict, read_list
from grail.user_input.tables.table import InputTable, TableSpec, is_row_numbering, make_label
from grail.user_input.text_files import decode_text

MAX_FILE_BYTES = 32_000_000
"""Maximum number of bytes in a file with a table. No description holds more."""

_BINARY_SIGNATURES = {
    b"PK\x03\x04": "a workbook (.xlsx, .ods) or a ZIP file",
    b"\xd0\xcf\x11\xe0": "a workbook (.xls)",
    b"\x1f\x8b": "a gzip file",
    b"PAR1\x15": "a Parquet file",
    b"%PDF-": "a PDF file",
}

_JSON = re.compile(r'\s*(\{\s*["}]|\[\s*(["\[{]|[\d\s,.]*\]\s*$))')
_JSON_LINES = re.compile(r'\s*\{\s*".*\}[ \t\r]*\n\s*\{')


def read_table(data: Any, spec: TableSpec) -> InputTable:
    """Read a path, an open file, a pandas object, a dict or any iterable of rows.

    Raises `InvalidInput` and `TooLarge`.
    """
    if isinstance(data, PathLike | io.IOBase):
        return _parse_file(_read_bytes(data), Path(get_file_name(data)).suffix, spec)
    if hasattr(data, "iloc"):
        return _read_frame(data if data.ndim == 2 else data.to_frame())
    if isinstance(data, dict):
        return read_dict(data, spec, may_wrap=spec.searches_dicts)
    if isinstance(data, str | bytes) or not isinstance(data, Iterable):
        expected = "a dict, a list of pairs" if spec.width > 1 else "a list"
        is_file = isinstance(data, str) and re.search(r"\.\w{3,4}$", data)
        raise InvalidInput(
            f"got {format_input(data, 60)}, expected {expected}, a DataFrame or the Path of a file",
            hint=f"for a file, write Path({format_input(data, 60)})" if is_file else "",
        )
    if hasattr(data, "line_num") and not hasattr(data, "fieldnames"):  # a `csv.reader`
        return read_csv_rows((data.line_num, cells) for cells in data)
    if hasattr(data, "items"):
        return InputTable.from_dict(data)
    if hasattr(data, "tolist") and getattr(data, "ndim", None) != 0:  # an array, and no scalar
        return read_list(data.tolist())
    return read_list(data)


def get_file_name(data: object) -> str:
    """Return the name of the file that was given, or an empty string."""
    name = data if isinstance(data, PathLike) else None
    name = getattr(data, "name", None) if isinstance(data, io.IOBase) else name
    return str(name) if isinstance(name, str | PathLike) else ""


def _read_bytes(source: Any) -> bytes:
    try:
        if isinstance(source, PathLike):
            with Path(source).open("rb") as file:
                content = file.read(MAX_FILE_BYTES + 1)
        else:
            content = source.read(MAX_FILE_BYTES + 1)
    except (OSError, ValueError) as exc:  # an open file may be closed, or have another encoding
        reason = getattr(exc, "strerror", None) or f"it cannot be read: {exc}"
        raise InvalidInput(reason, hint="pass the path of a CSV or JSON file") from exc
    raw = content.encode(errors="surrogateescape") if isinstance(content, str) else content
    if len(raw) > MAX_FILE_BYTES:
        raise TooLarge(
            f"more than {MAX_FILE_BYTES:,} bytes",
            hint="delete the columns that are not used; in Python, you can also pass a DataFrame",
        )
    return raw


def _parse_file(raw: bytes, suffix: str, spec: TableSpec) -> InputTable:
    kind = next((kind for magic, kind in _BINARY_SIGNATURES.items() if raw.startswith(magic)), "")
    text = "" if kind else decode_text(raw, "the file", errors=spec.errors)
    if kind or "\0" in text:
        raise InvalidInput(
            f"got {kind or 'bytes that are not text'}, expected CSV or JSON",
            hint='save the sheet as "CSV UTF-8"; in Python, you can also pass a DataFrame',
        )
    text = text.lstrip("\ufeff").removesuffix("\x1a")  # DOS ended a file with this mark
    if _JSON_LINES.match(text):
        lines = filter(str.strip, text.split("\n"))
        text = f"[{','.join(lines)}]"
    elif suffix.lower() != ".json" and not _JSON.match(text):
        return read_csv_text(text, spec)
    document = decode_json_file(text.encode(), spec.parse_float)
    if isinstance(document, dict):
        return read_dict(document, spec, may_wrap=True)
    if not isinstance(document, list):
        raise InvalidInput(f"got {format_input(document, 60)}, expected a JSON list or object")
    return read_list(document)


def _read_frame(frame: Any) -> InputTable:
    """Read a DataFrame. Its index gives the first columns, unless it only counts the rows."""
    index = frame.index
    is_counter = index.name is None and index.dtype.kind == "i" and is_row_numbering(index)
    levels = [] if is_counter else [index.get_level_values(n) for n in range(index.nlevels)]
    columns = [*levels, *(frame.iloc[:, position] for position in range(frame.shape[1]))]
    rows = list(zip(*map(_list_cells, columns), strict=True))
    row_labels = index.tolist() if is_counter or len(levels) > 1 else [row[0] for row in rows]

    def format_location(row: int) -> str:
        return f"row {row + 1} (index {format_input(row_labels[row], 70)})"

    labels = [make_label(column.name) for column in columns]
    return InputTable(rows, range(len(rows)), format_location, labels, "the DataFrame", len(levels))


def _list_cells(column: Any) -> list[Any]:
    is_periods = str(column.dtype).startswith("period")
    return list((column.array.to_timestamp() if is_periods else column).tolist())
