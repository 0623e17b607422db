"""Python's lists, dicts and sets, with items and keys that may be unknown."""

# ruff: noqa: D102 -- these are the methods of Python's own containers
from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from grail.contract.app_class.utxo_classes import SATS
from grail.contract.datatypes.values import NOBODY
from grail.verification import loops, numbers
from grail.verification.numbers import Cond, Num
from grail.verification.paths import PathRefused, Unreadable, check_owned, decide_branch, mark_owned
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term
from grail.verification.values import Modelled, SymbolicId, build_equality, is_constant, is_sequence


def resolve_index(index: object, count: int) -> int:
    """Branch on an index, and return it as a position from 0 on. Refuses one that is outside."""
    term = numbers.peek_number(index).term
    start = int(max(-count, min(term.low, count)))
    stop = int(min(count, term.high + 1))
    for candidate in range(start, stop):
        if decide_branch(t.equal(term, t.integer(candidate))):
            return candidate % count
    raise PathRefused


def resolve_slice(ends: slice, count: int) -> slice:
    """Branch on the ends of a slice of `count` items, and return a slice with constant ends."""
    return slice(_resolve_end(ends.start, count), _resolve_end(ends.stop, count), ends.step)


def _resolve_end(end: object, count: int) -> object:
    if is_constant(end):
        return end
    term = numbers.peek_number(end).term
    # Python treats all ends beyond one side of the sequence alike.
    for candidate in range(-count - 1, count):
        if candidate >= term.low and decide_branch(t.at_most(term, t.integer(candidate))):
            return candidate
    return count


class SymbolicSequence(Modelled):
    """The operations of a list, a tuple or a range."""

    WHAT = "a list"

    def __init__(self, items: Any) -> None:
        self._items = items

    def _get_mutable_items(self) -> Any:
        check_owned(self._items)
        return self._items

    def item(self, key: object) -> Any:
        if isinstance(key, slice):
            return mark_owned(self._items[resolve_slice(key, len(self._items))])
        return self._items[resolve_index(key, len(self._items))]

    def set_item(self, key: object, value: object) -> None:
        self._get_mutable_items()[resolve_index(key, len(self._items))] = value

    def delete(self, key: object) -> None:
        self.do_pop(key)

    def contains(self, value: object) -> Term:
        if type(self._items) is range and self._items.step == 1:
            return t.within(numbers.peek_number(value).term, self._items)
        return loops.has_item(loops.iter_items(self._items), value)

    def length(self) -> int:
        return len(self._items)

    def do_index(self, value: object, /) -> int:
        for index, item in enumerate(loops.iter_items(self._items)):
            if decide_branch(build_equality(item, value)):
                return index
        raise PathRefused

    def do_count(self, value: object, /) -> Num:
        return loops.sum_of(
            Cond(build_equality(item, value)) for item in loops.iter_items(self._items)
        )

    def do_append(self, value: object, /) -> None:
        self._get_mutable_items().append(value)

    def do_extend(self, values: Any, /) -> None:
        # A list that extends itself is copied first, or the loop would never end.
        items = list(self._items) if values is self._items else loops.iter_items(values)
        for item in items:
            self.do_append(item)

    def do_pop(self, index: object = -1, /) -> Any:
        return self._get_mutable_items().pop(resolve_index(index, len(self._items)))

    def do_copy(self) -> Any:
        return mark_owned(self._items.copy())


def _check_key(key: object) -> None:
    """Raise `Unreadable` if an equal key could have another hash."""
    numbers.check_plain(key)
    if isinstance(key, tuple) and is_sequence(key):
        for part in key:
            _check_key(part)
    elif (
        type(key) is bytes
        or (isinstance(key, SymbolicId) and key.is_bytes)
        or not (is_constant(key) or key is NOBODY or type(key) in {Num, Cond, SymbolicId})
    ):
        raise Unreadable("this value as a key")


def _keys_equal(left: object, right: object) -> Term:
    return (
        t.boolean(left is right) if left is SATS or right is SATS else build_equality(left, right)
    )


class SymbolicSet(Modelled):
    """A set. Its keys differ on this path. Nothing can loop over it, since its order is unknown."""

    WHAT = "a set"

    def __init__(self, keys: Iterable[Any] = ()) -> None:
        self.keys = list(keys)

    def find(self, key: object) -> int | None:
        """Branch on where a key is."""
        _check_key(key)
        for index, candidate in enumerate(loops.iter_items(self.keys)):
            if decide_branch(_keys_equal(candidate, key)):
                return index
        return None

    def contains(self, value: object) -> Term:
        _check_key(value)
        return t.or_(*(_keys_equal(key, value) for key in self.keys))

    def length(self) -> int:
        return len(self.keys)

    def compare(self, op: str, other: object) -> Term:
        if type(self) is not SymbolicSet or type(other) is not SymbolicSet:
            self.raise_unsupported("a comparison")
        sizes_match = t.boolean(op == "le" or len(self.keys) == len(other.keys))
        return t.and_(sizes_match, *map(other.contains, self.keys))


def build_set(items: Iterable[Any]) -> SymbolicSet:
    """Return `set(items)`."""
    result = SymbolicSet()
    for item in items:
        if result.find(item) is None:
            result.keys.append(item)
    return result


class SymbolicDict(SymbolicSet):
    """A dict."""

    WHAT = "a dict"

    def __init__(self, keys: Iterable[Any] = (), values: Iterable[Any] = ()) -> None:
        super().__init__(keys)
        self.values = list(values)

    def items(self) -> Iterator[tuple[Any, Any]]:
        count = len(self.keys)

        def iter_pairs() -> Iterator[tuple[Any, Any]]:
            for index in range(count + 1):
                if len(self.keys) != count:
                    raise Unreadable("a dict that grows during a loop")
                if index < count:
                    yield self.keys[index], self.values[index]

        return iter_pairs()

    def item(self, key: object) -> Any:
        if (index := self.find(key)) is None:
            raise PathRefused
        return self.values[index]

    def set_item(self, key: object, value: object) -> None:
        check_owned(self)
        if (index := self.find(key)) is None:
            self.keys.append(key)
            self.values.append(value)
        else:
            self.values[index] = value

    def stream(self) -> Iterator[Any]:
        return (key for key, _ in self.items())

    def do_get(self, key: object, default: object = None, /) -> Any:
        index = self.find(key)
        return default if index is None else self.values[index]

    def do_keys(self) -> loops.Bag:
        return loops.Bag(self.stream)

    def do_values(self) -> loops.Bag:
        return loops.Bag(lambda: (value for _, value in self.items()))

    def do_items(self) -> loops.Bag:
        return loops.Bag(self.items)


def build_dict(pairs: Iterable[Any]) -> SymbolicDict:
    """Return `dict(pairs)`."""
    result = mark_owned(SymbolicDict())
    for key, value in pairs:
        result.set_item(key, value)
    return result


def as_container(value: Any) -> Modelled:
    """Return the model of a value that has items."""
    if isinstance(value, Modelled):
        return value
    if is_sequence(value) or type(value) is range:
        return SymbolicSequence(value)
    if type(value) in {dict, set, frozenset}:
        _check_key(tuple(value))
    if type(value) is dict:
        return SymbolicDict(value, value.values())
    if type(value) in {set, frozenset}:
        return SymbolicSet(sorted(value, key=repr))
    raise Unreadable("the items of this value")
