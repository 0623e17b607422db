"""Copies an app's class as it is now, so that later edits do not change a deployed app.

On a chain, an app keeps the rules that it was deployed with. So the copy has its own functions,
class attributes, globals and closures. Its code objects are the author's, so that tracebacks and
debuggers show his lines. Only its prints and breakpoints are guarded: see `debug.printing`.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping, MutableMapping, MutableSequence, Sequence
from contextlib import suppress
from dataclasses import is_dataclass
from enum import Enum, IntEnum, IntFlag
from functools import cached_property, partial
from types import (
    CellType,
    FunctionType,
    MemberDescriptorType,
    MethodType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, NamedTuple, cast

from grail.contract.app_class.utxo_classes import MainUtxo, collect_app_code
from grail.contract.datatypes.composites.packed import is_record
from grail.contract.datatypes.composites.runs import ORIGINAL_CLASS_ATTRIBUTE
from grail.contract.execution.debug import printing
from grail.contract.execution.functions.text_length import length
from grail.contract.execution.plain.constants import COLLECTIONS, SCALARS, is_plain_data
from grail.contract.execution.plain.numbers import Member, defer_arithmetic
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode
from grail.contract.reflection.source_text import read_source_text
from grail.contract.reflection.value_parts import is_reserved, is_table

_NOT_COPIED = frozenset({"__dict__", "__weakref__", "__init_subclass__", "__slots__", "_abc_impl"})

Constants = Mapping[tuple[str, str], object]
"""The plain data that a class reads, by the name of its class, module or function, and its own."""


class Code(NamedTuple):
    """The copies of an app's functions, and the source of their files when they were copied."""

    functions: Sequence[FunctionType]
    texts: Mapping[str, str]
    has_looks: bool
    """Whether a function names `print` or `breakpoint`."""
    copies: Mapping[FunctionType, FunctionType]
    """The copy of each function that has one. A method of a `NamedTuple` may have none."""


class ClassCopier:
    """Copies classes, and all that their functions can reach by name.

    `bases` replaces base classes. `constants` replaces data that may have changed since an earlier
    copy. Afterwards, `self.constants` has the data of this copy. For `follows_packages`, see
    `source.is_user_module`.
    """

    def __init__(
        self,
        bases: Mapping[type, type],
        constants: Constants | None = None,
        *,
        follows_packages: bool = True,
    ) -> None:
        self._follows_packages = follows_packages
        self._copies: dict[int, Any] = {id(old): new for old, new in bases.items()}
        self._roots = tuple(bases)
        self._modules: set[str | None] = set()  # those of the app's classes, even if installed
        self._originals: list[object] = []  # keeps each `id` in `_copies` unique
        self._saved_constants = constants or {}
        self._has_debug_code = False
        self._app_and_bases: list[type[MainUtxo]] = []
        self.constants: dict[tuple[str, str], object] = {}
        self.functions: list[FunctionType] = []
        """The copies of the app's functions."""
        self.mutable_containers: dict[int, tuple[str, Any]] = {}
        """The copied containers that a function could change, with their variables' names."""
        self.shared: list[object] = []
        """The values that the copy shares with the original. See `deep_copy`."""
        self.owner_names: dict[int, str] = {}
        """The names under which `constants` has the data of functions and objects, by `id`."""
        self._variable_name = ""
        self.copies_records = False
        """Whether a `NamedTuple` and a dataclass with slots get copies, as their `IntEnum`s do."""

    def collect_code(self) -> Code:
        """Return the functions that have been copied."""
        files = {function.__code__.co_filename: function.__code__ for function in self.functions}
        texts = {file: read_source_text(code) for file, code in files.items()}
        copies = {f: self._copies[id(f)] for f in self._originals if isinstance(f, FunctionType)}
        return Code(self.functions, texts, self._has_debug_code, copies)

    def of(self, value: Any) -> Any:
        """Return the copy of a value. Objects of Python or of a library are not copied."""
        if id(value) in self._copies:
            return self._copies[id(value)]
        kind = type(value)
        if kind is FunctionType:
            # Python 3.14 keeps annotations in a function. The classes that they name are no rules.
            is_user_function = (
                self.is_user_module(value.__module__) and value.__name__ != "__annotate__"
            )
            return self._copy_function(value) if is_user_function else self._mark_shared(value)
        if isinstance(value, type) and issubclass(value, Exception):
            return value  # the caller compares a refusal's cause with his own class
        value_class = value if issubclass(kind, type) else kind
        if issubclass(value_class, IntFlag) and self.is_user_module(value_class.__module__):
            defer_arithmetic(value_class)
        if isinstance(value, type):
            if issubclass(value, IntEnum) and value.__members__:
                return self._copy_int_enum(value)
            return self._copy_or_share_class(value)
        if isinstance(value, IntEnum):
            return self.of(kind)[value.name]
        if kind in (staticmethod, classmethod):
            return kind(self.of(value.__func__))
        if kind is MethodType:
            return MethodType(self.of(value.__func__), self.of(value.__self__))
        if kind is property:
            return property(*map(self.of, (value.fget, value.fset, value.fdel)))
        if kind is partial:
            return partial(self.of(value.func), *self.of(value.args), **self.of(value.keywords))
        if kind is list:
            items: list[Any] = self._register_copy(value, self._track_if_mutable([]))
            items += map(self.of, value)
            return items
        if kind is dict:
            entries: dict[Any, Any] = self._register_copy(value, self._track_if_mutable({}))
            entries |= {self.of(key): self.of(item) for key, item in value.items()}
            return entries
        if kind is set:
            return self._register_copy(value, self._track_if_mutable({*map(self.of, value)}))
        if kind in COLLECTIONS:
            return kind(map(self.of, value))
        if self.copies_records and isinstance(value, tuple) and is_record(kind):
            return tuple.__new__(self.of(kind), map(self.of, value))
        return self._copy_instance(value)

    @property
    def originals(self) -> Sequence[object]:
        """The values that have been copied."""
        return self._originals

    def copy_of(self, kind: type) -> Any:
        """Return the copy of a class if there is one, and else the class."""
        return self._copies.get(id(kind), kind)

    def _mark_shared(self, value: Any) -> Any:
        if type(value) not in SCALARS:
            self.shared.append(value)
        return value

    def _register_owner_name(self, value: object, name: str) -> str:
        return self.owner_names.setdefault(id(value), name)

    def is_user_module(self, module: str | None) -> bool:
        """Return whether the code of a module is copied."""
        return source.is_user_module(module, self._modules, follows_packages=self._follows_packages)

    def _copy_int_enum(self, old: type[IntEnum]) -> Any:
        """Copy an `IntEnum`, so that `Fee.LOW * amount` is a number of the app, and no bare int."""
        members = {name: int(member) for name, member in old.__members__.items()}
        self.constants[old.__qualname__, "__members__"] = members  # so that an edit is seen
        make_enum: Any = Enum
        new = self._fill_enum(
            old, make_enum(old.__name__, members, type=Member, module=old.__module__)
        )
        if any(member._value_ != int(member) for member in old):  # its `__new__` has set them
            for member in old:
                new[member._name_]._value_ = member._value_
            new._value2member_map_ = {v: new[m._name_] for v, m in old._value2member_map_.items()}
        return new

    def _fill_enum(self, old: type[Enum], new: Any) -> Any:
        """Give the copy of an enum its methods and attributes."""
        self._register_copy(old, new)
        setattr(new, ORIGINAL_CLASS_ATTRIBUTE, old)
        for name in ("__str__", "__format__"):  # those of an `IntEnum` differ from an `Enum`'s
            setattr(new, name, getattr(old, name))
        for base in (class_ for class_ in old.__mro__[::-1] if class_.__module__ != "enum"):
            for name, value in vars(base).items():
                function = source.unwrap_function(value)
                if function and function.__module__ != "enum" and "_new_" not in name:
                    setattr(new, name, self.of(value))
                elif is_python_class(base) and is_enum_attribute(old, name):
                    setattr(new, name, self._copy_enum_attribute(value))
        for name, member in old.__members__.items():
            for attribute, value in vars(member).items():
                if not is_reserved(attribute):
                    vars(new[name])[attribute] = self._copy_enum_attribute(value)
        return new

    def _copy_enum_attribute(self, value: object) -> object:
        return self._mark_shared(value)

    def _register_copy(self, old: object, new: Any) -> Any:
        self._originals.append(old)
        self._copies[id(old)] = new
        return new

    def _track_if_mutable(self, value: Any, name: str = "") -> Any:
        if isinstance(value, MutableSequence | MutableMapping | set):
            self.mutable_containers[id(value)] = name or self._variable_name, value
        return value

    def _copy_named_value(self, owner_name: str, name: str, value: object) -> Any:
        self._variable_name = "a parameter's default" if name == "__defaults__" else name
        if not is_plain_data(value):
            return self.of(value)
        value_copy = self.of(self._saved_constants.get((owner_name, name), value))
        self.constants[owner_name, name] = value_copy
        return value_copy

    def _copy_instance(self, value: Any) -> Any:
        """Copy an object with settings, such as an instance of the author's dataclass."""
        kind = type(value)
        # Classes that `exec` has made are in the module `builtins`, as Python's own are.
        is_ordinary_class = type(kind) is type and is_python_class(kind)
        is_user_object = kind is SimpleNamespace or (
            is_ordinary_class and self.is_user_module(kind.__module__)
        )
        if not is_user_object:
            self._mark_shared(value)
            if not is_table(value):
                return value
            return self._register_copy(value, self._track_if_mutable(copy.copy(value)))
        if isinstance(value, cached_property) or not source.get_instance_attributes(value):
            return self._mark_shared(value)
        instance_copy = self._register_copy(value, copy.copy(value))
        self._fill_instance(value, instance_copy)
        if self.of(kind) is not kind:  # its methods read globals too
            object.__setattr__(instance_copy, "__class__", self.of(kind))
        return instance_copy

    def _fill_instance(self, old: object, new: object) -> None:
        kind = type(old)
        if not any(isinstance(m, cached_property) for c in kind.__mro__ for m in vars(c).values()):
            self._track_if_mutable(getattr(new, "__dict__", None))
        owner_name = self._register_owner_name(old, f"{kind.__qualname__} {len(self.constants)}")
        for name, attribute in source.get_instance_attributes(old).items():
            object.__setattr__(new, name, self._copy_named_value(owner_name, name, attribute))

    def _copy_or_share_class(self, old: type) -> type:
        is_plain = all(type(base) is type and "__slots__" not in vars(base) for base in old.__mro__)
        is_user_class = (
            is_plain and self.is_user_module(old.__module__) and old.__basicsize__ <= _OBJECT_SIZE
        )
        if (
            self.copies_records
            and not is_plain
            and is_record(old)
            and ORIGINAL_CLASS_ATTRIBUTE not in vars(old)
        ):
            return self._copy_record_class(old)
        if old is object or (not is_user_class and not issubclass(old, self._roots)):
            return cast(type, self._mark_shared(old))
        if not self.functions and not self._originals and issubclass(old, MainUtxo):
            # The bases need guards for the summary of a pickle, which has overridden methods too.
            # But a subclass may give an inherited print a check, so its own guards come last.
            self._app_and_bases.append(old)
            for app in reversed(self._app_and_bases):
                printing.install_print_guards(collect_app_code(app))
        return self._copy_class(old, {ORIGINAL_CLASS_ATTRIBUTE: old} if is_dataclass(old) else {})

    def _copy_class(self, old: type, namespace: Mapping[str, object]) -> type:
        self._modules.add(old.__module__)
        bases = tuple(map(self.of, old.__bases__))
        if id(old) not in self._copies:  # a function of a base class may have named it
            class_namespace: dict[str, Any] = {
                "__module__": old.__module__,
                "__qualname__": old.__qualname__,
            }
            class_namespace |= namespace
            new = self._register_copy(old, self._create_class(old, bases, class_namespace))
            for name, value in vars(old).items():
                is_slot = isinstance(vars(new).get(name), MemberDescriptorType)
                if name not in _NOT_COPIED and not is_slot:
                    is_special = name.startswith("__") and not callable(value)
                    attribute = value
                    if not is_special:
                        attribute = self._copy_named_value(old.__qualname__, name, value)
                    setattr(new, name, attribute)
        class_copy: type = self._copies[id(old)]
        return class_copy

    def _create_class(self, old: type, bases: tuple[type, ...], namespace: dict[str, Any]) -> type:
        return type(old)(old.__name__, bases, namespace)

    def _copy_record_class(self, old: Any) -> type:
        """Copy the methods and constants of a class with slots into a subclass."""
        namespace = {
            "__module__": old.__module__,
            "__qualname__": old.__qualname__,
            "__slots__": (),
        }
        if issubclass(old, tuple):
            namespace["__reduce__"] = lambda record: (old, tuple(record))
        new: Any = self._register_copy(
            old, type(old.__name__, (old,), {**namespace, ORIGINAL_CLASS_ATTRIBUTE: old})
        )
        for base in old.__mro__[-2::-1]:
            for name, value in vars(base).items():
                if source.unwrap_function(value) or isinstance(value, IntEnum):
                    setattr(new, name, self.of(value))
                elif not is_reserved(name):
                    self._mark_shared(value)
        if getattr(old.__new__, "__defaults__", None):
            new.__new__ = self._copies.get(id(old.__new__)) or self._copy_function(old.__new__)
        return cast(type, new)

    def _copy_function(self, old: FunctionType) -> FunctionType:
        old_globals = old.__globals__
        cells = old.__closure__ or ()
        if id(old_globals) not in self._copies:
            # A debugger can evaluate these. The other globals, such as frames, are not kept alive.
            lightweight_types = (*SCALARS, FunctionType, ModuleType, type)
            visible_globals = {
                name: value
                for name, value in old_globals.items()
                if isinstance(value, lightweight_types) or name.startswith("__")
            }
            self._register_copy(old_globals, visible_globals)
        new_globals = self._copies[id(old_globals)]
        uncopied_cells = [cell for cell in cells if id(cell) not in self._copies]
        for cell in uncopied_cells:
            self._register_copy(cell, CellType())
        closure = tuple(self._copies[id(cell)] for cell in cells)
        self._prepare_imports(old, new_globals)
        new: FunctionType = self._register_copy(
            old, FunctionType(old.__code__, new_globals, None, None, closure)
        )
        self.functions.append(new)
        # Closures share their name.
        owner_name = self._register_owner_name(old, f"{old.__qualname__} {len(self.functions)}")
        defaults = old.__defaults__, old.__kwdefaults__
        new.__defaults__, new.__kwdefaults__ = self._copy_named_value(
            owner_name, "__defaults__", defaults
        )
        new.__qualname__ = old.__qualname__
        new.__doc__ = old.__doc__
        vars(new).update(vars(old))
        code_summary = summarize_bytecode(old.__code__)
        names = code_summary.names
        for name, cell in zip(old.__code__.co_freevars, cells, strict=True):
            if any(cell is other_cell for other_cell in uncopied_cells):
                with suppress(ValueError):  # the variable has no value yet
                    value = self._copy_variable(owner_name, name, cell.cell_contents, names)
                    self._copies[id(cell)].cell_contents = value
        for name in code_summary.globals:
            if name in old_globals:
                new_globals[name] = self._copy_variable(
                    old.__module__, name, source.read_global(old_globals, name), names
                )
        self._copy_imports(old)
        for name in code_summary.stored_globals:
            self._track_if_mutable(new_globals, name)
        if "len" in names:
            new_globals.setdefault("len", length)
        if not printing.DEBUG_FUNCTIONS.isdisjoint(names):
            self._has_debug_code = True
            if printing.find_print_guard(old.__code__) is None:
                new_globals |= {
                    n: printing.wrap_debug_builtin(n)
                    for n in printing.DEBUG_FUNCTIONS
                    if n not in old_globals
                }
        return new

    def _prepare_imports(self, old: FunctionType, new_globals: dict[str, Any]) -> None:
        """A hook for `deep_copy`, which runs before a function's copy is created."""

    def _copy_imports(self, old: FunctionType) -> None:
        """A hook for `deep_copy`, for what the `import` statements in a function give."""

    def _copy_library_module(self, module: ModuleType, names: Sequence[str]) -> ModuleType:
        self.shared += expand_module_attributes(module, names)
        return module

    def _copy_variable(
        self, owner_name: str, name: str, value: object, names: Sequence[str]
    ) -> Any:
        """Copy a variable of a function, which may use these `names` as attributes of a module."""
        if not isinstance(value, ModuleType):
            return self._copy_named_value(owner_name, name, value)
        if not self.is_user_module(value.__name__):
            return self._copy_library_module(value, names)
        if id(value) not in self._copies:
            vars(self._register_copy(value, ModuleType(value.__name__))).update(vars(value))
        module_copy = self._copies[id(value)]
        for attribute in names:
            if attribute in vars(value):
                member = source.read_global(vars(value), attribute)
                if isinstance(member, ModuleType):
                    member = self._copy_submodule(member, names)
                else:
                    member = self._copy_named_value(value.__name__, attribute, member)
                vars(module_copy)[attribute] = member
        return module_copy

    def _copy_submodule(self, module: ModuleType, names: Sequence[str]) -> Any:
        """Share a module that another one holds. Only `deep_copy` follows it."""
        self.shared += module, *expand_module_attributes(module, names)
        return self._copies.get(id(module), module)


def expand_module_attributes(value: object, names: Sequence[str]) -> list[object]:
    """Return a value; or of a module, the attributes with these names."""
    if not isinstance(value, ModuleType):
        return [value]
    return [source.read_global(vars(value), name) for name in names if name in vars(value)]


def is_python_class(kind: type) -> bool:
    """Return whether a class was created at run time, unlike `int` or `dict`."""
    return bool(kind.__flags__ & _HEAP_TYPE)


def is_enum_attribute(enum: type[Enum], name: str) -> bool:
    """Return whether a name in an enum's class is the author's, and no member."""
    return not is_reserved(name) and name not in enum.__members__


_OBJECT_SIZE = type("Empty", (), {}).__basicsize__
_HEAP_TYPE = 1 << 9
