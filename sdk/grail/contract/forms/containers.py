"""The fields, lists and maps that hold records, `X | None` or inner maps, as a method sees them.

Each wraps the flat container that stores the data, which is traced, plain, or another app's.
"""

# ruff: noqa: SLF001 -- the public names of these classes belong to the app's author
from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, MutableSequence, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, NoReturn

from grail.contract.forms import runs
from grail.contract.forms.packed import Packed, mutable_in, unpacked
from grail.contract.forms.references import Value, references
from grail.contract.language.running import in_python, running
from grail.contract.list_fields import Cells
from grail.contract.maps.declared import Declared
from grail.contract.maps.entries import Entries
from grail.contract.values import Number, misused, state_that

raw = object.__getattribute__
"""Returns a coin's field as it is stored."""


@dataclass
class _Cell:
    """A place that stores one packed value. `write` also gets the part that has changed."""

    container: Hashable
    key: Sequence[Value]
    name: str
    form: type[Packed]
    read: Callable[[], Any]
    write: Callable[[Any, str], None]

    def value(self) -> Any:
        stored, record = self.read(), mutable_in(self.form)
        if record is None:
            return unpacked(stored, self.name)
        is_none = record is not self.form and stored.is_none()
        return None if is_none else references().read(self, record)

    def put(self, value: object, write: Callable[[], None]) -> None:
        if (record := mutable_in(self.form)) is None:
            write()
        else:
            references().put(self, record, value, write)

    def load(self) -> Sequence[Any]:
        stored = self.read()
        parts: list[Any] = (stored if self.form.RECORD else stored.read_parts()[1]).read_parts(
            self.name
        )
        return parts

    def store(self, record: Any, part: str) -> None:
        if self.form.RECORD is None:
            self.write(runs.assigned(self.form, record), part)
        else:
            self.write(self.read().with_part(part, raw(record, part)), part)


def _read_only(name: str, *_: object) -> NoReturn:
    misused(f"{name} belongs to another app, so it cannot be changed", "call an action of that app")


def of_other_app(name: str, stored: Any) -> Any:
    """Return a packed value of another app: a copy of what it is now, which cannot change."""
    return _Cell(object(), (), name, stored.form, lambda: stored, partial(_read_only, name)).value()


@dataclass(frozen=True)
class PackedField:
    """A field of a coin. `check` raises if methods may not change a part of this name."""

    name: str
    form: type[Packed]
    check: Callable[[str], None]

    def _cell(self, coin: object) -> _Cell:
        def write(value: object, part: str) -> None:
            self.check(part)
            (in_python.get() or running.get())._set(coin, self.name, value)

        read = partial(raw, coin, self.name)
        return _Cell((id(coin), self.name), (), self.name, self.form, read, write)

    def get(self, coin: object) -> Any:
        """Return the field's value."""
        return self._cell(coin).value()

    def set(self, coin: object, value: object, write: Callable[[Any], None]) -> None:
        """Assign the field. `write` does that for a field of any type."""
        self._cell(coin).put(value, partial(write, value))

    def stored(self, value: object) -> object:
        """Return what a new coin stores for this argument."""
        return value

    def adopt(self, coin: object, value: object) -> None:
        """Note that a new coin has got this argument."""
        self._cell(coin).put(value, lambda: None)

    def foreign(self, stored: object) -> Any:
        """Return the field of another app."""
        return of_other_app(self.name, stored)


@dataclass(frozen=True)
class ListField:
    """A list field whose items are packed. `PackedField` explains the methods."""

    name: str
    form: type[Packed]

    def get(self, coin: object) -> PackedList:  # noqa: D102
        return self.foreign(raw(coin, self.name))

    def set(self, _: object, value: object, write: Callable[[Any], None]) -> None:  # noqa: D102
        self.check_whole()
        write(self.stored(value))

    def stored(self, value: Any) -> object:  # noqa: D102
        if mutable_in(self.form):
            return [runs.assigned(self.form, each) for each in value]
        return value._items if isinstance(value, PackedList) else value

    def adopt(self, coin: object, value: Any) -> None:  # noqa: D102
        for at, each in enumerate(value) if mutable_in(self.form) else ():
            self.get(coin)._cell(at).put(each, lambda: None)

    def foreign(self, stored: object) -> PackedList:  # noqa: D102
        return PackedList(self, stored)

    def check_whole(self) -> None:
        """Raise `InvalidInput` if the items are references, which must keep their places."""
        if mutable_in(self.form):
            misused(
                f"{self.name} is a list of dataclasses, which cannot be changed as a whole",
                "assign its items one by one, or declare the dataclass with frozen=True",
            )


class PackedList(MutableSequence[Any]):
    """The value of a `ListField`."""

    def __init__(self, of: ListField, items: Any) -> None:
        self._of, self._items = of, items

    def _cell(self, at: Any) -> _Cell:
        of, items, key = self._of, self._items, []
        if mutable_in(of.form):
            items[at]  # refuses an index outside the list
            key = runs.elements([Number], [runs.assigned(Number, at % len(items))])

        def write(value: object, _: str) -> None:
            items[at] = value

        return _Cell(id(items), key, of.name, of.form, lambda: items[at], write)

    def __len__(self) -> int:
        return len(self._items)

    def __iter__(self) -> Iterator[Any]:
        return map(self.__getitem__, range(len(self)))

    def __getitem__(self, at: Any) -> Any:
        if isinstance(at, slice):
            return [self[each] for each in range(len(self))[at]]
        if not isinstance(self._items, Cells):
            return of_other_app(self._of.name, self._items[at])
        return self._cell(at).value()

    def __setitem__(self, at: Any, value: Any) -> None:
        if isinstance(at, slice):
            self._whole()[at] = value
        elif mutable_in(self._of.form) and isinstance(self._items, Cells):
            cell = self._cell(at)
            cell.put(value, lambda: cell.write(runs.assigned(self._of.form, value), ""))
        else:
            self._whole()[at] = value

    def _whole(self) -> Cells:
        if not isinstance(self._items, Cells):
            _read_only(self._of.name)
        self._of.check_whole()
        return self._items

    def __delitem__(self, at: Any) -> None:
        del self._whole()[at]

    def insert(self, index: int, value: Any) -> None:
        """Insert an item. The list must have its declared length again when the call ends."""
        self._whole().insert(index, value)

    def index(self, value: Any, *span: Any) -> int:
        """As `list.index`."""
        return [*self].index(value, *span)

    def sort(self, **how: Any) -> None:
        """Sort the items in place."""
        self[:] = sorted(self, **how)

    def copy(self) -> list[Any]:
        """Return a new list with the same items."""
        return [*self]

    def __add__(self, other: Sequence[Any]) -> list[Any]:
        return [*self, *other]

    def __radd__(self, other: list[Any]) -> list[Any]:
        return [*other, *self]

    def __eq__(self, other: object) -> bool:
        return [*self] == ([*other] if isinstance(other, PackedList) else other)

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return repr(self._items)


@dataclass(frozen=True)
class MapField:
    """A map that is nested, or has packed values. `PackedField` explains the methods."""

    of: Declared

    def get(self, coin: object) -> FormedMap:  # noqa: D102
        return self.foreign(raw(coin, self.of.shape.name))

    def set(self, _: object, value: object, write: Callable[[Any], None]) -> None:  # noqa: D102
        write(value)  # raises

    def foreign(self, stored: object) -> FormedMap:  # noqa: D102
        return FormedMap(self.of, stored)


@dataclass
class _Entry:
    """An entry whose record has a column for each part."""

    container: Hashable
    key: Sequence[Value]
    form: type[Packed]
    entries: Any
    at: object

    def value(self) -> Any:
        if self.form.IS_MUTABLE:
            return references().read(self, self.form)
        return self.form.record(map(unpacked, self.load()))

    def put(self, value: object, write: Callable[[], None]) -> None:
        if self.form.IS_MUTABLE:
            references().put(self, self.form, value, write)
        else:
            write()

    def load(self) -> Sequence[Any]:
        parts: Sequence[Any] = self.entries[self.at]
        return parts

    def store(self, record: Any, _part: str) -> None:
        self.entries[self.at] = self.form.ROW._make(self.form.parts_of(record))


class FormedMap:
    """The value of a `MapField`; or with the first parts of a key, an inner map."""

    def __init__(self, of: Declared, entries: Any, outer: tuple[Any, ...] = ()) -> None:
        self._of, self._entries, self._outer = of, entries, outer
        self._end = next(end for end in of.shape.levels if end > len(outer))
        self._is_from_get = False
        self._has_maps = self._end < len(of.keys)

    def _parts(self, key: object) -> tuple[Any, ...]:
        types = self._of.keys[len(self._outer) : self._end]
        parts = key if isinstance(key, tuple) and len(types) > 1 else (key,)
        if len(parts) != len(types):
            name = self._of.shape.name
            misused(f"{name}: got a key of {len(parts)} parts", f"give {len(types)} parts")
        return *self._outer, *map(runs.assigned, types, parts)

    def _flat(self, key: object, what: str) -> Any:
        if self._has_maps:
            self._refuse(what)
        if self._is_from_get and what in {"assign", "add"}:
            misused("Python would lose this write if the inner map is missing", "write map[a][b]")
        parts = self._parts(key)
        return parts if len(parts) > 1 else parts[0]

    def _refuse(self, what: str) -> NoReturn:
        misused(
            f"a method cannot {what} an inner map of {self._of.shape.name}: only its entries exist",
            "use one entry at a time, with all its keys; keep a count in another map",
        )

    def _place(self, at: Any) -> _Entry | _Cell | None:
        of, entries = self._of, self._entries
        if of.form is None and (of.record or not issubclass(of.values[0], Packed)):
            return None
        container = id(entries) if isinstance(entries, Entries) else object()
        key = runs.elements(of.keys, at if len(of.keys) > 1 else [at])
        if of.form is not None:
            return _Entry(container, key, of.form, entries, at)

        def write(value: object, _: str) -> None:
            entries[at] = value

        return _Cell(container, key, of.shape.name, of.values[0], lambda: entries[at], write)

    def __getitem__(self, key: object) -> Any:
        if self._has_maps:
            inner = FormedMap(self._of, self._entries, self._parts(key))
            inner._is_from_get = self._is_from_get
            return inner
        place = self._place(at := self._flat(key, ""))
        if enum := self._of.without_zero:
            name = self._of.shape.name
            state_that(self.has(key), f"the key is not in {name}, and {enum} has no default member")
        return self._entries[at] if place is None else place.value()

    def __setitem__(self, key: object, value: object) -> None:
        place = self._place(at := self._flat(key, "assign"))
        if place is None:
            self._entries[at] = value
        else:
            write = place.store if isinstance(place, _Entry) else place.write
            place.put(value, partial(write, value, ""))

    def __delitem__(self, key: object) -> None:
        self._remove(self._flat(key, "delete"), self._entries.__delitem__)

    def _remove(self, at: object, remove: Callable[[Any], Any]) -> None:
        if (place := self._place(at)) is None:
            remove(at)
        else:
            place.put(None, partial(remove, at))

    def has(self, key: object) -> Any:
        """Return `key in self` without a branch."""
        return self._entries.has(self._flat(key, "look for"))

    __contains__ = has

    def get(self, key: object, default: Any = None) -> Any:
        """Return a key's value, or `default` if it is absent."""
        if self._has_maps and type(default) in {dict, set, tuple} and not default:
            inner = self[key]
            inner._is_from_get = True
            return inner
        at, of = self._flat(key, "look for"), self._of
        is_number = type(default) is not bool and isinstance(default, int | Number)
        if is_number and not of.record and issubclass(of.values[0], Number):
            return self._entries.get(at, default)
        return runs.branch(self.has(key), partial(self.__getitem__, key), partial(_same, default))

    def setdefault(self, key: object, default: Any = None) -> Any:
        """Store `default` if the key is absent, and return the key's value."""
        if self._has_maps and type(default) in {dict, set} and not default:
            return self[key]
        runs.branch(self.has(key), _same, partial(self.__setitem__, key, default))
        return self[key]

    def pop(self, key: object, *default: Any) -> Any:
        """Remove a key, and return its value. Without a `default`, a missing key is refused."""
        at = self._flat(key, "delete")
        value = self.get(key, *default) if default else self[key]
        self.has(key)  # tells the map that keys must leave
        self._remove(at, self._entries.__delitem__ if default else self._entries.pop)
        return value

    def _whole(self) -> Any:
        """Return the flat map, for what needs all keys."""
        if len(self._of.shape.levels) > 1:
            self._refuse("count, compare, search or loop over")
        return self._entries

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        if name in {"add", "discard", "remove"}:
            return lambda key: getattr(self._entries, name)(self._flat(key, name))
        return getattr(self._whole(), name)

    def _all(self, *_: object) -> Any:
        return iter(self._whole())  # raises

    __iter__ = __reversed__ = __len__ = __bool__ = __eq__ = __ne__ = __hash__ = __reduce_ex__ = _all

    def __repr__(self) -> str:
        return f"{self._of.shape.name}{[*self._outer]}" if self._outer else repr(self._entries)


def _same(value: object = None) -> Any:
    return value


Wrapper = PackedField | ListField | MapField
