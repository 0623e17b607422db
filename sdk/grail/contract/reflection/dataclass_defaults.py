"""Reads the defaults of a dataclass's fields, also after cloudpickle has copied the class."""

from __future__ import annotations

from dataclasses import MISSING


def is_missing(default: object) -> bool:
    """Return whether a field's `default` or `default_factory` is unset.

    cloudpickle copies `MISSING` with a notebook's dataclass, so `is MISSING` would be false.
    """
    return isinstance(default, type(MISSING))
