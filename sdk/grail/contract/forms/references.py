"""A stored dataclass is a reference, as in a dict: changing it changes its field or its entry.

Two keys may be equal in one call and differ in the next, so a circuit cannot tell which objects
are one. Each read therefore makes an object with an *identity*, a number of the circuit. A change
goes to all objects with that identity, and to each *slot* that still holds the record.

As for maps, no merged state saves any of this: each change is made under its guard.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass
from functools import lru_cache, partial
from inspect import getattr_static
from typing import Any, Protocol

from grail.contract.bytes32.traced import Split
from grail.contract.forms import runs
from grail.contract.forms.packed import Packed, unpacked
from grail.contract.language.running import fork, guard, in_python, merging, running
from grail.contract.maps.hashes import checked_elements
from grail.contract.values import Condition, mark_used, misused
from grail.zk.circuit import Field, as_field
from grail.zk.gadgets.bits import Bool, choose, equal

Value = Field | int
"""A value of the circuit, or one that is known. A plain run has only the latter."""


class Place(Protocol):
    """A field, a list's item or a map's entry. `key` tells it from others of its `container`."""

    container: Hashable
    key: Sequence[Value]

    def load(self) -> Sequence[Any]:
        """Return the stored parts of the record here."""

    def store(self, record: Any, part: str) -> None:
        """Store a record of which this part has changed."""


@dataclass(eq=False)
class _Slot:
    """A place that has held a record since a line under the guard `since`, while `is_kept`."""

    place: Place
    form: type[Packed]
    identity: Value
    since: Any
    is_kept: Value = 1
    is_shared: bool = False
    """Whether the record has been in another place too."""

    @property
    def is_reached(self) -> bool:
        return self.since is None or ((flow := merging.get()) and flow.holds(self.since)) is True

    @property
    def holds(self) -> Value:
        return self.is_kept if self.is_reached else _both(self.is_kept, self.since.field)


@dataclass(eq=False)
class _Tracked:
    record: Any
    form: type[Packed]
    slot: _Slot


class References:
    """The stored dataclasses of one run."""

    def __init__(self) -> None:
        self._slots: list[_Slot] = []
        self._tracked: dict[int, _Tracked] = {}
        self._borrowed: list[tuple[Any, type, dict[str, Any]]] = []

    def read(self, place: Place, form: type[Packed]) -> Any:
        """Return the record in a place."""
        for each in self._tracked.values():
            if _is_at(each.slot, place):
                return each.record
        identity: Value = len(self._slots)
        for slot in self._beside(place):
            is_one = _both(slot.holds, _equal(slot.place.key, place.key))
            identity = _chosen(is_one, slot.identity, identity)
        return self._track(form.record(place.load()), form, self._add(place, form, identity))

    def put(self, place: Place, form: type[Packed], record: Any, write: Callable[[], None]) -> None:
        """Let `write` put a record into a place; or with None, empty it."""
        tracked, flow = self._tracked.get(id(record)), merging.get()
        if flow is not None and record is not None and tracked is None and flow.may_have(record):
            fork("a dataclass that is made before a condition, and stored under it")
        write()
        if tracked is not None and _is_at(tracked.slot, place):
            return
        for slot in self._beside(place):
            is_replaced = _both(_now(), _equal(slot.place.key, place.key))
            slot.is_kept = _both(slot.is_kept, 1 - is_replaced)
        if tracked is not None:
            tracked.slot.is_shared = self._add(place, form, tracked.slot.identity).is_shared = True
        elif record is not None:
            parts = {name: object.__getattribute__(record, name) for name in form.PARTS}
            self._borrowed.append((record, type(record), parts))
            _fill(record, dict(zip(form.PARTS, place.load(), strict=True)))
            self._track(record, form, self._add(place, form, len(self._slots)))

    def change(self, record: Any, name: str, value: object) -> None:
        """`record.name = value`."""
        own = self._tracked.get(id(record))
        has_setter = hasattr(getattr_static(type(record), name, None), "fset")
        if own is None or has_setter:
            object.__setattr__(record, name, value)
            return
        if (type_ := own.form.PARTS.get(name)) is None:
            what = f"{own.form.ABI.written}.{name} is not a field"
            misused(what, f"use one of {', '.join(own.form.PARTS)}, or declare it in the class")
        value, identity = runs.assigned(type_, value), [own.slot.identity]
        for each in self._tracked.values():
            if each.form.ABI == own.form.ABI:
                when = _both(_now(), _equal([each.slot.identity], identity))
                old = object.__getattribute__(each.record, name)
                object.__setattr__(each.record, name, _either(type_, when, value, old))
        if (flow := merging.get()) is not None:
            flow.log.writes += 1
        shared = [each for each in self._slots if each.is_shared and each.form.ABI == own.form.ABI]
        for slot in dict.fromkeys([own.slot, *shared]):
            is_own = slot is own.slot
            holds = slot.is_kept if is_own else _both(slot.holds, _equal([slot.identity], identity))
            test = holds if isinstance(holds, int) else Condition(Bool(holds))
            runs.branch(test, partial(slot.place.store, record, name), lambda: None)

    def release(self) -> None:
        """End the run. A record that the method has stored may be a constant, which must stay."""
        for record, kind, parts in self._borrowed:
            _fill(record, {"__class__": kind, **parts})

    def _beside(self, place: Place) -> list[_Slot]:
        return [each for each in self._slots if each.place.container == place.container]

    def _add(self, place: Place, form: type[Packed], identity: Value) -> _Slot:
        flow = merging.get()
        self._slots.append(_Slot(place, form, identity, None if flow is None else flow.guard))
        return self._slots[-1]

    def _track(self, record: Any, form: Any, slot: _Slot) -> Any:
        object.__setattr__(record, "__class__", _tracking(record.__class__, form))
        self._tracked[id(record)] = _Tracked(record, form, slot)
        return record


def references() -> References:
    """Return those of the running method."""
    run = in_python.get() or running.get()
    own = run._references = getattr(run, "_references", None) or References()  # noqa: SLF001
    return own


def release(run: object) -> None:
    """End a run's references, if it has any."""
    if (own := getattr(run, "_references", None)) is not None:
        delattr(run, "_references")
        own.release()


def is_tracked(value: object) -> bool:
    """Return whether a value is a stored dataclass."""
    return type(value).__module__ == __name__


@lru_cache(256)
def _tracking(kind: type, form: type[Packed]) -> type:
    """Return the subclass whose objects report their changes. It passes for the class itself."""

    def get(record: Any, name: str) -> Any:
        if name == "__class__":
            return kind
        value = object.__getattribute__(record, name)
        return unpacked(value, name) if name in form.PARTS and _is_running() else value

    def new(_: type, /, *given: object, **named: object) -> object:
        return kind(*given, **named)  # the result of `type(self)(..)` is not stored yet

    def copy(record: Any, _memo: object = None) -> Any:
        return form.record(getattr(record, name) for name in form.PARTS)

    members = {
        "__getattribute__": get,
        "__setattr__": _assign,
        "__new__": new,
        "__copy__": copy,
        "__deepcopy__": copy,
        "__slots__": (),
        "__module__": __name__,
        runs.ORIGINAL: runs.original(kind),
    }
    return type(kind.__name__, (kind,), members)


def _assign(record: object, name: str, value: object) -> None:
    references().change(record, name, value)


def _is_running() -> bool:
    return (in_python.get() or running.get(None)) is not None


def _fill(record: object, parts: dict[str, Any]) -> None:
    for name, value in parts.items():
        object.__setattr__(record, name, value)


def _is_at(slot: _Slot, place: Place) -> bool:
    """Return whether a slot is this place and holds its record, in all calls that get here."""
    if slot.place.container != place.container or not isinstance(slot.is_kept, int):
        return False
    steps = (_known(a - b) for a, b in zip(slot.place.key, place.key, strict=True))
    is_same = all(isinstance(each, int) and not each for each in steps)
    return bool(slot.is_kept) and is_same and slot.is_reached


def _known(value: Value) -> Value:
    return value.value if isinstance(value, Field) and value.is_constant else value


def _now() -> Value:
    return 1 if (when := guard()) is None else when


def _both(a: Value, b: Value) -> Value:
    return _known(a * b)


def _equal(left: Sequence[Value], right: Sequence[Value]) -> Value:
    result: Value = 1
    for a, b in zip(left, right, strict=True):
        if isinstance(step := _known(a - b), int):
            result = _both(result, int(not step))
        else:
            mark_used(test := equal(a, b).field)
            result = _both(result, test)
    return result


def _chosen(when: Value, new: Value, old: Value) -> Value:
    if isinstance(when, int):
        return new if when else old
    return choose(Bool(when), as_field(new), as_field(old))


def _either(type_: Any, when: Value, new: Any, old: Any) -> Any:
    if isinstance(when, int):
        return new if when else old
    chosen = [*map(partial(choose, Bool(when)), checked_elements([new]), checked_elements([old]))]
    return type_.of(*chosen) if issubclass(type_, Split) else type_.read(*chosen)
