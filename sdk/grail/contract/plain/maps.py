"""Maps and sets in a method that runs as plain Python. `maps.entries` says what they mean."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from operator import call
from typing import Any

from grail.contract.forms.runs import original
from grail.contract.maps.declared import Declared
from grail.contract.maps.entries import Entries
from grail.contract.maps.journal import Numbers
from grail.contract.maps.recorder import still_found
from grail.contract.plain.field_types import FieldTypes
from grail.contract.plain.numbers import NO, YES, PlainNumber, Unsigned, where
from grail.contract.plain.refusal import Refusal, is_looking
from grail.contract.plain.stored import Content as Content  # noqa: PLC0414 -- exports it
from grail.contract.plain.stored import Snapshot, written
from grail.contract.plain.stored import Stored as Stored  # noqa: PLC0414 -- pickles name it here
from grail.contract.values import misused
from grail.zk import location

MAX_SHOWN = 8
"""Maximum number of entries that a debugger shows of a map."""


class MapType:
    """A map of an app's class, with the plain types of its keys and values."""

    def __init__(self, of: Declared, types: FieldTypes, record: Any) -> None:
        self.of, self.shape, self.name, self.record = of, of.shape, of.shape.name, record
        self.keys = [types[each] for each in of.keys]
        self.values = [types[each] for each in of.values]
        self.read, self.assigned, self.stored = zip(*self.values, strict=True)
        self.zeros, self.capacity = of.shape.zeros, of.shape.capacity
        self.was_emptied = False
        self.deleted_at: tuple[str, int] | None = None
        """A line that has deleted a key that stays. From then on, nobody may look for keys."""


class PlainEntries(Entries):
    """A map during one call. It leaves `content` unchanged, and collects its writes."""

    def __init__(self, type_: MapType, content: Content, is_starting: bool) -> None:
        self._type, self._content, self._is_starting = type_, content, is_starting
        self._shape, self._name = type_.shape, type_.name
        self._writes: dict[Numbers, Numbers] = {}
        self._reads: dict[Numbers, Numbers | None] = {}

    def _key(self, key: Any) -> Numbers:
        types = self._type.keys
        if len(types) == 1:
            _, assigned, stored = types[0]
            return (stored(assigned(key)),)
        parts = key if isinstance(key, tuple) else (key,)
        if len(parts) != len(types):
            misused(f"{self._name}: got a key of {len(parts)} parts", f"give {len(types)} parts")
        return tuple(t.stored(t.assigned(part)) for t, part in zip(types, parts, strict=True))

    def _find(self, key: Numbers) -> Numbers | None:
        found = self._writes.get(key)
        if found is None:
            found = self._reads[key] = self._content.get(key)
        return found or None

    def _value(self, numbers: Numbers) -> Any:
        type_ = self._type
        if type_.record:
            return type_.record(*map(call, type_.read, numbers))
        return type_.read[0](numbers[0])

    def _set(self, key: object, values: Sequence[object]) -> None:  # type: ignore[override]
        type_ = self._type
        if self._is_starting:
            self._check_not_given(type_.of)
        if type_.record:
            new = tuple(map(call, type_.stored, map(call, type_.assigned, values)))
        else:
            new = (type_.stored[0](type_.assigned[0](values[0])),)
        at, content = self._key(key), self._content
        if self._find(at) is None and len(content) + len(self._writes) >= type_.capacity:
            added = sum(bool(row) - (each in content) for each, row in self._writes.items())
            if len(content) + added >= type_.capacity:
                raise Refusal(f"{self._name} is full: it has room for {type_.capacity:,} keys")
        self._writes[at] = new

    def _count(self) -> Any:
        if self._shape.removes or self._type.was_emptied:
            self._has_no_count()
        return Unsigned(len(self._content) + sum(key not in self._content for key in self._writes))

    def _empty(self, key: object) -> None:
        type_ = self._type
        type_.was_emptied = True
        if self._shape.removes:
            if self._is_starting:
                self._check_not_given(type_.of)
            self._find(at := self._key(key))
            self._writes[at] = ()
            return
        if not self._shape.is_set:
            type_.deleted_at = type_.deleted_at or location.app_line()
        self._set(key, [*map(call, type_.read, type_.zeros)])

    def _finds_keys(self) -> None:
        if self._type.deleted_at and not is_looking():
            raise still_found(self._name, self._type.deleted_at, location.app_line())

    def has(self, key: object) -> Any:
        """Return `key in self` as a condition."""
        if self._type.deleted_at:
            self._finds_keys()
        found = self._find(self._key(key))
        return YES if found and (found[0] or not self._shape.is_set) else NO

    __contains__ = has

    def __getitem__(self, key: object) -> Any:
        if (type_ := self._type).shape.is_set:
            self._lacks("[..]")
        numbers = self._find(self._key(key)) or type_.zeros
        return self._value(numbers) if type_.record else type_.read[0](numbers[0])

    def __setitem__(self, key: object, value: Any) -> None:
        if (type_ := self._type).shape.is_set:
            self._lacks("[..]")
        record = type_.record
        if record and type(value) is not record and not isinstance(value, original(record)):
            misused(f"{self._name}: got {value!r:.40}", f"give a {record.__name__}")
        self._set(key, value if record else (value,))

    def get(self, key: object, default: Any = None) -> Any:
        """Return a key's value, or `default` if it is absent."""
        self._expect("get()", is_set=False)
        value = self[key]
        is_number = type(default) is int or isinstance(default, PlainNumber)
        if is_number and isinstance(value, PlainNumber):
            is_zero = type(default) is int and not default  # as a missing key reads
            return where(is_zero or self.has(key), value, default)
        return value if self.has(key) else default

    def after(self, key: object, default: Any) -> Any:
        """Return the least key above `key`, or `default` if there is none."""
        self._expect_order("after()")
        at = self._key(key)
        found = [each for each in self._near(at) if each > at]
        return self._chosen(min(found, default=None), default)

    def up_to(self, key: object, default: Any) -> Any:
        """Return the greatest key that is at most `key`, or `default` if there is none."""
        self._expect_order("up_to()")
        at = self._key(key)
        found = [each for each in self._near(at) if each <= at]
        return self._chosen(max(found, default=None), default)

    def _near(self, key: Numbers) -> list[Numbers]:
        """Return the stored keys on both sides of a key, and the keys that the call has written."""
        self._finds_keys()
        content = self._content
        keys = content.sorted_keys() if isinstance(content, Stored | Snapshot) else sorted(content)
        at = bisect_right(keys, key)
        gone = [each for each, values in self._writes.items() if not values]
        first, last = at - 1, at
        while first > 0 and keys[first] in gone:
            first -= 1
        while last < len(keys) and keys[last] in gone:
            last += 1
        near = keys[max(0, first) : last + 1]
        self._reads |= {each: content[each] for each in near}
        return [each for each in (*near, *self._writes) if each not in gone]

    def _chosen(self, key: Numbers | None, default: Any) -> Any:
        return where(key is None, default, self._type.keys[0].read(key[0] if key else 0))

    def __repr__(self) -> str:
        entries = written(self._content, self._writes)
        shown = []
        for key, numbers in [*entries.items()][:MAX_SHOWN]:
            parts = tuple(t.read(number) for t, number in zip(self._type.keys, key, strict=True))
            text = repr(parts if len(parts) > 1 else parts[0])
            if not self._shape.is_set:
                shown.append(f"{text}: {self._value(numbers)!r}")
            elif numbers[0]:
                shown.append(text)
        return f"{{{', '.join(shown + ['..'] * (len(entries) > MAX_SHOWN))}}}"


def writes_of(entries: PlainEntries) -> Content:
    """Return what a call has written to a map. A key that it has removed has the value ()."""
    return entries._writes  # noqa: SLF001 -- public names belong to the app's methods


def reads_of(entries: PlainEntries) -> Mapping[Numbers, Numbers | None]:
    """Return the entries that a call has looked at, as they were before it. None is absent."""
    return entries._reads  # noqa: SLF001
