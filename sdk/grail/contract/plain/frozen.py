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

from grail.contract import source
from grail.contract.debug import printing
from grail.contract.debug.recompile import text_of_file
from grail.contract.forms.packed import is_record
from grail.contract.forms.runs import ORIGINAL
from grail.contract.functions.text_length import length
from grail.contract.held import Pooled, code_of
from grail.contract.plain.constants import COLLECTIONS, SCALARS, is_data, is_table
from grail.contract.plain.numbers import Member, defer_arithmetic
from grail.contract.reflection.instructions import summary

_NOT_COPIED = frozenset({"__dict__", "__weakref__", "__init_subclass__", "__slots__", "_abc_impl"})

Constants = Mapping[tuple[str, str], object]
"""The plain data that a class reads, by the name of its class, module or function, and its own."""


class Code(NamedTuple):
    """The copies of an app's functions, and the text that each of their files had then."""

    functions: Sequence[FunctionType]
    texts: Mapping[str, str]
    has_looks: bool
    """Whether a function names `print` or `breakpoint`."""
    copies: Mapping[FunctionType, FunctionType]
    """The copy of each function that has one. A method of a `NamedTuple` may have none."""


class Frozen:
    """Copies classes, and all that their functions can reach by name.

    `bases` replaces base classes. `constants` replaces data that may have changed since an earlier
    copy. Afterwards, `self.constants` has the data of this copy.
    """

    def __init__(self, bases: Mapping[type, type], constants: Constants | None = None) -> None:
        self._made: dict[int, Any] = {id(old): new for old, new in bases.items()}
        self._roots = tuple(bases)
        self._modules: set[str | None] = set()  # those of the app's classes, even if installed
        self._originals: list[object] = []  # keeps each `id` in `_made` unique
        self._earlier, self._has_looks = constants or {}, False
        self.constants: dict[tuple[str, str], object] = {}
        self.functions: list[FunctionType] = []
        """The copies of the app's functions."""
        self.mutable: dict[int, tuple[str, Any]] = {}
        """The copied containers that a function could change, with their variables' names."""
        self.shared: list[object] = []
        """The values that the copy shares with the original. See `deep_copy`."""
        self.holders: dict[int, str] = {}
        """The names under which `constants` has the data of functions and objects, by `id`."""
        self._variable = ""
        self.copies_records = False
        """Whether a `NamedTuple` and a dataclass with slots get copies, as their `IntEnum`s do."""

    def code(self) -> Code:
        """Return the functions that have been copied."""
        files = {each.__code__.co_filename: each.__code__ for each in self.functions}
        texts = {file: text_of_file(code) for file, code in files.items()}
        copies = {f: self._made[id(f)] for f in self._originals if isinstance(f, FunctionType)}
        return Code(self.functions, texts, self._has_looks, copies)

    def of(self, value: Any) -> Any:
        """Return the copy of a value. What belongs to Python or to a library stays itself."""
        if id(value) in self._made:
            return self._made[id(value)]
        kind = type(value)
        if kind is FunctionType:
            # Python 3.14 keeps annotations in a function. The classes that they name are no rules.
            is_own = self.is_own(value.__module__) and value.__name__ != "__annotate__"
            return self._function(value) if is_own else self._share(value)
        if isinstance(value, type) and issubclass(value, Exception):
            return value  # the caller compares a refusal's cause with his own class
        named = value if issubclass(kind, type) else kind
        if issubclass(named, IntFlag) and self.is_own(named.__module__):
            defer_arithmetic(named)
        if isinstance(value, type):
            return (
                self._enum(value)
                if issubclass(value, IntEnum) and value.__members__
                else self._class(value)
            )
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
            items: list[Any] = self._keep(value, self._watched([]))
            items += map(self.of, value)
            return items
        if kind is dict:
            entries: dict[Any, Any] = self._keep(value, self._watched({}))
            entries |= {self.of(key): self.of(each) for key, each in value.items()}
            return entries
        if kind is set:
            return self._keep(value, self._watched({*map(self.of, value)}))
        if kind in COLLECTIONS:
            return kind(map(self.of, value))
        if self.copies_records and isinstance(value, tuple) and is_record(kind):
            return tuple.__new__(self.of(kind), map(self.of, value))
        return self._instance(value)

    def copy_of(self, kind: type) -> Any:
        """Return the copy of a class if there is one, and else the class."""
        return self._made.get(id(kind), kind)

    def _share(self, value: Any) -> Any:
        if type(value) not in SCALARS:
            self.shared.append(value)
        return value

    def _name_holder(self, value: object, name: str) -> str:
        return self.holders.setdefault(id(value), name)

    def is_own(self, module: str | None) -> bool:
        """Return whether the code of a module is copied."""
        return source.is_authors(module, self._modules)

    def _enum(self, old: type[IntEnum]) -> Any:
        """Copy an `IntEnum`, so that `Fee.LOW * amount` is a number of the app, and no bare int."""
        members = {name: int(member) for name, member in old.__members__.items()}
        self.constants[old.__qualname__, "__members__"] = members  # so that an edit is seen
        make: Any = Enum
        new = self._fill_enum(old, make(old.__name__, members, type=Member, module=old.__module__))
        if any(member._value_ != int(member) for member in old):  # its `__new__` has set them
            for member in old:
                new[member._name_]._value_ = member._value_
            new._value2member_map_ = {v: new[m._name_] for v, m in old._value2member_map_.items()}
        return new

    def _fill_enum(self, old: type[Enum], new: Any) -> Any:
        """Give the copy of an enum its methods and attributes."""
        self._keep(old, new)
        setattr(new, ORIGINAL, old)
        for name in ("__str__", "__format__"):  # those of an `IntEnum` differ from an `Enum`'s
            setattr(new, name, getattr(old, name))
        for base in (each for each in old.__mro__[::-1] if each.__module__ != "enum"):
            for name, value in vars(base).items():
                function = source.function_in(value)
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
        return self._share(value)

    def _keep(self, old: object, new: Any) -> Any:
        self._originals.append(old)
        self._made[id(old)] = new
        return new

    def _watched(self, made: Any, name: str = "") -> Any:
        if isinstance(made, MutableSequence | MutableMapping | set):
            self.mutable[id(made)] = name or self._variable, made
        return made

    def _named(self, holder: str, name: str, value: object) -> Any:
        self._variable = "a parameter's default" if name == "__defaults__" else name
        if not is_data(value):
            return self.of(value)
        found = self.of(self._earlier.get((holder, name), value))
        self.constants[holder, name] = found
        return found

    def _instance(self, value: Any) -> Any:
        """Copy an object with settings, such as an instance of the author's dataclass."""
        kind = type(value)
        # Classes that `exec` has made are in the module `builtins`, as Python's own are.
        is_written = type(kind) is type and is_python_class(kind)
        is_own = kind is SimpleNamespace or (is_written and self.is_own(kind.__module__))
        if not is_own:
            self._share(value)
            return self._keep(value, self._watched(copy.copy(value))) if is_table(value) else value
        if isinstance(value, cached_property) or not source.attributes(value):
            return self._share(value)
        made = self._keep(value, copy.copy(value))
        self._fill_instance(value, made)
        if self.of(kind) is not kind:  # its methods read globals too
            object.__setattr__(made, "__class__", self.of(kind))
        return made

    def _fill_instance(self, old: object, new: object) -> None:
        kind = type(old)
        if not any(isinstance(m, cached_property) for c in kind.__mro__ for m in vars(c).values()):
            self._watched(getattr(new, "__dict__", None))
        holder = self._name_holder(old, f"{kind.__qualname__} {len(self.constants)}")
        for name, each in source.attributes(old).items():
            object.__setattr__(new, name, self._named(holder, name, each))

    def _class(self, old: type) -> type:
        is_plain = all(type(base) is type and "__slots__" not in vars(base) for base in old.__mro__)
        is_own = is_plain and self.is_own(old.__module__) and old.__basicsize__ <= _OBJECT_SIZE
        if self.copies_records and not is_plain and is_record(old) and ORIGINAL not in vars(old):
            return self._record(old)
        if old is object or (not is_own and not issubclass(old, self._roots)):
            return cast(type, self._share(old))
        if not self.functions and not self._originals and issubclass(old, Pooled):
            printing.guard(code_of(old))
        return self._copy_class(old, {ORIGINAL: old} if is_dataclass(old) else {})

    def _copy_class(self, old: type, namespace: Mapping[str, object]) -> type:
        self._modules.add(old.__module__)
        bases = tuple(map(self.of, old.__bases__))
        if id(old) not in self._made:  # a function of a base class may have named it
            about: dict[str, Any] = {"__module__": old.__module__, "__qualname__": old.__qualname__}
            about |= namespace
            new = self._keep(old, type(old)(old.__name__, bases, about))
            for name, value in vars(old).items():
                is_slot = isinstance(vars(new).get(name), MemberDescriptorType)
                if name not in _NOT_COPIED and not is_slot:
                    is_special = name.startswith("__") and not callable(value)
                    held = value if is_special else self._named(old.__qualname__, name, value)
                    setattr(new, name, held)
        made: type = self._made[id(old)]
        return made

    def _record(self, old: Any) -> type:
        """Copy the methods and constants of a class with slots into a subclass."""
        about = {"__module__": old.__module__, "__qualname__": old.__qualname__, "__slots__": ()}
        if issubclass(old, tuple):
            about["__reduce__"] = lambda record: (old, tuple(record))
        new: Any = self._keep(old, type(old.__name__, (old,), {**about, ORIGINAL: old}))
        for base in old.__mro__[-2::-1]:
            for name, value in vars(base).items():
                if source.function_in(value) or isinstance(value, IntEnum):
                    setattr(new, name, self.of(value))
                elif not is_reserved(name):
                    self._share(value)
        if getattr(old.__new__, "__defaults__", None):
            new.__new__ = self._made.get(id(old.__new__)) or self._function(old.__new__)
        return cast(type, new)

    def _function(self, old: FunctionType) -> FunctionType:
        outer, cells = old.__globals__, old.__closure__ or ()
        if id(outer) not in self._made:
            # A debugger can evaluate these. The other globals, such as frames, are not kept alive.
            light = (*SCALARS, FunctionType, ModuleType, type)
            self._keep(
                outer, {n: v for n, v in outer.items() if isinstance(v, light) or n[:2] == "__"}
            )
        inner = self._made[id(outer)]
        empty = [cell for cell in cells if id(cell) not in self._made]
        for cell in empty:
            self._keep(cell, CellType())
        closure = tuple(self._made[id(cell)] for cell in cells)
        new: FunctionType = self._keep(old, FunctionType(old.__code__, inner, None, None, closure))
        self.functions.append(new)
        # Closures share their name.
        holder = self._name_holder(old, f"{old.__qualname__} {len(self.functions)}")
        defaults = old.__defaults__, old.__kwdefaults__
        new.__defaults__, new.__kwdefaults__ = self._named(holder, "__defaults__", defaults)
        new.__qualname__, new.__doc__ = old.__qualname__, old.__doc__
        vars(new).update(vars(old))
        used = summary(old.__code__)
        names = used.names
        for name, cell in zip(old.__code__.co_freevars, cells, strict=True):
            if any(cell is each for each in empty):
                with suppress(ValueError):  # the variable has no value yet
                    value = self._used(holder, name, cell.cell_contents, names)
                    self._made[id(cell)].cell_contents = value
        for name in used.globals:
            if name in outer:
                inner[name] = self._used(old.__module__, name, outer[name], names)
        for imported in source.imported_by(old, self._modules):
            self.shared += list_named(imported, names)
        for name in used.stored_globals:
            self._watched(inner, name)
        if "len" in names:
            inner.setdefault("len", length)
        if not printing.LOOKS.isdisjoint(names):
            self._has_looks = True
            if printing.guard_of(old.__code__) is None:
                inner |= {n: printing.unguarded(n) for n in printing.LOOKS if n not in outer}
        return new

    def _used(self, holder: str, name: str, value: object, names: Sequence[str]) -> Any:
        """Copy a variable of a function, which may use these `names` as attributes of a module."""
        if not isinstance(value, ModuleType):
            return self._named(holder, name, value)
        if not self.is_own(value.__name__):
            self.shared += list_named(value, names)
            return value
        if id(value) not in self._made:
            vars(self._keep(value, ModuleType(value.__name__))).update(vars(value))
        made = self._made[id(value)]
        for each in names:
            if each in vars(value):
                vars(made)[each] = self._named(value.__name__, each, vars(value)[each])
                if isinstance(vars(value)[each], ModuleType):
                    self.shared += list_named(vars(value)[each], names)
        return made


def list_named(value: object, names: Sequence[str]) -> list[object]:
    """Return a value; or of a module, the attributes with these names."""
    if not isinstance(value, ModuleType):
        return [value]
    return [vars(value)[name] for name in names if name in vars(value)]


def is_python_class(kind: type) -> bool:
    """Return whether a class was created at run time, unlike `int` or `dict`."""
    return bool(kind.__flags__ & _HEAP_TYPE)


def is_reserved(name: str) -> bool:
    """Return whether Python or its `enum` module keeps its own data under such a name."""
    return name.startswith("_") and name.endswith("_")


def is_enum_attribute(enum: type[Enum], name: str) -> bool:
    """Return whether a name in an enum's class is the author's, and no member."""
    return not is_reserved(name) and name not in enum.__members__


_OBJECT_SIZE = type("Empty", (), {}).__basicsize__
_HEAP_TYPE = 1 << 9
