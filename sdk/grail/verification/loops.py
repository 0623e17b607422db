"""Iteration, also over maps and coins, which have any number of items in an unknown order."""

# ruff: noqa: D102 -- `Modelled` explains the methods
from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import EnumType, Flag
from functools import partial
from typing import Any

from grail.contract.audit.vacuity.names import ActionName
from grail.verification import numbers, paths
from grail.verification.numbers import Num, NumberKind
from grail.verification.paths import Unreadable
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term, Terms
from grail.verification.values import Modelled, build_equality, is_sequence


@dataclass(eq=False)
class Spread:
    """Stands for many items: for each key with the `guard`, those of the one case that holds."""

    keys: Terms
    guard: Term
    cases: Sequence[tuple[Term, Sequence[Any]]]


def make_key_variables(sorts: Iterable[str]) -> Terms:
    """Return variables that no other loop has."""
    return tuple(t.bound(sort, paths.count_step()) for sort in sorts)


def spread(
    sorts: Iterable[str], guard: Callable[[Terms], Term], item: Callable[[Terms], Any]
) -> Iterator[Any]:
    """Yield a `Spread` with an item for each key that has the guard."""
    keys = make_key_variables(sorts)
    all_keys = Spread(keys, guard(keys), [(t.TRUE, [keys])])
    return flat_map(lambda key: [item(key)], [all_keys])


def flat_map(function: Callable[[Any], Iterable[Any]], items: Iterable[Any]) -> Iterator[Any]:
    """Yield the results of a function for each item. An error for any key is an error of all."""

    def run(many: Spread, inner: Sequence[Any]) -> list[Any]:
        path = paths.current()
        if set(many.keys) & set(path.keys):
            raise Unreadable("a loop over a list of unknown length inside a loop over that list")
        path.keys += many.keys
        return list(flat_map(function, inner))

    for item in items:
        if not isinstance(item, Spread):
            yield from function(item)
            continue
        cases = []
        for test, inner in item.cases:
            branches = paths.explore(partial(run, item, inner), is_inner=True)
            has_result = paths.any_of([path.facts for path, _ in branches])
            paths.require_fact(t.for_all(item.keys, item.guard, t.implies(test, has_result)))
            cases += [(t.and_(test, *path.facts), results) for path, results in branches]
        yield Spread(item.keys, item.guard, cases)


def stream(value: Any) -> Iterator[Any]:
    """Return `iter(value)`. An item may be a `Spread`."""
    if isinstance(value, Modelled):
        return value.stream()
    if isinstance(value, EnumType | Flag):
        numbers.check_ordinary(value if isinstance(value, EnumType) else type(value))
    elif not is_sequence(value) and type(value) not in {range, str, ActionName, bytes, dict}:
        raise Unreadable("a loop over this value")
    return map(_count_item, value)


def _count_item(item: object) -> Any:
    paths.count_step()
    return item


def iter_items(value: object) -> Iterator[Any]:
    """Return `iter(value)`, for a known number of items."""
    return map(require_single, stream(value))


def require_single(item: object) -> Any:
    """Return an item of a stream. Raises `Unreadable` for a `Spread`."""
    if isinstance(item, Spread):
        raise Unreadable("this use of a whole map or of all coins: use sum, all, any or len")
    return item


def _fold_stream(
    items: Iterable[Any], join: Callable[..., Term], loop: Callable[..., Term]
) -> Term:
    def fold_item(item: Spread | Term) -> Term:
        if isinstance(item, Term):
            return item
        body = None
        for test, inner in item.cases[::-1]:
            value = _fold_stream(inner, join, loop)
            body = value if body is None else t.choice(test, value, body)
        return loop(item.keys, item.guard, body or join())

    return join(*map(fold_item, items))


def all_of(test: Callable[[Any], Term], items: Iterable[Any]) -> Term:
    """Return whether all items of a stream pass a test."""
    return _fold_stream(flat_map(lambda item: [test(item)], items), t.and_, t.for_all)


def sum_of(items: Iterable[Any]) -> Num:
    """Return the sum of a stream in an invariant."""
    kinds = {NumberKind.PLAIN}

    def addend(item: object) -> list[Term]:
        kinds.add(numbers.use_number(item).kind)
        return [numbers.use_number(item).term]

    result = Num(_fold_stream(flat_map(addend, items), t.add, t.total), NumberKind.PLAIN)
    if len(kinds) > 1:  # whether the sum is a number of the app would depend on the count
        raise Unreadable("a sum of results of where() and the like: use Python's own operators")
    return result


def has_item(items: Iterable[Any], value: object) -> Term:
    """Return whether a stream has an equal item."""
    return t.not_(all_of(lambda item: t.not_(build_equality(item, value)), items))


class Bag(Modelled):
    """A list of unknown length, or a view of a map."""

    WHAT = "a whole map or of all coins"

    def __init__(self, items: Callable[[], Iterable[Any]]) -> None:
        self._items = items

    def stream(self) -> Iterator[Any]:
        return iter(self._items())

    def contains(self, value: object) -> Term:
        return has_item(self.stream(), value)

    def length(self) -> Num | int:
        items = list(flat_map(lambda _: [1], self.stream()))
        return sum_of(items) if any(isinstance(item, Spread) for item in items) else len(items)


def collect_stream(items: Iterable[Any], kind: type = list) -> Any:
    """Return a stream as a list or a tuple, or as a `Bag` if its length is unknown."""
    elements = list(items)
    is_open = any(isinstance(item, Spread) for item in elements)
    return Bag(lambda: elements) if is_open else paths.mark_owned(kind(elements))


class Lazy(Modelled):
    """An iterator. Reading it changes it, so only the run that has made it can read it."""

    WHAT = "an iterator"

    def __init__(self, items: Iterator[Any]) -> None:
        self._items = items
        self._reader: object = None
        paths.mark_owned(self)

    def stream(self) -> Iterator[Any]:
        paths.check_owned(self)
        reader = object()
        while self._reader in {None, reader}:
            item = next(self._items, reader)  # `reader` also marks the end
            if item is reader:
                return
            if isinstance(item, Spread):  # this reader may stop at any of its items
                self._reader = reader
            yield item
        self.raise_unsupported("a second use")
