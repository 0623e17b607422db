"""The plain data that a class reads: which values count as such, and whether they were edited."""

from __future__ import annotations

import numbers
from collections.abc import Mapping
from typing import Any

SCALARS = (bool, int, float, str, bytes, type(None))
COLLECTIONS = (list, tuple, set, frozenset)


def _get_type_package(value: object) -> str:
    return type(value).__module__.partition(".")[0]


def is_table(value: object) -> bool:
    """Whether a value is a container of `collections`, an array of NumPy, or a table of pandas."""
    return _get_type_package(value) in ("collections", "numpy", "pandas") and hasattr(
        value, "__setitem__"
    )


def is_plain_data(value: Any, max_depth: int = 8) -> bool:
    """Whether a value has only numbers and strings, alone or in containers.

    A table of NumPy or pandas counts as plain, whatever its cells hold.
    """
    if is_table(value) and _get_type_package(value) != "collections":
        return True
    if is_table(value) or type(value) is dict:
        if not isinstance(getattr(value, "default_factory", None), type | None):
            return False  # a pickle could not hold the function
        value = list(value.items() if isinstance(value, Mapping) else value)
    is_record = isinstance(value, tuple) and hasattr(value, "_fields")
    if type(value) in COLLECTIONS or is_record:
        return max_depth > 0 and all(is_plain_data(item, max_depth - 1) for item in value)
    is_numpy_scalar = isinstance(value, numbers.Number) and _get_type_package(value) == "numpy"
    return type(value) in SCALARS or is_numpy_scalar


def make_comparable_copy(value: Any) -> object:
    """Return a copy of data that `==` compares as a whole, even if it is an array."""
    if is_table(value) and _get_type_package(value) != "collections":
        parts = [*value.axes, value.to_numpy()] if hasattr(value, "axes") else [value]
        return repr([part.tolist() for part in parts])  # as a text, a NaN equals itself
    if isinstance(value, Mapping):
        return {key: make_comparable_copy(item) for key, item in value.items()}
    if isinstance(value, list | tuple) or is_table(value):
        return list(map(make_comparable_copy, value))
    return frozenset(value) if isinstance(value, set) else value
