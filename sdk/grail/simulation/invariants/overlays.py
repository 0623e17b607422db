"""Collections that show a change without a copy, so that a check does not grow with the users."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any

from grail.contract.execution.plain.stored import Content, Snapshot, Stored

MIN_LAYER_SIZE = 256
"""Copying a smaller dict is faster than searching another layer."""


class Overlay[K, V](Mapping[K, V]):
    """A mapping after some keys were `removed`, and then others were `written`."""

    def __init__(self, base: Mapping[K, V], removed: Collection[K], written: Mapping[K, V]) -> None:
        self._base = base
        self._removed = removed
        self._written = written

    def __getitem__(self, key: K) -> V:
        is_changed = key in self._written or key in self._removed
        return self._written[key] if is_changed else self._base[key]

    def __iter__(self) -> Iterator[K]:
        kept = [key for key in self._base if key not in self._removed]
        return iter(dict.fromkeys([*kept, *self._written]))

    def __len__(self) -> int:
        return sum(1 for _ in self)


class ConvertedValues[K, V](Mapping[K, V]):
    """A mapping whose values are converted when they are read."""

    def __init__(self, base: Mapping[K, Any], convert: Callable[[Any], V]) -> None:
        self._base = base
        self._convert = convert

    def __getitem__(self, key: K) -> V:
        return self._convert(self._base[key])

    def __iter__(self) -> Iterator[K]:
        return iter(self._base)

    def __len__(self) -> int:
        return len(self._base)


class PendingMap(Snapshot):
    """An app's map with writes that are not applied yet."""

    def __init__(self, base: Stored | PendingMap, writes: Content) -> None:
        if isinstance(base, PendingMap):  # `before` writes on top of a call's writes
            writes = {**base.writes, **writes}
            base = base.stored
        super().__init__(base, writes)
        self.stored: Stored = base
        self.writes: Content = writes


def add_layer[K, V](base: Mapping[K, V], changes: dict[K, V]) -> Mapping[K, V]:
    """Return `base | changes`, which shares most entries with `base`.

    As in an LSM tree, each layer is over twice as large as the one above it. So there are few
    layers, and a large one is seldom copied.
    """
    layers: list[Any] = list(base.maps) if isinstance(base, ChainMap) else [base]
    while layers and len(layers[0]) <= max(2 * len(changes), MIN_LAYER_SIZE):
        changes = {**layers.pop(0), **changes}
    return ChainMap(changes, *layers) if layers else changes
