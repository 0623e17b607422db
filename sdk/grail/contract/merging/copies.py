"""Checks that a merged copy of a quotient or a list acts as the original would.

Both can change: `tx.pay_in` rounds a quotient up under all its names. A merge makes a copy, which
misses a later change of the original, and the reverse. The merge then has to fork.
"""
# ruff: noqa: SLF001 -- the public names of a number belong to the app's author

from __future__ import annotations

import operator
from collections.abc import Iterable
from functools import partial
from typing import Any

from grail.contract.merging.plan import CannotMerge, Site


class _Pair:
    """The uses of a quotient and of its copy."""

    def __init__(self, site: Site) -> None:
        self._site, self._is_rounded_up = site, False
        self._used: set[str] = set()

    def note(self, which: str, rounds_up: bool) -> None:
        self._used.add(which)
        self._is_rounded_up |= rounds_up
        if self._is_rounded_up and len(self._used) > 1:
            raise CannotMerge([self._site], "a quotient that has two names, and is rounded up")


def link(original: Any, copy: Any, site: Site) -> None:
    """Raise `CannotMerge` once both quotients are used, and one of them is rounded up."""
    pair = _Pair(site)
    copy._on_use += (*original._on_use, partial(pair.note, "copy"))
    original._on_use += (partial(pair.note, "original"),)


class Frozen:
    """The lists that a run has merged, and their copies. None of them may change."""

    def __init__(self) -> None:
        self._lists: list[tuple[list[object], tuple[object, ...], Site]] = []

    def add(self, lists: Iterable[list[object]], site: Site) -> None:
        """Note the present items of these lists."""
        self._lists += [(each, tuple(each), site) for each in lists]

    def check(self) -> None:
        """Raise `CannotMerge` if one of the lists has changed."""
        for now, items, site in self._lists:
            if len(now) != len(items) or not all(map(operator.is_, now, items)):
                raise CannotMerge([site], "a choice between lists, of which one is changed later")
