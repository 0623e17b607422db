"""Copies an app's class in full, if what `ClassCopier` leaves out would change a result.

`ClassCopier` shares `NamedTuple`s, plain enums, classes with slots and cached functions with the
author's program. That is wrong if such a value leads to:

- the original of a copied class, because `Fee.LOW is Fee.LOW` would then be false;
- an `IntEnum`, because `Fee.LOW * amount` would be a bare `int`;
- a global constant or an author's module, because a later edit would change a deployed app.

`ClassCopier` runs first all the same: pickles hold its digest, and its names of the constants.
"""

from __future__ import annotations

import copy
from abc import ABC, ABCMeta
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import is_dataclass
from enum import Enum, EnumType, Flag, IntEnum
from functools import cached_property, lru_cache, partial, partialmethod
from numbers import Number
from types import (
    DynamicClassAttribute,
    FunctionType,
    MappingProxyType,
    MethodType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, Generic, cast

from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import Held
from grail.contract.datatypes import values
from grail.contract.datatypes.composites.packed import Packed, is_record
from grail.contract.datatypes.composites.runs import ORIGINAL_CLASS_ATTRIBUTE, member_in
from grail.contract.execution.debug.printing import find_print_guard
from grail.contract.execution.plain.constants import COLLECTIONS, SCALARS, is_plain_data, is_table
from grail.contract.execution.plain.frozen import (
    ClassCopier,
    Code,
    Constants,
    is_python_class,
    is_reserved,
)
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode

_CACHED_FUNCTION = type(lru_cache(int))
_NEUTRAL_BASES = (object, tuple, ABC, Generic)


def copy_app_classes(
    layout: Layout, bases: Mapping[type, type], constants: Constants | None, classes: Iterable[Any]
) -> tuple[ClassCopier, ClassCopier]:
    """Copy an app and further classes. Returns the copy for a pickle's digest, and that to run."""
    roots = layout.app, *list_record_and_enum_classes(layout), *classes
    shallow = _copy_roots(ClassCopier(bases, constants), layout, roots)
    reachable = _walk_reachable(shallow.shared, shallow.is_user_module)
    if not any(_needs_deep_copy(shallow, value) for value, _ in reachable):
        return shallow, shallow
    bytecodes = (summarize_bytecode(function.__code__) for function in layout.code.reachable)
    names = sorted({name for bytecode in bytecodes for name in bytecode.attributes})
    deep = _DeepClassCopier(bases, constants, names)
    deep.owner_names = shallow.owner_names
    deep.of(roots)
    return shallow, deep


def collect_defining_code(
    layout: Layout, bases: Mapping[type, type], classes: Iterable[Any]
) -> Code:
    """Return the code of the shallow copy, without the other modules of an installed package."""
    roots = layout.app, *list_record_and_enum_classes(layout), *classes
    return _copy_roots(ClassCopier(bases, follows_packages=False), layout, roots).collect_code()


def _copy_roots(copier: ClassCopier, layout: Layout, roots: tuple[Any, ...]) -> ClassCopier:
    copier.copies_records = any(issubclass(enum, IntEnum) for enum in layout.enums)
    copier.of(roots)
    return copier


def list_record_and_enum_classes(layout: Layout) -> list[Any]:
    """Return the author's class for each of `layout.forms`; None for a tuple or an `X | None`."""
    classes = (form.RECORD if issubclass(form, Packed) else form.ENUM for form in layout.forms)
    return [None if class_ is tuple else class_ for class_ in classes]


def find_duplicated_classes(copier: ClassCopier) -> dict[type, FunctionType | None]:
    """Return the enums and dataclasses whose originals a copy can still meet.

    Each comes with a shared function that leads to it, if there is one.
    """
    return {
        value: function
        for value, function in _walk_reachable(copier.shared, copier.is_user_module)
        if _is_duplicated(copier, value) and (issubclass(value, Enum) or is_dataclass(value))
    }


def _needs_deep_copy(shallow: ClassCopier, shared: object) -> bool:
    if isinstance(shared, ModuleType):
        return shallow.is_user_module(shared.__name__)
    is_int_enum = isinstance(shared, type) and issubclass(shared, IntEnum)
    if is_int_enum and not any(shared is value for value in shallow.shared):
        return cast(type, shared).__module__ != "enum"
    if _has_class_constants(shallow, shared):
        return True
    guard = find_print_guard(shared.__code__) if isinstance(shared, FunctionType) else None
    if guard and guard.effects.kept:
        return True  # another app may install a guard without these checks in the original
    return _is_duplicated(shallow, shared) or _reads_data(shared)


def _has_class_constants(copier: ClassCopier, value: object) -> bool:
    """Recognize `config = Config()`, whose settings are all attributes of its class."""
    if isinstance(value, type | Enum | tuple | Held):
        return False
    return any(
        not is_reserved(name) and _is_constant(member)
        for base in type(value).__mro__
        if is_python_class(base) and copier.is_user_module(base.__module__)
        for name, member in vars(base).items()
    )


def _is_duplicated(copier: ClassCopier, value: object) -> bool:
    if not isinstance(value, type) or issubclass(value, Held):
        return False
    return copier.copy_of(value) is not value


def _reads_data(value: object) -> bool:
    if not isinstance(value, FunctionType) or source.is_generated(value):
        return False
    return any(_is_constant(used_value) for used_value in source.iter_referenced_values(value))


def _is_constant(value: object) -> bool:
    if isinstance(value, Number | Enum | values.Number):
        return True
    return value is not None and is_plain_data(value)


def _walk_reachable(
    roots: Iterable[object], is_user_module: Callable[[str], bool]
) -> Iterator[tuple[Any, FunctionType | None]]:
    """Yield each value that the roots lead to, with the last function on the path to it."""
    seen: dict[int, object] = {}
    queue = deque[tuple[Any, FunctionType | None]]((root, None) for root in roots)
    while queue:
        value, function = queue.popleft()
        if type(value) in SCALARS or id(value) in seen:
            continue
        seen[id(value)] = value
        if isinstance(value, FunctionType):
            if not is_user_module(value.__module__) or value.__name__ == "__annotate__":
                continue
            function = function if source.is_generated(value) else value
        yield value, function
        queue.extend((part, function) for part in _iter_referents(value, is_user_module))


def _iter_referents(value: Any, is_user_module: Callable[[str], bool]) -> Iterator[object]:
    if isinstance(value, FunctionType):
        yield from (*source.iter_referenced_values(value), value.__defaults__, value.__kwdefaults__)
    elif isinstance(value, type):
        if is_user_module(value.__module__) and not issubclass(value, Held | BaseException):
            yield from value.__bases__
            yield from value if issubclass(value, Enum) else ()
            for name, member in vars(value).items():
                if not is_reserved(name) or source.unwrap_function(member):
                    yield member
    else:
        yield from list_wrapped_values(value)
        if isinstance(value, dict | MappingProxyType):
            yield from (*value.items(), getattr(value, "default_factory", None))
        elif isinstance(value, (*COLLECTIONS, deque)):
            yield from value
        if isinstance(value, Enum | SimpleNamespace) or is_user_module(type(value).__module__):
            yield from (type(value), *source.get_instance_attributes(value).values())


def list_wrapped_values(value: Any) -> tuple[object, ...]:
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


class _DeepClassCopier(ClassCopier):
    """Also copies what `ClassCopier` shares."""

    def __init__(
        self, bases: Mapping[type, type], constants: Constants | None, names: Sequence[str]
    ) -> None:
        """`names` has all attributes that the app's functions may read of a module."""
        super().__init__(bases, constants)
        self._names = names
        self._copied_modules: set[tuple[ModuleType, tuple[str, ...]]] = set()

    def _copy_submodule(self, module: ModuleType, names: Sequence[str]) -> Any:
        key = module, tuple(names)
        if key in self._copied_modules:  # modules may import each other
            return self._copies.get(id(module), module)
        self._copied_modules.add(key)
        return self._copy_variable("", "", module, names)

    def _register_owner_name(self, value: object, name: str) -> str:
        return super()._register_owner_name(value, f"deep {name}")

    def _copy_enum_attribute(self, value: object) -> object:
        return self.of(value)

    def _copy_or_share_class(self, old: type) -> type:
        if issubclass(old, Enum) and self._should_copy_enum(old):
            return self._copy_plain_enum(old)
        if not self._is_ordinary_user_class(old):
            return super()._copy_or_share_class(old)
        layout_names = "__slots__", "__orig_bases__"
        namespace = {name: vars(old)[name] for name in layout_names if name in vars(old)}
        if issubclass(old, tuple):  # pickles hold constants
            namespace["__reduce__"] = lambda record: (tuple.__new__, (old, tuple(record)))
        if is_record(old):
            namespace[ORIGINAL_CLASS_ATTRIBUTE] = old
        return self._copy_class(old, namespace)

    def _is_ordinary_user_class(self, kind: type) -> bool:
        """Return whether the author has written a class and its bases, without a metaclass."""
        bases = [base for base in kind.__mro__ if base not in _NEUTRAL_BASES]
        is_user_class = all(
            self.is_user_module(base.__module__) and is_python_class(base) for base in bases
        )
        return bool(bases) and is_user_class and type(kind) in (type, ABCMeta)

    def _should_copy_enum(self, enum: type[Enum]) -> bool:
        if type(enum) is not EnumType or issubclass(enum, Flag) or not enum.__members__:
            return False
        if any(not is_python_class(base) and base not in (object, str) for base in enum.__mro__):
            return False
        members = (
            m for b in enum.__mro__ if self.is_user_module(b.__module__) for m in vars(b).values()
        )
        methods = filter(None, map(source.unwrap_function, members))
        if any("__class__" in method.__code__.co_freevars for method in methods):
            return False  # the copy has no base classes for `super()`
        for value, _ in _walk_reachable([enum], self.is_user_module):
            is_class = isinstance(value, type) and value not in enum.__mro__
            if is_class or _reads_data(value):
                return True
        return False

    def _copy_plain_enum(self, old: type[Enum]) -> type:
        members = {name: self.of(member._value_) for name, member in old.__members__.items()}
        if id(old) not in self._copies:  # a method of a value may have named it
            make_enum: Any = Enum
            mixin = str if issubclass(old, str) else None
            self._fill_enum(
                old, make_enum(old.__name__, members, type=mixin, module=old.__module__)
            )
        new: type = self._copies[id(old)]
        return new

    def _copy_instance(self, value: Any) -> Any:
        kind = type(value)
        if kind in SCALARS:
            return value
        if kind is ModuleType:  # such as a class's attribute
            return self._copy_submodule(value, self._names)
        if isinstance(value, Enum):
            return member_in(self.of(kind), value)
        if self._is_ordinary_user_class(kind):
            return self._copy_object(value)
        if kind is _CACHED_FUNCTION:
            function = self.of(value.__wrapped__)
            return self._register_copy(value, lru_cache(**value.cache_parameters())(function))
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
        if isinstance(value, dict) and is_table(value) and not is_plain_data(value):
            return self._copy_mapping(value)
        return super()._copy_instance(value)

    def _copy_mapping(self, old: Any) -> Any:
        new = self._register_copy(old, self._track_if_mutable(copy.copy(old)))
        new.clear()
        for key, value in old.items():
            new[self.of(key)] = self.of(value)
        if hasattr(old, "default_factory"):
            new.default_factory = self.of(old.default_factory)
        return new

    def _copy_object(self, old: Any) -> Any:
        kind = self.of(type(old))
        items = list(map(self.of, old)) if isinstance(old, tuple) else None
        if id(old) in self._copies:  # a method of its class has named it
            return self._copies[id(old)]
        new = self._register_copy(
            old, object.__new__(kind) if items is None else tuple.__new__(kind, items)
        )
        self._fill_instance(old, new)
        return new
