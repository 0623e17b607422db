"""The stored entries of a map, and snapshots of them that cost no copy."""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from operator import countOf
from typing import Any
from weakref import ref

from grail.contract.datatypes.maps.journal import MapShape, Numbers
from grail.contract.execution.plain.map_sizes import MapSizes

Content = Mapping[Numbers, Numbers]
"""The entries of a map, in the numbers that a chain stores. A set's value is 1, or 0 if removed.

Among the writes of a call, a key that leaves its map has the value ()."""

UNDO_LOG_SLACK = 64
"""An undo log may have this many rows more than its map has entries."""


def apply_map_writes(content: Content, writes: Content) -> dict[Numbers, Numbers]:
    """Return a copy of a map's entries, after these writes."""
    entries = {**content, **writes}
    for key, values in writes.items():
        if not values:
            del entries[key]
    return entries


class _UndoLog(list[tuple[Numbers, Numbers | None]]):
    """The keys that were written to `entries`, each with its value before. None is absent."""

    entries: Stored
    has_removals = False


class Stored(dict[Numbers, Numbers]):
    """The entries of a map that many calls use. It keeps its order and sizes once they are read.

    Only `write` may change it.
    """

    _sorted: list[Numbers] | None = None
    _sizes: MapSizes | None = None
    _undo: ref[_UndoLog] | None = None

    def sorted_keys(self) -> Sequence[Numbers]:
        """Return the keys in their order."""
        if self._sorted is None:
            self._sorted = sorted(self)
        return self._sorted

    def measure_sizes(self, shape: MapShape) -> MapSizes:
        """Return the sizes of the map and its inner maps. Only the first call reads all entries."""
        if self._sizes is None:
            sizes = MapSizes(shape)
            for key, values in self.items():
                sizes.record_write(key, None, values)
            self._sizes = sizes
        return self._sizes

    def write(self, writes: Content) -> None:
        """Store what a call has written. After an interrupt, a second call completes the first."""
        if self._undo is not None:
            self._record_undo(writes)
        if (sizes := self._sizes) is not None:
            self._sizes = None
            for key, values in writes.items():
                sizes.record_write(key, self.get(key), values)
        if (keys := self._sorted) is not None:
            self._sorted = None
            for key, values in writes.items():
                if values and key not in self:
                    insort(keys, key)
                elif not values and key in self:
                    del keys[bisect_left(keys, key)]
        for key, values in writes.items():
            if values:
                self[key] = values
            else:
                self.pop(key, None)
        self._sorted = keys
        self._sizes = sizes

    def open_undo_log(self) -> _UndoLog:
        """Return the log of the writes to come. It is kept only while a snapshot refers to it."""
        log = None if self._undo is None else self._undo()
        if log is None:
            log = _UndoLog()
            log.entries = self
            self._undo = ref(log)
        return log

    def _record_undo(self, writes: Content) -> None:
        log = None if self._undo is None else self._undo()
        if log is None:
            self._undo = None
        elif len(log) > len(self) + UNDO_LOG_SLACK:  # a copy now takes less memory than the log
            log.entries = Stored(self)
            self._undo = None
        else:
            log.has_removals = log.has_removals or not all(writes.values())
            log.extend([(key, self.get(key)) for key in writes])

    def __getstate__(self) -> None:
        return None


class Snapshot(Mapping[Numbers, Numbers]):
    """A map's entries as they are now, with `writes` on top. Later writes do not change them."""

    def __init__(self, stored: Stored, writes: Content | None = None) -> None:
        self._log = stored.open_undo_log()
        self._seen = len(self._log)
        self._size = len(stored)
        self._differing: dict[Numbers, Numbers | None] = {**(writes or {})}
        self._added = [key for key, row in self._differing.items() if row and key not in stored]
        self._gone = sum(not row and key in stored for key, row in self._differing.items())
        self._sorted: list[Numbers] | None = None

    def _refresh_overrides(self) -> Mapping[Numbers, Numbers | None]:
        log = self._log
        if self._seen < len(log):
            for key, old_row in log[self._seen :]:
                self._differing.setdefault(key, old_row)
            self._seen = len(log)
        return self._differing

    def __getitem__(self, key: Numbers) -> Numbers:
        if not (row := self._refresh_overrides().get(key, self._log.entries.get(key))):
            raise KeyError(key)
        return row

    def __iter__(self) -> Iterator[Numbers]:
        if self._gone or self._log.has_removals:
            entries = {**self._log.entries, **self._refresh_overrides()}
            return iter([key for key, values in entries.items() if values])
        return iter([*islice(self._log.entries, self._size), *self._added])

    def __len__(self) -> int:
        return self._size + len(self._added) - self._gone

    def count_value(self, values: Numbers) -> int:
        """Return how many entries have this value, without looking each one up."""
        entries = self._log.entries
        count = countOf(entries.values(), values)
        for key, row in self._refresh_overrides().items():
            count += (row == values) - (entries.get(key) == values)
        return count

    def sorted_keys(self) -> Sequence[Numbers]:
        """Return the keys in their order."""
        has_same_keys = not (self._added or self._gone or self._log.has_removals)
        if has_same_keys and len(self._log.entries) == self._size:
            return self._log.entries.sorted_keys()
        if self._sorted is None:
            self._sorted = sorted(self)
        return self._sorted

    def measure_sizes(self, shape: MapShape) -> MapSizes:
        """Return the sizes of the map and its inner maps. They are valid until the next write."""
        entries = self._log.entries
        sizes = MapSizes(shape, entries.measure_sizes(shape))
        for key, values in self._refresh_overrides().items():
            sizes.record_write(key, entries.get(key), values)
        return sizes

    def __reduce__(self) -> tuple[Any, ...]:
        return Stored, ({**self},)
