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

    def __init__(self, named_containers: Iterable[tuple[str, Any]]) -> None:
        self._all = [
            (name, container, copy.copy(container)) for name, container in named_containers
        ]
        small_entries = [entry for entry in self._all if len(entry[1]) <= MAX_COMPARED]
        self._live = [entry[1] for entry in small_entries]
        self._saved = [entry[2] for entry in small_entries]
        self._large = [container for _, container, _ in self._all if len(container) > MAX_COMPARED]
        self._lengths = [*map(len, self._large)]

    def restore(self) -> list[str]:
        """Restore the containers that have changed, and return their names."""
        if _are_equal(self._live, self._saved) and [*map(len, self._large)] == self._lengths:
            return []
        changed_entries = [entry for entry in self._all if not _are_equal(entry[1], entry[2])]
        for _, container, saved in changed_entries:
            container.clear()
            (container.extend if hasattr(container, "extend") else container.update)(saved)
        return [name for name, _, _ in changed_entries]


def _are_equal(current: object, saved: object) -> bool:
    with suppress(ValueError):  # an item was replaced by an array, whose `==` is no bool
        return current == saved
    return False
