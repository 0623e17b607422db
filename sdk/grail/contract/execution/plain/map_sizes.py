"""Counts the entries of a set or a nested map as it changes, so that `len` and `in` read none."""

from __future__ import annotations

from collections import Counter
from itertools import pairwise

from grail.contract.datatypes.maps.journal import MapShape, Numbers


class MapSizes:
    """The size of a map and of each inner map. A prefix of a stored key names an inner map."""

    def __init__(self, shape: MapShape, base: MapSizes | None = None) -> None:
        """With a `base`, this object stores only the differences from it."""
        self._is_set = shape.is_set
        self._prefix_lengths = (0, *shape.levels[:-1])
        self._base = base
        self._stored_keys = Counter[Numbers]()
        self._lengths = Counter[Numbers]()

    def count_stored_keys(self, prefix: Numbers) -> int:
        """Return the number of keys below an inner map, including those that a set has lost."""
        inherited = self._base.count_stored_keys(prefix) if self._base else 0
        return inherited + self._stored_keys[prefix]

    def get_length(self, prefix: Numbers) -> int:
        """Return the `len` of an inner map, or of the whole map for the prefix ()."""
        inherited = self._base.get_length(prefix) if self._base else 0
        return inherited + self._lengths[prefix]

    def record_write(self, key: Numbers, old: Numbers | None, new: Numbers | None) -> None:
        """Count a key's change from one row to another. None and () mean that it is absent."""
        change = bool(new) - bool(old)
        prefixes = [key[:length] for length in self._prefix_lengths]
        for outer, inner in pairwise(prefixes):
            count = self.count_stored_keys(inner)
            _add_count(self._stored_keys, inner, change)
            _add_count(self._lengths, outer, bool(count + change) - bool(count))
        _add_count(self._lengths, prefixes[-1], self._is_entry(new) - self._is_entry(old))

    def _is_entry(self, row: Numbers | None) -> bool:
        return bool(row and (row[0] or not self._is_set))


def _add_count(counts: Counter[Numbers], prefix: Numbers, change: int) -> None:
    counts[prefix] += change
    if not counts[prefix]:
        del counts[prefix]
