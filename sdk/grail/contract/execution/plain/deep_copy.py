"""Copies an app's class in full, so that nothing that the program does later changes the app.

`ClassCopier` alone shares `NamedTuple`s, plain enums, classes with slots, cached functions and
libraries' objects with the program. It runs first all the same: pickles hold its digest, and its
names of the constants.
"""

from __future__ import annotations

import builtins
import copy
import io
import os
import sys
import typing
from abc import ABCMeta
from collections import ChainMap, OrderedDict, UserList, defaultdict, deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import is_dataclass
from enum import Enum, EnumType, Flag, IntEnum
from functools import cached_property, lru_cache, partial, partialmethod
from importlib.util import resolve_name
from numbers import Number
from types import (
    BuiltinFunctionType,
    DynamicClassAttribute,
    FunctionType,
    MappingProxyType,
    MethodWrapperType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, Protocol, cast

from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import Held
from grail.contract.datatypes import values
from grail.contract.datatypes.composites.packed import Packed, is_record
from grail.contract.datatypes.composites.runs import ORIGINAL_CLASS_ATTRIBUTE, member_in
from grail.contract.execution.plain.constants import SCALARS, Environment, is_plain_data
from grail.contract.execution.plain.frozen import (
    ClassCopier,
    Code,
    Constants,
    is_python_class,
)
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode
from grail.contract.reflection.value_parts import (
    CACHED_FUNCTION,
    ValueKind,
    classify_value,
    is_definition,
    is_reserved,
    is_table,
)
from grail.runtime.code_origin import SDK, find_origin

_IMMUTABLE_BASES = (tuple, frozenset, int, float, str, bytes)
_BUILTIN_BASES = (
    *_IMMUTABLE_BASES,
    *(OrderedDict, defaultdict, dict, list, set, deque, SimpleNamespace, object),
)
"""The built-in classes whose state `_copy_object` knows."""
_MODULES_OF_BASES = ("abc", "argparse", "collections", "collections.abc", "typing")
"""Their classes that are written in Python keep all their state in attributes."""
_METACLASSES = (type, ABCMeta, type(Protocol))


def copy_app_classes(
    layout: Layout, bases: Mapping[type, type], constants: Constants | None, classes: Iterable[Any]
) -> tuple[ClassCopier, DeepClassCopier]:
    """Copy an app and further classes. Returns the copy for a pickle's digest, and that to run."""
    roots = layout.app, *list_record_and_enum_classes(layout), *classes
    shallow = _copy_roots(ClassCopier(bases, constants), layout, roots)
    bytecodes = [summarize_bytecode(function.__code__) for function in layout.code.reachable]
    attributes = {name for bytecode in bytecodes for name in bytecode.attributes}
    strings = {text for bytecode in bytecodes for text in bytecode.constants if type(text) is str}
    deep = DeepClassCopier(bases, constants, attributes, strings)
    deep.owner_names = shallow.owner_names
    deep.of((*roots, *layout.message_records))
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


def find_shared_rules(copier: DeepClassCopier) -> Iterator[str]:
    """Yield the members that the app uses and that follow the program, such as `Right.fee`.

    They belong to classes that have no copy: exceptions, an `IntFlag`, and a library's subclasses.
    """
    objects = *copier.shared, *copier.snapshots.values()
    shared = (value if isinstance(value, type) else type(value) for value in objects)
    classes = dict.fromkeys(
        base
        for kind in (*shared, *copier.exception_classes)
        if copier.copy_of(kind) is kind and not issubclass(kind, Held)
        for base in kind.__mro__
        if copier.is_user_module(base.__module__) and is_python_class(base)
    )
    for kind in classes:
        for name, member in vars(kind).items():
            if name in copier.attribute_names and _follows_program(member, copier.is_user_module):
                yield f"{kind.__name__}.{name}"


def _follows_program(member: object, is_user_module: Callable[[str], bool]) -> bool:
    """Return whether a class's member is a constant, or a function that reads one."""
    function = source.unwrap_function(member)
    if function is None:
        return _is_constant(member) and not isinstance(member, Enum)
    return any(_reads_data(value) for value, _ in _walk_reachable([function], is_user_module))


def _is_duplicated(copier: ClassCopier, value: object) -> bool:
    if not isinstance(value, type) or issubclass(value, Held):
        return False
    return copier.copy_of(value) is not value


def _reads_data(value: object) -> bool:
    if not isinstance(value, FunctionType):
        return False
    if source.is_generated(value) or value.__name__ == "__repr__":  # a dataclass wraps this one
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
    elif not is_table(value) or not is_plain_data(value):  # a long table of numbers leads nowhere
        if isinstance(value, Enum) or is_user_module(type(value).__module__):
            yield from (type(value), *source.get_instance_attributes(value).values())
        if isinstance(value, Enum):
            yield value._value_
        elif find_origin(type(value).__module__) not in SDK:
            yield from classify_value(value, is_user_module).parts


def _is_setting(value: object) -> bool:
    is_container = type(value) in (list, dict, set) and is_plain_data(value)
    return is_container or value is os.environ


class DeepClassCopier(ClassCopier):
    """Also copies what `ClassCopier` shares."""

    def __init__(
        self,
        bases: Mapping[type, type],
        constants: Constants | None,
        attributes: set[str],
        strings: set[str],
    ) -> None:
        """`attributes` and `strings` are those in the code of the app's functions."""
        super().__init__(bases, constants)
        self.attribute_names = {name for name in attributes if not is_reserved(name)}
        self._strings = sorted(strings)
        # A string may be for `getattr`.
        self._names = sorted(name for name in attributes | strings if not is_reserved(name))
        self._copied_modules: set[tuple[ModuleType, tuple[str, ...]]] = set()
        self._library_modules: dict[ModuleType, ModuleType] = {}
        self._imports: dict[tuple[str | None, str, bool], ModuleType] = {}
        self.snapshots: dict[int, object] = {}
        """The copies of libraries' objects, by the `id` of their originals."""
        self.uncopyable: list[object] = []
        """The objects of libraries that can change, but have no copy."""
        self.exception_classes: list[type] = []
        """They are never copied, since the program must be able to catch them."""

    def of(self, value: Any) -> Any:
        """Return the copy of a value, and note each class of exceptions."""
        if isinstance(value, type) and issubclass(value, Exception):
            self.exception_classes.append(value)
        return super().of(value)

    def _prepare_imports(self, old: FunctionType, new_globals: dict[str, Any]) -> None:
        if summarize_bytecode(old.__code__).imports:  # a function keeps its first built-ins
            new_globals["__builtins__"] = {**vars(builtins), "__import__": self._import_copy}

    def _copy_imports(self, old: FunctionType) -> None:
        code = summarize_bytecode(old.__code__)
        list(source.iter_imported_values(old, self._modules))  # imports the author's modules
        package = old.__globals__.get("__package__")
        for module, names in code.imports:
            with suppress(ImportError, KeyError):  # the statement then imports when it runs
                name = resolve_name(module, package)
                imported = sys.modules[name if names else name.partition(".")[0]]
                key = package, module, bool(names)
                self._imports[key] = self._copy_submodule(imported, code.names)

    def _import_copy(
        self, name: str, scope: Any = None, local: Any = None, names: Any = (), level: int = 0
    ) -> ModuleType:
        """Replace `__import__` in the copy of a function."""
        module = __import__(name, scope, local, names, level)
        key = (scope or {}).get("__package__"), "." * level + name, bool(names)
        return self._imports.get(key, module)

    def _copy_library_module(self, module: ModuleType, names: Sequence[str]) -> ModuleType:
        """Copy the settings in a library's module, such as `os.environ` and `sys.argv`."""
        members = {name: vars(module)[name] for name in names if name in vars(module)}
        settings = {name: value for name, value in members.items() if _is_setting(value)}
        if not settings or find_origin(module.__name__) in SDK:
            return self._library_modules.get(module) or super()._copy_library_module(module, names)
        module_copy = self._library_modules.setdefault(module, ModuleType(module.__name__))
        vars(module_copy)["__getattr__"] = partial(getattr, module)
        for name, value in settings.items():
            vars(module_copy)[name] = self._copy_named_value(module.__name__, name, value)
        return module_copy

    def _copy_variable(
        self, owner_name: str, name: str, value: object, names: Sequence[str]
    ) -> Any:
        if isinstance(value, ModuleType) and self.is_user_module(value.__name__):
            names = [*dict.fromkeys([*names, *self._names])]  # a function may pass the module on
        return super()._copy_variable(owner_name, name, value, names)

    def _copy_function(self, old: FunctionType) -> FunctionType:
        new = super()._copy_function(old)
        for name, value in vars(old).items():
            if name in self._names:  # the SDK's own marks stay as they are
                vars(new)[name] = self._copy_named_value(self.owner_names[id(old)], name, value)
        return new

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

    def _create_class(self, old: type, bases: tuple[type, ...], namespace: dict[str, Any]) -> type:
        metaclass: type = type(old)
        if metaclass in _METACLASSES or not self._is_ordinary_user_class(old):
            return super()._create_class(old, bases, namespace)
        # The author's metaclass must not run again: it may register the class, or need its members.
        base: Any = next(base for base in metaclass.__mro__ if base in _METACLASSES)
        return cast(type, base.__new__(self.of(metaclass), old.__name__, bases, namespace))

    def _is_user_class(self, kind: type) -> bool:
        return self.is_user_module(kind.__module__) and is_python_class(kind)

    def _is_ordinary_user_class(self, kind: type) -> bool:
        """Return whether the author has written a class, and no library manages its state."""
        bases = (base for base in (*kind.__mro__, *type(kind).__mro__) if base not in _METACLASSES)
        return (
            self._is_user_class(kind)
            and all(
                base in _BUILTIN_BASES
                or base.__module__ in _MODULES_OF_BASES
                or self._is_user_class(base)
                for base in bases
            )
            and not typing.is_typeddict(kind)
        )

    def _should_copy_enum(self, enum: type[Enum]) -> bool:
        if type(enum) is not EnumType or not enum.__members__:
            return False
        if any(not is_python_class(base) and base not in (object, str) for base in enum.__mro__):
            return False
        members = (
            m for b in enum.__mro__ if self.is_user_module(b.__module__) for m in vars(b).values()
        )
        methods = filter(None, map(source.unwrap_function, members))
        if any("__class__" in method.__code__.co_freevars for method in methods):
            return False  # the copy has no base classes for `super()`
        if self.is_user_module(enum.__module__) and any(
            not is_reserved(name) for member in enum for name in vars(member)
        ):
            return True
        for value, _ in _walk_reachable([enum], self.is_user_module):
            is_class = isinstance(value, type) and value not in enum.__mro__
            if is_class or _reads_data(value) or isinstance(value, list | dict | set):
                return True
        return False

    def _copy_plain_enum(self, old: type[Enum]) -> type:
        members = {name: self.of(member._value_) for name, member in old.__members__.items()}
        if id(old) not in self._copies:  # a method of a value may have named it
            options = {"type": str if issubclass(old, str) else None, "module": old.__module__}
            base: Any = Enum
            if issubclass(old, Flag):
                base = Flag
                options["boundary"] = vars(old)["_boundary_"]
            self._fill_enum(old, base(old.__name__, members, **options))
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
        if kind is SimpleNamespace or self._is_ordinary_user_class(kind):
            return self._copy_object(value)
        if kind is CACHED_FUNCTION and self._leads_to_user_function(value):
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
        if isinstance(value, deque | UserList) and is_table(value):
            return self._copy_sequence(value)
        if isinstance(value, Mapping) and is_table(value) and kind is not ChainMap:
            return self._copy_mapping(value)
        if kind in (BuiltinFunctionType, MethodWrapperType) and not is_definition(value):
            return getattr(self.of(value.__self__), value.__name__)  # such as `FEES.get`
        if self._is_changeable_library_object(value):
            return self._copy_library_object(value)
        return super()._copy_instance(value)

    def _leads_to_user_function(self, value: object) -> bool:
        return any(function for _, function in _walk_reachable([value], self.is_user_module))

    def _is_changeable_library_object(self, value: object) -> bool:
        module = type(value).__module__
        if find_origin(module) in SDK:
            return False
        if self.is_user_module(module):  # a library's metaclass has made its class
            return type(type(value)) is not type and not isinstance(value, Hashable)
        # An iterator gives each call another value, which the compiler's checks must still see.
        if isinstance(value, SimpleNamespace | Iterator | io.IOBase) or is_definition(value):
            return False
        if is_table(value):
            return isinstance(value, ChainMap)  # its shallow copy would share all but one dict
        if not isinstance(value, Hashable):
            return True
        has_fixed_value = type(value).__eq__ is not object.__eq__  # since its hash must not change
        kind = classify_value(value, self.is_user_module).kind
        return kind is ValueKind.UNKNOWN and not has_fixed_value

    def _copy_library_object(self, old: Any) -> Any:
        if old is os.environ:  # its copy would still write to the process's environment
            named = {name: old[name] for name in self._strings if name in old}
            saved = self._copy_named_value("os", "environ", named)
            others = {name: value for name, value in old.items() if name not in named}
            return self._register_copy(old, Environment(others | saved))
        try:
            self.snapshots[id(old)] = self._register_copy(old, copy.deepcopy(old))
        except Exception:  # noqa: BLE001 -- copying may run any code of the object's class
            self.uncopyable.append(old)
            return self._mark_shared(old)
        new = self.snapshots[id(old)]
        for name, value in source.get_instance_attributes(old).items():
            if self._leads_to_user_function(value):  # `deepcopy` shares functions and classes
                object.__setattr__(new, name, self.of(value))
        return new

    def _copy_sequence(self, old: Any) -> Any:
        new = self._register_copy(old, self._track_if_mutable(copy.copy(old)))
        new.clear()
        new.extend(map(self.of, old))
        return new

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
        # Only the methods of the built-in base run, since the author's may reject a change.
        base: Any = next(base for base in kind.__mro__ if base in _BUILTIN_BASES)
        arguments = []
        if base in (tuple, frozenset):
            arguments = [list(map(self.of, base.__iter__(old)))]
        elif base in _IMMUTABLE_BASES:
            arguments = base.__getnewargs__(old)
        if id(old) in self._copies:  # a method of its class has named it
            return self._copies[id(old)]
        new = self._register_copy(old, base.__new__(kind, *arguments))
        if issubclass(base, dict):
            entries = {self.of(key): self.of(value) for key, value in base.items(old)}
            for key, value in entries.items():
                base.__setitem__(new, key, value)
            if base is defaultdict:
                object.__setattr__(new, "default_factory", self.of(old.default_factory))
        elif base in (list, set, deque):
            limit = [old.maxlen] if base is deque else []
            base.__init__(new, map(self.of, base.__iter__(old)), *limit)
        self._fill_instance(old, new)
        return new
