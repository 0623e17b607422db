"""Decides what a value that an app reads consists of. The copiers and the hashes all ask here."""

from __future__ import annotations

import copyreg
import dataclasses
import inspect
import logging
import typing
from collections.abc import Callable, Mapping
from decimal import Decimal
from enum import Enum, auto
from functools import cached_property, lru_cache, partial, partialmethod
from numbers import Number
from types import (
    BuiltinFunctionType,
    DynamicClassAttribute,
    FunctionType,
    MappingProxyType,
    MethodType,
    ModuleType,
    SimpleNamespace,
)
from typing import Any, NamedTuple

from grail.contract.reflection import source
from grail.runtime.code_origin import LANGUAGE, SDK, find_origin

CACHED_FUNCTION = type(lru_cache(int))


class ValueKind(Enum):
    """What a value is to an app."""

    CODE = auto()
    """A class, a function or a module. Each walk has its own rule for what it follows in them."""
    DATA = auto()
    """Its type and its parts say all about it. The parts may be code, as those of a `partial`."""
    UNKNOWN = auto()
    """Its state cannot be read, or may change by itself, as that of an iterator or a connection."""


class ValueParts(NamedTuple):
    """A value's kind, and the values that it holds."""

    kind: ValueKind
    parts: list[object]


def classify_value(value: Any, is_user_module: Callable[[str], bool]) -> ValueParts:
    """Return what a value consists of. Pickles hold hashes of the parts, in this order."""
    if is_definition(value):
        return ValueParts(ValueKind.CODE, [])
    try:
        parts = _list_parts(value, is_user_module)
    except Exception:  # noqa: BLE001 -- reading an object may run any code of its class
        parts = None
    return ValueParts(ValueKind.UNKNOWN, []) if parts is None else ValueParts(ValueKind.DATA, parts)


def _list_parts(value: Any, is_user_module: Callable[[str], bool]) -> list[object] | None:
    kind = type(value)
    if kind in (list, tuple):
        return list(value)
    if wrapped := _list_wrapped_values(value):
        return list(wrapped)
    contents = _list_contents(value)
    if ("__module__" in vars(kind) and is_user_module(kind.__module__)) or kind is SimpleNamespace:
        if contents is None and _has_hidden_state(kind):
            return None
        return [contents, *_list_attributes(value)]
    if contents is not None:
        return contents
    is_sdk = find_origin(kind.__module__) in SDK
    return _list_sdk_state(value) if is_sdk else _list_foreign_state(value)


def _has_hidden_state(kind: type) -> bool:
    """Return whether a class has a built-in base, such as `deque`, with state of its own."""
    bases = (base for base in kind.__mro__ if base not in (object, SimpleNamespace))
    return any(isinstance(vars(base).get("__new__"), BuiltinFunctionType) for base in bases)


def is_definition(value: object) -> bool:
    """Return whether a value is a class, a function or a module."""
    if isinstance(value, BuiltinFunctionType):
        return isinstance(value.__self__, ModuleType | type | None)  # unlike `FEES.get`
    return isinstance(value, type | FunctionType | ModuleType)


def is_reserved(name: str) -> bool:
    """Return whether Python or its `enum` module keeps its own data under such a name."""
    return name.startswith("_") and name.endswith("_")


def get_type_package(value: object) -> str:
    """Return the top-level package that defines a value's type."""
    return type(value).__module__.partition(".")[0]


def is_table(value: object) -> bool:
    """Whether a value is a container of `collections`, an array of NumPy, or a table of pandas."""
    return get_type_package(value) in ("collections", "numpy", "pandas") and hasattr(
        value, "__setitem__"
    )


def _list_wrapped_values(value: Any) -> tuple[object, ...]:
    """Return what one of Python's wrappers of functions holds. Other values give nothing."""
    if isinstance(value, staticmethod | classmethod | MethodType):
        return value.__func__, getattr(value, "__self__", None)
    if isinstance(value, property | DynamicClassAttribute):
        return value.fget, value.fset
    if isinstance(value, cached_property):
        return (value.func,)
    if isinstance(value, partial | partialmethod):
        return value.func, value.args, value.keywords
    return (value.__wrapped__,) if type(value) is CACHED_FUNCTION else ()


def _list_contents(value: Any) -> list[object] | None:
    """Return the contents of a container, an enum's member or a subclass of a scalar, or None."""
    if isinstance(value, Enum):
        return [value._name_, value._value_]
    if isinstance(value, dict | MappingProxyType) or (
        is_table(value) and isinstance(value, Mapping)
    ):
        return [list(value), list(value.values()), getattr(value, "default_factory", None)]
    if isinstance(value, set | frozenset):
        return sorted(value, key=repr)
    if isinstance(value, list | tuple):
        return list(value)
    if is_table(value):
        return _list_table(value)
    if isinstance(value, Decimal):
        return [Decimal.__str__(value)]
    for base in (int, float, str, bytes):
        if base in type(value).__mro__:
            return [base(value)]
    return None


def _list_table(table: Any) -> list[object]:
    if hasattr(table, "to_numpy"):
        return [*getattr(table, "axes", ()), table.to_numpy()]
    if getattr(table, "maxlen", None) is not None:  # a `deque`
        return [table.maxlen, list(table)]
    if not hasattr(table, "dtype"):
        return list(table)
    items = table.tolist() if table.dtype.hasobject else table.tobytes()
    return [table.shape, str(table.dtype), items]


def _list_attributes(value: object) -> list[tuple[str, object]]:
    return [
        (name, attribute)
        for name, attribute in sorted(source.get_instance_attributes(value).items())
        if not is_reserved(name)
        and not isinstance(source.get_static_attribute(type(value), name), cached_property)
    ]


def _list_sdk_state(value: Any) -> list[object] | None:
    """Return the state of a constant or a declaration. None for wallets, networks and the like."""
    if dataclasses.is_dataclass(type(value)) and value.__dataclass_params__.frozen:
        return [getattr(value, field.name) for field in dataclasses.fields(value) if field.compare]
    if find_origin(type(value).__module__) not in LANGUAGE:
        return None
    # The compiler keeps its caches and callbacks in the other attributes.
    return [
        (name, attribute)
        for name, attribute in _list_attributes(value)
        if not name.startswith("_") and not callable(attribute)
    ]


def _list_foreign_state(value: Any) -> list[object] | None:
    """Return the state of a value of Python or a library. None if it may change by itself."""
    kind: Any = type(value)
    if isinstance(value, Number):
        return [str(value)]
    if origin := typing.get_origin(value):
        return [origin, *typing.get_args(value)]
    if isinstance(value, typing.NewType):
        return [value.__supertype__]
    if isinstance(value, typing.TypeAliasType):
        return [value.__value__]
    if kind.__module__ == "typing" or isinstance(value, typing.ForwardRef):
        return [repr(value)]
    is_marker = (
        kind in (object, type(...), type(NotImplemented)) or kind.__module__ == "dataclasses"
    )
    if is_marker or inspect.isdatadescriptor(value) or isinstance(value, logging.Logger):
        return []
    has_value = kind.__eq__ is not object.__eq__ and not isinstance(value, Mapping)
    if not has_value and not callable(value):
        return None
    # Pickle's protocol shows the state of dates, patterns, `itemgetter`s and the like.
    reduce = copyreg.dispatch_table.get(kind)
    reduced = reduce(value) if reduce else value.__reduce_ex__(4)
    if isinstance(reduced, str):
        return [reduced, getattr(value, "__wrapped__", None)]
    return [*reduced[1:3], *(list(items or ()) for items in reduced[3:5])]
