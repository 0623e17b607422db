"""Selects the rows of a long table that a display shows."""

from __future__ import annotations

from collections.abc import Sequence

MAX_ROWS = 20
"""A longer table shows only its first and its last rows."""

FIRST_ROWS = 3
LAST_ROWS = 5


def select_ends[T](items: Sequence[T]) -> tuple[list[T], int]:
    """Return the items to show, and the number of items that are omitted after `FIRST_ROWS`.

    It reads only the items that it returns, so call it before you format them.
    """
    count = len(items)
    if count <= MAX_ROWS:
        return list(items), 0
    indexes = [*range(FIRST_ROWS), *range(count - LAST_ROWS, count)]
    return [items[index] for index in indexes], count - len(indexes)
