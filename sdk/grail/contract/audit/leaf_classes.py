"""Pairs the leaves of a type, or of stored values, with their traced classes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Any

from grail.contract.datatypes.composites.packed import Packed, list_leaf_classes


@lru_cache(maxsize=1024)
def get_leaf_classes(class_: Any, path: str = "") -> Mapping[str, Any]:
    """Return the traced class of each leaf of a type, by the leaf's path."""
    if not issubclass(class_, Packed):
        return {path: class_}
    paths = (leaf.path for leaf in class_.ABI.iter_leaves(None, path))
    return dict(zip(paths, list_leaf_classes(class_), strict=True))


def flatten_types(classes: Mapping[str, Any]) -> dict[str, Any]:
    """Replace each record among some named types by its leaves."""
    leaves: dict[str, Any] = {}
    for name, class_ in classes.items():
        leaves |= get_leaf_classes(class_, name)
    return leaves


def flatten_row(classes: Iterable[Any], row: Iterable[int]) -> Iterator[tuple[Any, int]]:
    """Yield the class and the stored number of each leaf of some values. Inside a None, it is 0."""
    for class_, stored in zip(classes, row, strict=True):
        if issubclass(class_, Packed):
            yield from _unpack_leaves(class_, stored)
        else:
            yield class_, stored


@lru_cache(maxsize=1024)  # most steps leave most records unchanged
def _unpack_leaves(class_: Any, stored: int) -> tuple[tuple[Any, int], ...]:
    numbers = (leaf.number or 0 for leaf in class_.ABI.iter_leaves(stored))
    return tuple(zip(get_leaf_classes(class_).values(), numbers, strict=True))
