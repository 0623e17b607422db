"""Hashes a value that an app reads, alike in every process. `summary` follows the code in it."""

from __future__ import annotations

import copy
import copyreg
import dataclasses
import hashlib
import inspect
import logging
import marshal
import typing
from collections.abc import Collection, Mapping
from decimal import Decimal
from enum import Enum
from functools import cached_property
from numbers import Number
from types import BuiltinFunctionType, FunctionType, MappingProxyType, ModuleType, SimpleNamespace
from typing import Any

from grail.contract.datatypes import values
from grail.contract.execution.plain.constants import SCALARS, is_table
from grail.contract.execution.plain.deep_copy import list_wrapped_values
from grail.contract.execution.plain.field_types import FieldType
from grail.contract.execution.plain.frozen import is_reserved
from grail.contract.language.known_values import to_python
from grail.contract.reflection import source
from grail.runtime.code_origin import LANGUAGE, SDK, find_origin


def hash_parts(parts: object) -> bytes:
    """Hash nested lists and tuples of numbers and strings."""
    # Up to version 2, equal data has equal bytes, whatever else refers to its parts.
    return hashlib.sha256(marshal.dumps(parts, 2)).digest()  # type: ignore[arg-type]


def is_definition(value: object) -> bool:
    """Return whether a value is a class, a function or a module."""
    if isinstance(value, BuiltinFunctionType):
        return isinstance(value.__self__, ModuleType | type | None)  # unlike `FEES.get`
    return isinstance(value, type | FunctionType | ModuleType)


class ValueHash:
    """The hash of a value's data, and what that hash leaves out.

    - `definitions`: the types of the value's parts, and the classes and functions among them.
    - `unknown`: the parts whose state cannot be read, such as an iterator or a connection.
    """

    def __init__(self, value: object, app_modules: Collection[str | None]) -> None:
        self.definitions: dict[object, int] = {}
        self.unknown: list[object] = []
        self._app_modules = app_modules
        self._digests: dict[int, object] = {}
        self._values = [value]  # keeps each `id` unique
        try:
            self.digest = hash_parts(self._encode(value))
        except Exception:  # noqa: BLE001 -- reading an object may run any code of its class
            self.digest = b""
            self.unknown.append(value)

    def _register(self, definition: object) -> int:
        return self.definitions.setdefault(definition, len(self.definitions))

    def _encode(self, value: Any) -> object:
        if type(value) in SCALARS:
            self._register(type(value))
            return value
        if is_definition(value):
            return [self._register(value)]
        if id(value) not in self._digests:
            self._values.append(value)
            self._digests[id(value)] = len(self._values)  # for a value that contains itself
            self._digests[id(value)] = self._hash_object(value)
        return (self._digests[id(value)],)

    def _hash_object(self, value: object) -> bytes:
        type_number = self._register(type(value))
        parts = self._list_parts(value)
        types = dict.fromkeys(map(type, parts))
        if all(type_ in SCALARS for type_ in types):  # a long table needs no call for each item
            return hash_parts((type_number, list(map(self._register, types)), parts))
        return hash_parts((type_number, list(map(self._encode, parts))))

    def _list_parts(self, value: Any) -> list[object]:
        kind = type(value)
        if kind in (list, tuple):
            return list(value)
        if kind is FieldType:
            return []  # calls fill its reader's cache; a summary has the type's name instead
        if wrapped := list_wrapped_values(value):
            return list(wrapped)
        parts = _list_contents(value)
        is_authors = "__module__" in vars(kind) and source.is_user_module(
            kind.__module__, self._app_modules
        )
        if is_authors or kind is SimpleNamespace:
            return [parts, *_list_attributes(value)]
        if parts is None:
            is_sdk = find_origin(kind.__module__) in SDK
            parts = _list_sdk_state(value) if is_sdk else _list_foreign_state(value)
        if parts is None:
            self.unknown.append(value)
        return parts or []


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
    if isinstance(value, values.Number):
        value = copy.copy(value)  # reading a quotient would decide how it is rounded
    if (known := to_python(value)) is not value:
        return [known]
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
    if kind.__name__ == "TypeAliasType":  # the statement `type` of Python 3.12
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
