"""The plain data that a class reads: which values count as such, and whether they were edited."""

from __future__ import annotations

import numbers
import sys
from collections.abc import Iterator, Mapping
from typing import Any

from grail.contract.reflection.value_parts import get_type_package, is_table

SCALARS = (bool, int, float, str, bytes, type(None))
COLLECTIONS = (list, tuple, set, frozenset)


class Environment(Mapping[str, str]):
    """`os.environ` at a deploy.

    It may hold secrets. So no summary reads it, and a pickle has only the variables that the app's
    code names.
    """

    def __init__(self, variables: Mapping[str, str]) -> None:
        self._variables = dict(variables)

    def __getitem__(self, name: str) -> str:
        return self._variables[name.upper() if sys.platform == "win32" else name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._variables)

    def __len__(self) -> int:
        return len(self._variables)


def is_plain_data(value: Any, max_depth: int = 8) -> bool:
    """Whether a value has only numbers and strings, alone or in containers.

    A table of NumPy or pandas counts as plain, whatever its cells hold.
    """
    if is_table(value) and get_type_package(value) != "collections":
        return True
    if is_table(value) or type(value) is dict:
        if not isinstance(getattr(value, "default_factory", None), type | None):
            return False  # a pickle could not hold the function
        value = list(value.items() if isinstance(value, Mapping) else value)
    is_record = isinstance(value, tuple) and hasattr(value, "_fields")
    if type(value) in COLLECTIONS or is_record:
        return max_depth > 0 and all(is_plain_data(item, max_depth - 1) for item in value)
    is_numpy_scalar = isinstance(value, numbers.Number) and get_type_package(value) == "numpy"
    return type(value) in SCALARS or is_numpy_scalar


def make_comparable_copy(value: Any) -> object:
    """Return a copy of data that `==` compares as a whole, even if it is an array."""
    if is_table(value) and get_type_package(value) != "collections":
        parts = [*value.axes, value.to_numpy()] if hasattr(value, "axes") else [value]
        return repr([part.tolist() for part in parts])  # as a text, a NaN equals itself
    if isinstance(value, Mapping):
        return {key: make_comparable_copy(item) for key, item in value.items()}
    if isinstance(value, list | tuple) or is_table(value):
        return list(map(make_comparable_copy, value))
    return frozenset(value) if isinstance(value, set) else value
