"""A cache of limited size that deletes the least recently used (LRU) entries first."""

from __future__ import annotations

from collections import OrderedDict


class Bounded[K, V]:
    """An LRU cache. The sizes of its entries add up to `max_size` at most.

    An entry has size 1, unless `put` is given another size. `get`, `put` and `setdefault` count as
    a use of an entry; `in` and `values` do not.
    """

    def __init__(self, max_size: int) -> None:
        self._max_size = max_size
        self._entries: OrderedDict[K, tuple[V, int]] = OrderedDict()
        self._size = 0

    def __len__(self) -> int:
        return len(self._entries)

    def __contains__(self, key: K) -> bool:
        return key in self._entries

    def get(self, key: K) -> V | None:
        """Return the value, or None if it is not in the cache."""
        entry = self._entries.get(key)
        if entry is None:
            return None
        self._entries.move_to_end(key)
        return entry[0]

    def put(self, key: K, value: V, size: int = 1) -> None:
        """Store an entry of this size, unless it is larger than the whole cache."""
        if size > self._max_size:
            return
        old = self._entries.pop(key, None)
        self._size += size - (old[1] if old else 0)
        self._entries[key] = (value, size)
        while self._size > self._max_size:
            _, (_, freed) = self._entries.popitem(last=False)
            self._size -= freed

    def setdefault(self, key: K, default: V) -> V:
        """Return the value. If it is not in the cache, store and return `default`."""
        if key not in self._entries:
            self.put(key, default)
            return default
        self._entries.move_to_end(key)
        return self._entries[key][0]

    def values(self) -> list[V]:
        """Return all values, the least recently used first."""
        return [value for value, _ in self._entries.values()]

    def clear(self) -> None:
        """Delete all entries."""
        self._entries.clear()
        self._size = 0
