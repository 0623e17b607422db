"""The plain data that a class reads: which values count as such, and whether they were edited."""

from __future__ import annotations

import numbers
from collections.abc import Mapping
from typing import Any

SCALARS = (bool, int, float, str, bytes, type(None))
COLLECTIONS = (list, tuple, set, frozenset)


def _package(value: object) -> str:
    return type(value).__module__.partition(".")[0]


def is_table(value: object) -> bool:
    """Whether a value is a container of `collections`, an array of NumPy, or a table of pandas."""
    return _package(value) in ("collections", "numpy", "pandas") and hasattr(value, "__setitem__")


def is_data(value: Any, levels: int = 8) -> bool:
    """Whether a value has only numbers and texts, alone or in containers and tables."""
    if is_table(value) and _package(value) != "collections":
        return True
    if is_table(value) or type(value) is dict:
        if not isinstance(getattr(value, "default_factory", None), type | None):
            return False  # a pickle could not hold the function
        value = [*(value.items() if isinstance(value, Mapping) else value)]
    is_record = isinstance(value, tuple) and hasattr(value, "_fields")
    if type(value) in COLLECTIONS or is_record:
        return levels > 0 and all(is_data(each, levels - 1) for each in value)
    is_numpys = isinstance(value, numbers.Number) and _package(value) == "numpy"
    return type(value) in SCALARS or is_numpys


def content(value: Any) -> object:
    """Return a copy of data that `==` can compare. That of an array compares item by item."""
    if is_table(value) and _package(value) != "collections":
        parts = [*value.axes, value.to_numpy()] if hasattr(value, "axes") else [value]
        return repr([part.tolist() for part in parts])  # as a text, a NaN equals itself
    if isinstance(value, Mapping):
        return {key: content(each) for key, each in value.items()}
    if isinstance(value, list | tuple) or is_table(value):
        return [*map(content, value)]
    return frozenset(value) if isinstance(value, set) else value
