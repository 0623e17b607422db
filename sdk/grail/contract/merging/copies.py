"""Checks that a merged copy of a quotient or a list acts as the original would.

Both can change: `tx.pay_in` rounds a quotient up under all its names. A merge makes a copy, which
misses a later change of the original, and the reverse. The merge then has to fork.
"""
# ruff: noqa: SLF001 -- the public names of a number belong to the app's author

from __future__ import annotations

import operator
from collections.abc import Callable, Container, Iterable
from functools import cache, partial
from itertools import combinations
from typing import Any, NamedTuple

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


class Choice(NamedTuple):
    """The copy that stands for the first of two lists where `yes` is 1, and else for the second."""

    yes: object
    sides: tuple[list[Any], list[Any]]
    copy: list[Any]


Snapshot = tuple[list[object], tuple[object, ...], Site]


class Frozen:
    """The lists that a run has merged, and their copies. None of them may change."""

    def __init__(self, shared: list[Snapshot]) -> None:
        """`shared` has the lists that stay frozen from one function of the call to the next."""
        self._shared, self._lists = shared, [*shared]
        self._choices: dict[int, tuple[int, Choice]] = {}

    def add(self, choices: Iterable[Choice], site: Site) -> None:
        """Note the present items of these lists."""
        for each in choices:
            self._lists += [(items, tuple(items), site) for items in (*each.sides, each.copy)]
            self._choices[id(each.copy)] = len(self._choices), each

    def keep_shared(self, left: Callable[[], Container[int]]) -> None:
        """Of the lists that are `left`, keep those frozen that are one list on some side."""

        @cache
        def may_be_one(*pair: int) -> bool:
            if pair[0] == pair[1]:
                return True
            (_, older), (_, newer) = sorted((self._choices.get(n, (-1,))[0], n) for n in pair)
            if newer not in self._choices:
                return False
            choice, others = self._choices[newer][1], [older, older]
            if older in self._choices and (twin := self._choices[older][1]).yes is choice.yes:
                others = [*map(id, twin.sides)]
            return any(map(may_be_one, map(id, choice.sides), others))

        ids = left() if self._choices else ()
        alive = {id(each[0]): each for each in self._lists if id(each[0]) in ids}
        for a, b in combinations(alive, 2):
            self._shared += [alive[a], alive[b]] if may_be_one(a, b) else []

    def check(self) -> None:
        """Raise `CannotMerge` if one of the lists has changed."""
        for now, items, site in self._lists:
            if len(now) != len(items) or not all(map(operator.is_, now, items)):
                raise CannotMerge([site], "a choice between lists, of which one is changed later")
