"""Hashes all code and data that one method can reach, or finds that they cannot be known.

The hash is the same if a function only moves within its file. Unlike `plain.summary`, it covers
one method, and gives up at any library or reflection, because the compiler skips checks by it.
"""

from __future__ import annotations

import builtins
import hashlib
import marshal
import sys
from abc import ABCMeta
from collections.abc import Collection, Iterable, Iterator
from functools import partial, partialmethod
from types import (
    BuiltinFunctionType,
    CodeType,
    FunctionType,
    ModuleType,
)
from typing import Any, NamedTuple

from grail.contract.reflection import source
from grail.contract.reflection.instructions import (
    AttributePath,
    list_code_parts,
    summarize_bytecode,
)
from grail.contract.reflection.source_text import unwrap_code
from grail.contract.reflection.value_parts import CACHED_FUNCTION, ValueKind, classify_value
from grail.runtime.code_origin import SDK, Origin, find_module_origin, is_sdk_with_io

MAX_REFERENCES = 8_000
"""To hash more containers and objects for each method would take longer than the cache saves."""

_SCALARS = bool, int, float, str, bytes, type(None), type(...)

_STATELESS_MODULES = frozenset(
    {
        *("abc", "bisect", "builtins", "collections", "copy", "dataclasses", "enum", "fractions"),
        *("functools", "itertools", "math", "operator", "types", "typing"),
    }
)

_REFLECTION = frozenset(
    {
        *("attrgetter", "delattr", "dir", "eval", "exec", "getattr", "globals", "hasattr", "input"),
        *("locals", "methodcaller", "setattr", "vars", "__import__"),
    }
)
"""Functions that can reach what no code names. So can special attributes, such as `__dict__`."""

_FORMAT_METHODS = frozenset({"format", "format_map"})
"""They read the attributes that a string names, as in `"{0.fee}".format(self)`."""

_INTROSPECTING_MODULES = frozenset({"abc", "dataclasses", "types", "typing"})
_HARMLESS_FUNCTIONS = frozenset({"asdict", "assert_never", "astuple", "cast", "replace"})
"""Other public functions of these modules may read annotations, which the hash leaves out."""

_HARMLESS_SPECIAL_NAMES = frozenset({"__class__", "__init__", "__name__", "__post_init__"})


class UnknownDependency(Exception):
    """A method may use code or data that no hash covers."""


class Dependencies(NamedTuple):
    """The hash of all that a method can reach, the functions among it, and the names they use."""

    digest: bytes
    functions: Collection[FunctionType]
    names: Collection[str]


def find_dependencies(app: type, methods: Iterable[str], roots: Iterable[object]) -> Dependencies:
    """Follow these methods of an app, and the `roots`. Raises `UnknownDependency`."""
    return _DependencyWalk(app, methods).run([app, *roots])


class _DependencyWalk:
    """Describes each value once. Values refer to each other by number, so cycles do no harm."""

    def __init__(self, app: type, names: Iterable[str]) -> None:
        self._app = app
        self._modules = source.find_defining_modules([app])
        self._names = {*names, "keys"}  # `dict(x)` calls `x.keys`
        self._functions: list[FunctionType] = []
        self._reference_count = 0
        self._numbers: dict[int, int] = {}
        self._values: list[object] = []
        self._deferred: list[tuple[str, object, object]] = []
        """Methods of the app, and members of modules and the SDK. Each counts once it is named."""

    def run(self, roots: list[object]) -> Dependencies:
        hasher = hashlib.sha256()
        self._values.append(roots)
        for count, value in enumerate(self._values, 1):  # the list grows meanwhile
            # Up to version 2, equal data has equal bytes, whatever else refers to its parts.
            hasher.update(marshal.dumps(self._make_reference(self._describe(value)), 2))
            if count == len(self._values):
                self._values += [[*entry] for entry in self._deferred if entry[0] in self._names]
                self._deferred = [entry for entry in self._deferred if entry[0] not in self._names]
        return Dependencies(hasher.digest(), self._functions, self._names)

    def _make_reference(self, value: object) -> Any:
        if type(value) in _SCALARS:
            return value
        self._reference_count += 1
        if self._reference_count > MAX_REFERENCES:
            raise UnknownDependency("too much data")
        if type(value) is tuple:
            return tuple(map(self._make_reference, value))
        if id(value) not in self._numbers:
            self._numbers[id(value)] = len(self._values)
            self._values.append(value)
        return [self._numbers[id(value)]]

    def _describe(self, value: Any) -> object:
        if type(value) is list:
            return list, *value
        if isinstance(value, ModuleType):
            if self._is_authors(value.__name__) and "__getattr__" in vars(value):
                raise UnknownDependency(value.__name__)
            if find_module_origin(value.__name__) in SDK:
                self._defer_set_attributes(value)
            else:
                self._deferred += [(name, value, member) for name, member in vars(value).items()]
            return value.__name__
        if isinstance(value, FunctionType):
            return self._describe_function(value)
        if isinstance(value, CodeType):
            return list_code_parts(value)
        if isinstance(value, type):
            return self._describe_class(value)
        if isinstance(value, BuiltinFunctionType):
            if isinstance(value.__self__, ModuleType):
                return self._name_foreign(value.__self__.__name__, value.__name__)
            if value.__name__ in _FORMAT_METHODS:
                raise UnknownDependency(value.__name__)
            return value.__name__, value.__self__
        return type(value), self._describe_state(value)

    def _defer_set_attributes(self, owner: ModuleType | type | FunctionType) -> None:
        """The compiler's hash misses what an author has set, as with `grail.FEE = 30`."""
        # A package gets its submodules and its lazy exports only once the process has used them.
        is_lazy = isinstance(owner, ModuleType) and "__dir__" in vars(owner)
        lazy_names = dir(owner) if is_lazy else ()
        self._deferred += [
            (name, owner, member)
            for name, member in list(vars(owner).items())  # another thread may import
            if not name.startswith("__") and name not in lazy_names and self._may_be_authors(member)
        ]

    def _may_be_authors(self, member: object) -> bool:
        """Return whether a foreign member is data, or a module or a method of the author."""
        if isinstance(member, ModuleType):
            return source.is_user_module(member.__name__, self._modules)
        if function := source.unwrap_function(member):
            return source.is_user_module(function.__module__, self._modules)
        if isinstance(member, partial | partialmethod) or not hasattr(type(member), "__get__"):
            return True
        wrapped = getattr(member, "__wrapped__", None)  # by `staticmethod` or `functools.cache`
        return wrapped is not None and self._may_be_authors(wrapped)

    def _is_authors(self, module: str) -> bool:
        """Return False for the SDK and stateless parts of Python. Raises for any other library."""
        origin = find_module_origin(module)
        is_python = origin in (Origin.STANDARD_LIBRARY, Origin.BUILT_IN)
        if origin in SDK or (is_python and module.lstrip("_") in _STATELESS_MODULES):
            return False
        if not source.is_user_module(module, self._modules):
            raise UnknownDependency(module)
        return True

    def _name_foreign(self, module: str, name: str) -> tuple[str, str]:
        """Describe a function or a class of Python or the SDK. Their versions are in each key."""
        if self._is_authors(module) or name in _REFLECTION:
            raise UnknownDependency(name)
        _check_stateless(module)
        return module, name

    def _describe_function(self, function: FunctionType) -> object:
        code = unwrap_code(function.__code__)
        cells = tuple(source.resolve_name(function, name) for name in code.co_freevars)
        if not source.is_generated(function):
            module = function.__globals__["__name__"]  # `functools.wraps` changes `__module__`
            if not self._is_authors(module):
                is_harmless = code.co_name in _HARMLESS_FUNCTIONS or code.co_name.startswith("_")
                if module in _INTROSPECTING_MODULES and not is_harmless:
                    raise UnknownDependency(code.co_name)
                _check_stateless(module)
                if find_module_origin(module) in SDK:
                    self._defer_set_attributes(function)
                return module, code.co_qualname, cells
            _check_readable(function, code)
            self._functions.append(function)
        summary = summarize_bytecode(code)
        self._names.update(summary.names, code.co_freevars)
        if "MATCH_CLASS" in summary.opnames:  # a pattern has its attributes among the constants
            self._names.update(dir(self._app))
        scope = vars(builtins) | function.__globals__
        variables = tuple((name, scope[name]) for name in summary.globals if name in scope)
        defaults = function.__defaults__, function.__kwdefaults__
        sdk_members = tuple(_iter_sdk_members(function, summary.paths))
        return function.__name__, code, cells, variables, sdk_members, defaults, vars(function)

    def _describe_class(self, class_: type) -> object:
        if not self._is_authors(class_.__module__):
            # `exec` and `make_dataclass` give the author's classes one of Python's modules.
            if class_.__module__ in {"abc", "builtins", "types"} and _is_made_at_run_time(class_):
                raise UnknownDependency(class_.__name__)
            for base in class_.__mro__:
                self._defer_set_attributes(base)
            return self._name_foreign(class_.__module__, class_.__qualname__)
        if isinstance(class_, ABCMeta) and class_ not in self._app.__mro__:
            raise UnknownDependency(class_.__name__)  # `isinstance` reads its hidden registry
        members = []
        for name, member in vars(class_).items():
            is_function = source.unwrap_function(member) is not None
            is_special = name.startswith("__")
            if is_function and not is_special and class_ in self._app.__mro__:
                self._deferred.append((name, class_, member))
            elif _may_affect_calls(name, member):
                members.append((name, member))
        names = class_.__name__, class_.__qualname__, *getattr(class_, "__dataclass_fields__", ())
        return names, type(class_), class_.__bases__, *members

    def _describe_state(self, value: Any) -> object:
        # The compiler also reads what a summary omits, such as the private attributes of a `Map`.
        attributes = source.get_instance_attributes(value)
        attributes.pop("_inverted_", None)  # a flag's cache
        kind, parts = classify_value(
            value, partial(source.is_user_module, app_modules=self._modules)
        )
        is_stateful = type(value) is CACHED_FUNCTION or isinstance(value, Iterator)
        if kind is ValueKind.UNKNOWN or is_stateful:
            raise UnknownDependency(type(value).__qualname__)
        if isinstance(value, set | frozenset) and {*map(type, value)} != {str}:
            parts = [*value]  # the order of strings differs between processes: see `set_order.py`
        return tuple(parts), tuple(attributes.items())


def _iter_sdk_members(function: FunctionType, paths: Iterable[AttributePath]) -> Iterator[object]:
    """Yield what paths such as `grail.U64` and `grail.errors.Refused` take from the SDK."""
    for name, *attributes in paths:
        value = source.resolve_name(function, name)
        if isinstance(value, ModuleType) and find_module_origin(value.__name__) in SDK:
            while attributes and isinstance(value, ModuleType):
                value = getattr(value, attributes.pop(0), None)
            yield value


def _check_stateless(module: str) -> None:
    if is_sdk_with_io(module):
        raise UnknownDependency(module)


def _check_readable(function: FunctionType, code: CodeType) -> None:
    summary = summarize_bytecode(code)
    special_names = {name for name in summary.names if name.startswith("__")}
    special_names |= summary.attributes & _FORMAT_METHODS
    has_source = source.parse_function(function) is not None
    if summary.imports or special_names - _HARMLESS_SPECIAL_NAMES or not has_source:
        raise UnknownDependency(code.co_qualname)


def _is_made_at_run_time(class_: type) -> bool:
    is_exported = getattr(sys.modules[class_.__module__], class_.__name__, None) is class_
    return "__module__" in vars(class_) and not is_exported


def _may_affect_calls(name: str, member: object) -> bool:
    """Return False for Python's own records about a class, such as its first line."""
    if name in {"_abc_impl", "_value2member_map_", "__annotate_func__", "__annotate__"}:
        return False
    if name == "__repr__":  # a dataclass wraps it in a guard that has state
        return not hasattr(member, "__wrapped__")
    is_code = callable(member) or isinstance(member, property | classmethod)
    return is_code or name == "__match_args__" or not name.startswith("__")
