"""An append-only table that holds millions of rows in little memory."""

from __future__ import annotations

import pickle
from array import array
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import Any

from grail.storage.pickles import unpickle

Row = tuple[Any, ...]

CHUNK_ROWS = 2_048
"""Number of rows that are packed together."""

type PackedColumn = tuple[Any] | array[int] | bytes
"""A column of a chunk: its only value, an array of small integers, or else its pickle."""


class Log:
    """Rows of plain values. A row that is shorter than others may come back with Nones added."""

    def __init__(self) -> None:
        self._chunks: tuple[tuple[PackedColumn, ...], ...] = ()
        self._recent: list[Row] = []
        self._unpacked: tuple[int, Sequence[Row]] = (-1, ())

    def __len__(self) -> int:
        return len(self._chunks) * CHUNK_ROWS + len(self._recent)

    def put(self, index: int, row: Row) -> None:
        """Append a row as number `index`, unless the log has that row already."""
        recent = self._recent
        if len(self._chunks) * CHUNK_ROWS + len(recent) == index:
            recent.append(row)
        if len(recent) == CHUNK_ROWS:
            chunks = (*self._chunks, tuple(map(_pack_column, zip_longest(*recent))))
            self._chunks = chunks
            self._recent = []

    def __getitem__(self, index: int) -> Row:
        chunk, row = divmod(index, CHUNK_ROWS)
        if chunk == len(self._chunks):
            return self._recent[row]
        if self._unpacked[0] != chunk:
            self._unpacked = chunk, [*zip(*map(_unpack_column, self._chunks[chunk]), strict=True)]
        return self._unpacked[1][row]

    def __iter__(self) -> Iterator[Row]:
        return map(self.__getitem__, range(len(self)))

    def read_column(self, index: int) -> list[Any]:
        """Return the values at one index of all rows. Every row must have that index."""
        values: list[Any] = []
        for chunk in self._chunks:
            values += _unpack_column(chunk[index])
        return values + [row[index] for row in self._recent]

    def starts_with(self, other: Log, count: int) -> bool:
        """Whether both logs have the same first `count` rows. Shared chunks are not unpacked."""
        chunks, rest = divmod(count, CHUNK_ROWS)
        if count > len(self):
            return False
        pairs = enumerate(zip(self._chunks[:chunks], other._chunks, strict=False))
        first_different = next(
            (index for index, (own_chunk, other_chunk) in pairs if own_chunk != other_chunk), chunks
        )
        if first_different == len(self._chunks) == len(other._chunks):
            return self._recent[:rest] == other._recent[:rest]
        rows = range(first_different * CHUNK_ROWS, count)
        return all(a == b for index in rows for a, b in zip_longest(self[index], other[index]))

    def copy(self) -> Log:
        """Return a log with the same rows. Both share their packed chunks."""
        clone = Log()
        clone._chunks, clone._recent = self._chunks, [*self._recent]
        return clone

    def __getstate__(self) -> dict[str, object]:
        return {**vars(self), "_unpacked": (-1, ())}


def _pack_column(column: Row) -> PackedColumn:
    if column[0] == column[-1] and column.count(column[0]) == CHUNK_ROWS:
        return column[:1]
    try:
        return array("q", column)
    except (TypeError, OverflowError):
        return pickle.dumps(column)


def _unpack_column(column: PackedColumn) -> Sequence[Any]:
    if isinstance(column, bytes):
        values: Row = unpickle(column)  # an earlier release may have packed it
        return values
    return column * CHUNK_ROWS if isinstance(column, tuple) else column
