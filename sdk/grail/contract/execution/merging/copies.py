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

from grail.contract.execution.merging.plan import CannotMerge, Site


class _QuotientUses:
    """The uses of a quotient and of its copy."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._is_rounded_up = False
        self._used_roles: set[str] = set()

    def note(self, role: str, rounds_up: bool) -> None:
        self._used_roles.add(role)
        self._is_rounded_up |= rounds_up
        if self._is_rounded_up and len(self._used_roles) > 1:
            raise CannotMerge([self._site], "a quotient that has two names, and is rounded up")


def link_quotient_copy(original: Any, copy: Any, site: Site) -> None:
    """Raise `CannotMerge` once both quotients are used, and one of them is rounded up."""
    uses = _QuotientUses(site)
    copy._on_use += (*original._on_use, partial(uses.note, "copy"))
    original._on_use += (partial(uses.note, "original"),)


class MergedList(NamedTuple):
    """Two lists and their merged copy, which is the first if `selector` is 1, else the second."""

    selector: object
    sides: tuple[list[Any], list[Any]]
    copy: list[Any]


ListSnapshot = tuple[list[object], tuple[object, ...], Site]


class FrozenLists:
    """The lists that a run has merged, and their copies. None of them may change."""

    def __init__(self, shared: list[ListSnapshot]) -> None:
        """`shared` has the lists that stay frozen from one function of the call to the next."""
        self._shared = shared
        self._lists = list(shared)
        self._merged_lists: dict[int, tuple[int, MergedList]] = {}

    def add(self, merged_lists: Iterable[MergedList], site: Site) -> None:
        """Freeze these lists by recording their current items."""
        for merged_list in merged_lists:
            self._lists += [
                (items, tuple(items), site) for items in (*merged_list.sides, merged_list.copy)
            ]
            self._merged_lists[id(merged_list.copy)] = len(self._merged_lists), merged_list

    def _get_merge_index(self, list_id: int) -> int:
        """Return when a merge created this list, or -1 for a list that the method created."""
        return self._merged_lists[list_id][0] if list_id in self._merged_lists else -1

    def keep_aliased_lists(self, get_live_ids: Callable[[], Container[int]]) -> None:
        """Keep frozen those live lists that are aliases of each other on some side."""

        @cache
        def may_alias(first_id: int, second_id: int) -> bool:
            if first_id == second_id:
                return True
            older, newer = sorted((first_id, second_id), key=self._get_merge_index)
            if newer not in self._merged_lists:
                return False
            _, merged_list = self._merged_lists[newer]
            other_ids = [older, older]
            if older in self._merged_lists:
                _, sibling = self._merged_lists[older]
                if sibling.selector is merged_list.selector:  # both take the same side
                    other_ids = [id(side) for side in sibling.sides]
            return any(map(may_alias, map(id, merged_list.sides), other_ids))

        live_ids = get_live_ids() if self._merged_lists else ()
        live_snapshots = {
            id(snapshot[0]): snapshot for snapshot in self._lists if id(snapshot[0]) in live_ids
        }
        for a, b in combinations(live_snapshots, 2):
            if may_alias(a, b):
                self._shared += [live_snapshots[a], live_snapshots[b]]

    def check_unchanged(self) -> None:
        """Raise `CannotMerge` if one of the lists has changed."""
        for current_items, saved_items, site in self._lists:
            has_same_length = len(current_items) == len(saved_items)
            if not (has_same_length and all(map(operator.is_, current_items, saved_items))):
                raise CannotMerge([site], "a choice between lists, of which one is changed later")
