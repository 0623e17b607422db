"""The stored entries of a map, and snapshots of them that cost no copy."""

from __future__ import annotations

from bisect import insort
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Any
from weakref import ref

from grail.contract.maps.journal import Numbers

Content = Mapping[Numbers, Numbers]
"""The entries of a map, in the numbers that a chain stores. A set's value is 1, or 0 if removed."""

SHORT_LOG = 64
"""An undo log may have this many rows more than its map has entries."""


class _UndoLog(list[tuple[Numbers, Numbers | None]]):
    """The keys that were written to `entries`, each with its value before. None is absent."""

    entries: Stored


class Stored(dict[Numbers, Numbers]):
    """The entries of a map that many calls use. It keeps its keys sorted once a call needs that.

    Only `write` may change it, and no key is ever removed.
    """

    _sorted: list[Numbers] | None = None
    _undo: ref[_UndoLog] | None = None

    def sorted_keys(self) -> Sequence[Numbers]:
        """Return the keys in their order."""
        if self._sorted is None:
            self._sorted = sorted(self)
        return self._sorted

    def write(self, writes: Content) -> None:
        """Store what a call has written. After an interrupt, a second call completes the first."""
        if self._undo is not None:
            self._log(writes)
        if (keys := self._sorted) is not None:
            self._sorted = None
            for key in writes:
                if key not in self:
                    insort(keys, key)
        self.update(writes)
        self._sorted = keys

    def undo_log(self) -> _UndoLog:
        """Return the log of the writes to come. It is kept only while a snapshot refers to it."""
        if self._undo is None or (log := self._undo()) is None:
            log = _UndoLog()
            log.entries, self._undo = self, ref(log)
        return log

    def _log(self, writes: Content) -> None:
        log = None if self._undo is None else self._undo()
        if log is None:
            self._undo = None
        elif len(log) > len(self) + SHORT_LOG:  # a copy now takes less memory than the log
            log.entries, self._undo = Stored(self), None
        else:
            log.extend([(key, self.get(key)) for key in writes])

    def __getstate__(self) -> None:
        return None


class Snapshot(Mapping[Numbers, Numbers]):
    """A map's entries as they are now, with `writes` on top. Later writes do not change them."""

    def __init__(self, stored: Stored, writes: Content | None = None) -> None:
        self._log = stored.undo_log()
        self._seen, self._size = len(self._log), len(stored)
        self._differing: dict[Numbers, Numbers | None] = {**(writes or {})}
        self._added = [key for key in self._differing if key not in stored]
        self._sorted: list[Numbers] | None = None

    def __getitem__(self, key: Numbers) -> Numbers:
        log = self._log
        if self._seen < len(log):
            for written, before in log[self._seen :]:
                self._differing.setdefault(written, before)
            self._seen = len(log)
        if (found := self._differing.get(key, log.entries.get(key))) is None:
            raise KeyError(key)
        return found

    def __iter__(self) -> Iterator[Numbers]:
        return iter([*islice(self._log.entries, self._size), *self._added])

    def __len__(self) -> int:
        return self._size + len(self._added)

    def sorted_keys(self) -> Sequence[Numbers]:
        """Return the keys in their order."""
        if not self._added and len(self._log.entries) == self._size:
            return self._log.entries.sorted_keys()
        if self._sorted is None:
            self._sorted = sorted(self)
        return self._sorted

    def __reduce__(self) -> tuple[Any, ...]:
        return Stored, ({**self},)
