"""Copies an app's class in full, if what `Frozen` leaves out would change a result.

`Frozen` shares `NamedTuple`s, plain enums, classes with slots and cached functions with the
author's program. That is wrong if such a value leads to:

- the original of a copied class, because `Fee.LOW is Fee.LOW` would then be false;
- an `IntEnum`, because `Fee.LOW * amount` would be a bare `int`;
- a global constant, because a later edit of it would change a deployed app.

`Frozen` runs first all the same: pickles hold its digest, and its names of the constants.
"""

from __future__ import annotations

import copy
from abc import ABC, ABCMeta
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import is_dataclass
from enum import Enum, EnumType, Flag, IntEnum
from functools import cached_property, lru_cache, partial, partialmethod
from types import (
    DynamicClassAttribute,
    FunctionType,
    MappingProxyType,
    MethodType,
    SimpleNamespace,
)
from typing import Any, Generic, cast

from grail.contract import source
from grail.contract.forms.packed import Packed, is_record
from grail.contract.forms.runs import ORIGINAL, member_in
from grail.contract.held import Held, Layout
from grail.contract.plain.constants import COLLECTIONS, SCALARS, is_data, is_table
from grail.contract.plain.frozen import Constants, Frozen, is_python_class, is_reserved

_CACHED_FUNCTION = type(lru_cache(int))
_NEUTRAL_BASES = (object, tuple, ABC, Generic)


def freeze(
    layout: Layout, bases: Mapping[type, type], constants: Constants | None, classes: Iterable[Any]
) -> tuple[Frozen, Frozen]:
    """Copy an app and further classes. Returns the copy for a pickle's digest, and that to run."""
    roots = layout.app, *list_forms(layout), *classes
    shallow = Frozen(bases, constants)
    shallow.copies_records = any(issubclass(each, IntEnum) for each in layout.enums)
    shallow.of(roots)
    reached = _walk(shallow.shared, shallow.is_own)
    if not any(_needs_deep_copy(shallow, value) for value, _ in reached):
        return shallow, shallow
    deep = _DeepFrozen(bases, constants)
    deep.holders = shallow.holders
    deep.of(roots)
    return shallow, deep


def list_forms(layout: Layout) -> list[Any]:
    """Return the author's classes of an app's records and enums."""
    return [each.RECORD if issubclass(each, Packed) else each.ENUM for each in layout.forms]


def find_duplicates(frozen: Frozen) -> dict[type, FunctionType | None]:
    """Return the enums and dataclasses whose originals a copy can still meet.

    Each comes with a shared function that leads to it, if there is one.
    """
    return {
        value: function
        for value, function in _walk(frozen.shared, frozen.is_own)
        if _is_duplicated(frozen, value) and (issubclass(value, Enum) or is_dataclass(value))
    }


def _needs_deep_copy(shallow: Frozen, shared: object) -> bool:
    is_int_enum = isinstance(shared, type) and issubclass(shared, IntEnum)
    if is_int_enum and not any(shared is each for each in shallow.shared):
        return cast(type, shared).__module__ != "enum"
    return _is_duplicated(shallow, shared) or _reads_data(shared)


def _is_duplicated(frozen: Frozen, value: object) -> bool:
    if not isinstance(value, type) or issubclass(value, Held):
        return False
    return frozen.copy_of(value) is not value


def _reads_data(value: object) -> bool:
    if not isinstance(value, FunctionType) or source.is_generated(value):
        return False
    return any(each is not None and is_data(each) for each in source.used_by(value))


def _walk(
    roots: Iterable[object], is_own: Callable[[str], bool]
) -> Iterator[tuple[Any, FunctionType | None]]:
    """Yield each value that the roots lead to, with the last function on the path to it."""
    seen: dict[int, object] = {}
    queue = deque[tuple[Any, FunctionType | None]]((each, None) for each in roots)
    while queue:
        value, function = queue.popleft()
        if type(value) in SCALARS or id(value) in seen:
            continue
        seen[id(value)] = value
        if isinstance(value, FunctionType):
            if not is_own(value.__module__) or value.__name__ == "__annotate__":
                continue
            function = function if source.is_generated(value) else value
        yield value, function
        queue.extend((part, function) for part in _list_parts(value, is_own))


def _list_parts(value: Any, is_own: Callable[[str], bool]) -> Iterator[object]:
    if isinstance(value, FunctionType):
        yield from (*source.used_by(value), value.__defaults__, value.__kwdefaults__)
    elif isinstance(value, type):
        if is_own(value.__module__) and not issubclass(value, Held | BaseException):
            yield from value.__bases__
            yield from value if issubclass(value, Enum) else ()
            for name, member in vars(value).items():
                if not is_reserved(name) or source.function_in(member):
                    yield member
    else:
        yield from list_wrapped(value)
        if isinstance(value, dict | MappingProxyType):
            yield from (*value.items(), getattr(value, "default_factory", None))
        elif isinstance(value, (*COLLECTIONS, deque)):
            yield from value
        if isinstance(value, Enum | SimpleNamespace) or is_own(type(value).__module__):
            yield from (type(value), *source.attributes(value).values())


def list_wrapped(value: Any) -> tuple[object, ...]:
    """Return what one of Python's wrappers of functions holds. Other values give nothing."""
    if isinstance(value, staticmethod | classmethod | MethodType):
        return value.__func__, getattr(value, "__self__", None)
    if isinstance(value, property | DynamicClassAttribute):
        return value.fget, value.fset
    if isinstance(value, cached_property):
        return (value.func,)
    if isinstance(value, partial | partialmethod):
        return value.func, value.args, value.keywords
    return (value.__wrapped__,) if type(value) is _CACHED_FUNCTION else ()


class _DeepFrozen(Frozen):
    """Also copies what `Frozen` shares."""

    def _name_holder(self, value: object, name: str) -> str:
        return super()._name_holder(value, f"deep {name}")

    def _copy_enum_attribute(self, value: object) -> object:
        return self.of(value)

    def _class(self, old: type) -> type:
        if issubclass(old, Enum) and self._should_copy_enum(old):
            return self._copy_plain_enum(old)
        if not self._is_ordinary(old):
            return super()._class(old)
        layout_names = "__slots__", "__orig_bases__"
        namespace = {name: vars(old)[name] for name in layout_names if name in vars(old)}
        if issubclass(old, tuple):  # pickles hold constants
            namespace["__reduce__"] = lambda record: (tuple.__new__, (old, tuple(record)))
        if is_record(old):
            namespace[ORIGINAL] = old
        return self._copy_class(old, namespace)

    def _is_ordinary(self, kind: type) -> bool:
        """Return whether the author has written a class and its bases, without a metaclass."""
        bases = [each for each in kind.__mro__ if each not in _NEUTRAL_BASES]
        is_own = all(self.is_own(each.__module__) and is_python_class(each) for each in bases)
        return bool(bases) and is_own and type(kind) in (type, ABCMeta)

    def _should_copy_enum(self, enum: type[Enum]) -> bool:
        if type(enum) is not EnumType or issubclass(enum, Flag) or not enum.__members__:
            return False
        if any(not is_python_class(each) and each not in (object, str) for each in enum.__mro__):
            return False
        members = (m for b in enum.__mro__ if self.is_own(b.__module__) for m in vars(b).values())
        methods = filter(None, map(source.function_in, members))
        if any("__class__" in each.__code__.co_freevars for each in methods):
            return False  # the copy has no base classes for `super()`
        for value, _ in _walk([enum], self.is_own):
            is_class = isinstance(value, type) and value not in enum.__mro__
            if is_class or _reads_data(value):
                return True
        return False

    def _copy_plain_enum(self, old: type[Enum]) -> type:
        members = {name: self.of(member._value_) for name, member in old.__members__.items()}
        if id(old) not in self._made:  # a method of a value may have named it
            make: Any = Enum
            mixin = str if issubclass(old, str) else None
            self._fill_enum(old, make(old.__name__, members, type=mixin, module=old.__module__))
        new: type = self._made[id(old)]
        return new

    def _instance(self, value: Any) -> Any:
        kind = type(value)
        if kind in SCALARS:
            return value
        if isinstance(value, Enum):
            return member_in(self.of(kind), value)
        if self._is_ordinary(kind):
            return self._copy_object(value)
        if kind is _CACHED_FUNCTION:
            function = self.of(value.__wrapped__)
            return self._keep(value, lru_cache(**value.cache_parameters())(function))
        if kind is cached_property:
            descriptor = copy.copy(value)
            descriptor.func = self.of(value.func)
            return descriptor
        if isinstance(value, DynamicClassAttribute):
            return property(self.of(value.fget))
        if kind is partialmethod:
            return kind(self.of(value.func), *self.of(value.args), **self.of(value.keywords))
        if kind is MappingProxyType:
            return kind(self.of(dict(value)))
        if isinstance(value, dict) and is_table(value) and not is_data(value):
            return self._copy_mapping(value)
        return super()._instance(value)

    def _copy_mapping(self, old: Any) -> Any:
        new = self._keep(old, self._watched(copy.copy(old)))
        new.clear()
        for key, value in old.items():
            new[self.of(key)] = self.of(value)
        if hasattr(old, "default_factory"):
            new.default_factory = self.of(old.default_factory)
        return new

    def _copy_object(self, old: Any) -> Any:
        kind = self.of(type(old))
        items = list(map(self.of, old)) if isinstance(old, tuple) else None
        if id(old) in self._made:  # a method of its class has named it
            return self._made[id(old)]
        new = self._keep(old, object.__new__(kind) if items is None else tuple.__new__(kind, items))
        self._fill_instance(old, new)
        return new
