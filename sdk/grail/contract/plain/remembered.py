"""Keeps an app's class from remembering anything outside its fields.

A list of the class is shared by all previews, refused calls and copies of a simulation. On a chain,
only fields have state. So what a call changes elsewhere is put back after that call.
"""

from __future__ import annotations

import copy
from collections.abc import Iterable
from contextlib import suppress
from typing import Any

MAX_COMPARED = 1_000
"""Of a container with more entries, only the length is compared, so that tables cost no time."""


class Remembered:
    """The mutable containers that an app's functions can reach, and their first contents."""

    def __init__(self, named: Iterable[tuple[str, Any]]) -> None:
        self._all = [(name, live, copy.copy(live)) for name, live in named]
        small = [each for each in self._all if len(each[1]) <= MAX_COMPARED]
        self._live, self._saved = [each[1] for each in small], [each[2] for each in small]
        self._large = [live for _, live, _ in self._all if len(live) > MAX_COMPARED]
        self._lengths = [*map(len, self._large)]

    def restore(self) -> list[str]:
        """Put back what has changed, and return its names."""
        if _same(self._live, self._saved) and [*map(len, self._large)] == self._lengths:
            return []
        changed = [each for each in self._all if not _same(each[1], each[2])]
        for _, live, saved in changed:
            live.clear()
            (live.extend if hasattr(live, "extend") else live.update)(saved)
        return [name for name, _, _ in changed]


def _same(live: object, saved: object) -> bool:
    with suppress(ValueError):  # an item was replaced by an array, whose `==` is no bool
        return live == saved
    return False
