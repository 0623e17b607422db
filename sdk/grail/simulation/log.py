"""An append-only table that holds millions of rows in little memory."""

from __future__ import annotations

import pickle
from array import array
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import Any, TypeAlias

Row = tuple[Any, ...]

CHUNK = 2_048
"""Number of rows that are packed together."""

Packed: TypeAlias = "tuple[Any] | array[int] | bytes"
"""A column of a chunk: its only value, an array of small integers, or else its pickle."""


class Log:
    """Rows of plain values. A row that is shorter than others may come back with Nones added."""

    def __init__(self) -> None:
        self._chunks: tuple[tuple[Packed, ...], ...] = ()
        self._recent: list[Row] = []
        self._unpacked: tuple[int, Sequence[Row]] = (-1, ())

    def __len__(self) -> int:
        return len(self._chunks) * CHUNK + len(self._recent)

    def put(self, at: int, row: Row) -> None:
        """Append a row as number `at`, unless the log has that row already."""
        recent = self._recent
        if len(self._chunks) * CHUNK + len(recent) == at:
            recent.append(row)
        if len(recent) == CHUNK:
            chunks = (*self._chunks, tuple(map(_packed, zip_longest(*recent))))
            self._chunks, self._recent = chunks, []

    def __getitem__(self, at: int) -> Row:
        chunk, row = divmod(at, CHUNK)
        if chunk == len(self._chunks):
            return self._recent[row]
        if self._unpacked[0] != chunk:
            self._unpacked = chunk, [*zip(*map(_unpacked, self._chunks[chunk]), strict=True)]
        return self._unpacked[1][row]

    def __iter__(self) -> Iterator[Row]:
        return map(self.__getitem__, range(len(self)))

    def column(self, at: int) -> list[Any]:
        """Return the values at one place of all rows. Every row must have that place."""
        found: list[Any] = []
        for chunk in self._chunks:
            found += _unpacked(chunk[at])
        return found + [row[at] for row in self._recent]

    def starts_with(self, other: Log, count: int) -> bool:
        """Whether both logs have the same first `count` rows. Shared chunks are not unpacked."""
        chunks, rest = divmod(count, CHUNK)
        if count > len(self):
            return False
        pairs = enumerate(zip(self._chunks[:chunks], other._chunks, strict=False))
        first = next((at for at, (ours, theirs) in pairs if ours != theirs), chunks)
        if first == len(self._chunks) == len(other._chunks):
            return self._recent[:rest] == other._recent[:rest]
        rows = range(first * CHUNK, count)
        return all(a == b for at in rows for a, b in zip_longest(self[at], other[at]))

    def copy(self) -> Log:
        """Return a log with the same rows. Both share their packed chunks."""
        made = Log()
        made._chunks, made._recent = self._chunks, [*self._recent]
        return made

    def __getstate__(self) -> dict[str, object]:
        return {**vars(self), "_unpacked": (-1, ())}


def _packed(column: Row) -> Packed:
    if column[0] == column[-1] and column.count(column[0]) == CHUNK:
        return column[:1]
    try:
        return array("q", column)
    except (TypeError, OverflowError):
        return pickle.dumps(column)


def _unpacked(column: Packed) -> Sequence[Any]:
    if isinstance(column, bytes):
        values: Row = pickle.loads(column)  # noqa: S301 -- `_packed` has made these bytes
        return values
    return column * CHUNK if isinstance(column, tuple) else column
