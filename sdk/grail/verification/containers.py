"""Python's lists, dicts and sets, with items and keys that may be unknown."""

# ruff: noqa: D102 -- these are the methods of Python's own containers
from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from grail.contract.held import SATS
from grail.contract.values import NOBODY
from grail.verification import loops, numbers
from grail.verification.numbers import Cond, Num
from grail.verification.paths import Refused, Unreadable, check_owned, decide, own
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term
from grail.verification.values import Id, Modelled, equals, is_constant, is_sequence


def position(index: object, count: int) -> int:
    """Branch on an index, and return it as a position from 0 on. Refuses one that is outside."""
    term = numbers.glanced(index).term
    for at in range(int(max(-count, min(term.low, count))), int(min(count, term.high + 1))):
        if decide(t.equal(term, t.integer(at))):
            return at % count
    raise Refused


class Items(Modelled):
    """The operations of a list, a tuple or a range."""

    WHAT = "a list"

    def __init__(self, items: Any) -> None:
        self._items = items

    def _changed(self) -> Any:
        check_owned(self._items)
        return self._items

    def item(self, key: object) -> Any:
        if isinstance(key, slice):
            return own(self._items[key])
        return self._items[position(key, len(self._items))]

    def set_item(self, key: object, value: object) -> None:
        self._changed()[position(key, len(self._items))] = value

    def delete(self, key: object) -> None:
        self.do_pop(key)

    def contains(self, value: object) -> Term:
        if type(self._items) is range and self._items.step == 1:
            return t.within(numbers.glanced(value).term, self._items)
        return loops.has_item(loops.each(self._items), value)

    def length(self) -> int:
        return len(self._items)

    def do_index(self, value: object, /) -> int:
        for at, each in enumerate(loops.each(self._items)):
            if decide(equals(each, value)):
                return at
        raise Refused

    def do_count(self, value: object, /) -> Num:
        return loops.sum_of(Cond(equals(each, value)) for each in loops.each(self._items))

    def do_append(self, value: object, /) -> None:
        self._changed().append(value)

    def do_extend(self, values: Any, /) -> None:
        for each in [*self._items] if values is self._items else loops.each(values):
            self.do_append(each)

    def do_pop(self, index: object = -1, /) -> Any:
        return self._changed().pop(position(index, len(self._items)))

    def do_copy(self) -> Any:
        return own(self._items.copy())


def _check_key(key: object) -> None:
    """Raise `Unreadable` if an equal key could have another hash."""
    numbers.check_plain(key)
    if isinstance(key, tuple) and is_sequence(key):
        for each in key:
            _check_key(each)
    elif (
        type(key) is bytes
        or (isinstance(key, Id) and key.is_bytes)
        or not (is_constant(key) or key is NOBODY or type(key) in {Num, Cond, Id})
    ):
        raise Unreadable("this value as a key")


def _is_key(one: object, other: object) -> Term:
    return t.boolean(one is other) if one is SATS or other is SATS else equals(one, other)


class Keys(Modelled):
    """A set. Its keys differ on this path. Nothing can loop over it, since its order is unknown."""

    WHAT = "a set"

    def __init__(self, keys: Iterable[Any] = ()) -> None:
        self.keys = [*keys]

    def find(self, key: object) -> int | None:
        """Branch on where a key is."""
        _check_key(key)
        places = (at for at, each in enumerate(loops.each(self.keys)) if decide(_is_key(each, key)))
        return next(places, None)

    def contains(self, value: object) -> Term:
        _check_key(value)
        return t.or_(*(_is_key(each, value) for each in self.keys))

    def length(self) -> int:
        return len(self.keys)

    def compare(self, op: str, other: object) -> Term:
        if type(self) is not Keys or type(other) is not Keys:
            self.lacks("a comparison")
        has_room = t.boolean(op == "le" or len(self.keys) == len(other.keys))
        return t.and_(has_room, *map(other.contains, self.keys))


def set_of(items: Iterable[Any]) -> Keys:
    """Return `set(items)`."""
    result = Keys()
    for each in items:
        if result.find(each) is None:
            result.keys.append(each)
    return result


class Pairs(Keys):
    """A dict."""

    WHAT = "a dict"

    def __init__(self, keys: Iterable[Any] = (), values: Iterable[Any] = ()) -> None:
        super().__init__(keys)
        self.values = [*values]

    def items(self) -> Iterator[tuple[Any, Any]]:
        count = len(self.keys)

        def pairs() -> Iterator[tuple[Any, Any]]:
            for at in range(count + 1):
                if len(self.keys) != count:
                    raise Unreadable("a dict that grows during a loop")
                if at < count:
                    yield self.keys[at], self.values[at]

        return pairs()

    def item(self, key: object) -> Any:
        if (at := self.find(key)) is None:
            raise Refused
        return self.values[at]

    def set_item(self, key: object, value: object) -> None:
        check_owned(self)
        if (at := self.find(key)) is None:
            self.keys.append(key)
            self.values.append(value)
        else:
            self.values[at] = value

    def stream(self) -> Iterator[Any]:
        return (key for key, _ in self.items())

    def do_get(self, key: object, default: object = None, /) -> Any:
        return default if (at := self.find(key)) is None else self.values[at]

    def do_keys(self) -> loops.Bag:
        return loops.Bag(self.stream)

    def do_values(self) -> loops.Bag:
        return loops.Bag(lambda: (value for _, value in self.items()))

    def do_items(self) -> loops.Bag:
        return loops.Bag(self.items)


def dict_of(pairs: Iterable[Any]) -> Pairs:
    """Return `dict(pairs)`."""
    result = own(Pairs())
    for key, value in pairs:
        result.set_item(key, value)
    return result


def container(value: Any) -> Modelled:
    """Return the model of a value that has items."""
    if isinstance(value, Modelled):
        return value
    if is_sequence(value) or type(value) is range:
        return Items(value)
    if type(value) in {dict, set, frozenset}:
        _check_key((*value,))
    if type(value) is dict:
        return Pairs(value, value.values())
    if type(value) in {set, frozenset}:
        return Keys(sorted(value, key=repr))
    raise Unreadable("the items of this value")
