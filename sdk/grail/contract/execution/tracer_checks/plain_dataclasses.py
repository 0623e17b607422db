"""Recognizes a dataclass that brings no code into an app, so that `watched_code` can skip it.

The syntax check reads no part of a dataclass. Only a watched trace finds an `is`, a type test, a
caught `TypeError`, a clock or randomness in these places, so a plain dataclass has none of them:

- a method, also one that Python calls by itself, such as `__post_init__`, `__bool__` or `__eq__`;
- a property or another descriptor;
- a default factory;
- a function that is a default, a class variable or an attribute, or inside one of these;
- a base class, a metaclass or an inner class that has any of these.
"""

from __future__ import annotations

import dataclasses
from dataclasses import is_dataclass
from types import FunctionType, GetSetDescriptorType, MemberDescriptorType
from typing import Any

from grail.contract.app_class.utxo_classes import Sats
from grail.contract.datatypes.values import Id, Number
from grail.contract.execution.plain.constants import COLLECTIONS, SCALARS
from grail.contract.reflection import source
from grail.contract.reflection.dataclass_defaults import is_missing

_PYTHONS_RECORDS = frozenset(
    {
        *("__annotations__", "__annotations_cache__", "__annotate_func__"),
        *("__dataclass_fields__", "__dataclass_params__"),
    }
)

_EMPTY_FACTORIES = (*COLLECTIONS, dict, int)

_AUTO_DOCSTRING = getattr(dataclasses, "_AutoDocstring", None)
"""Since Python 3.15, a dataclass without a docstring has this descriptor as its `__doc__`."""

_MAX_DEPTH = 8
"""Deeper data is not plain. This also ends the walk over data that contains itself."""


def is_plain_dataclass(value: object, depth: int = _MAX_DEPTH) -> bool:
    """Return whether a value is a dataclass, or an instance of one, that has nothing but data."""
    if not is_dataclass(value) or depth < 0:
        return False
    if isinstance(value, type):
        return type(value) is type and all(
            _has_plain_body(base, depth - 1) for base in value.__mro__[:-1]
        )
    attributes = source.get_instance_attributes(value)
    return is_plain_dataclass(type(value), depth) and _is_data(attributes, depth)


def _has_plain_body(class_: Any, depth: int) -> bool:
    # With slots, and for a factory, only the field has the default. `fields()` omits an `InitVar`.
    for field in vars(class_).get("__dataclass_fields__", {}).values():
        factory = field.default_factory
        is_known = is_missing(factory) or any(factory is each for each in _EMPTY_FACTORIES)
        if not is_known and not is_plain_dataclass(factory, depth):
            return False
        if not is_missing(field.default) and not _is_data(field.default, depth):
            return False
    members = (member for name, member in vars(class_).items() if name not in _PYTHONS_RECORDS)
    return all(_is_made_by_python(member) or _is_data(member, depth) for member in members)


def _is_made_by_python(member: object) -> bool:
    if type(member) is _AUTO_DOCSTRING:
        return True
    if not isinstance(member, FunctionType):
        return isinstance(member, GetSetDescriptorType | MemberDescriptorType)
    if source.get_stdlib_module(member) == "dataclasses":  # such as `__getstate__` with slots
        return True
    # `source.is_generated` would also accept the special methods of a class that `exec` has made.
    function = getattr(member, "__wrapped__", member) if _is_repr_guard(member) else member
    return function.__code__.co_qualname.startswith("__create_fn__.")


def _is_repr_guard(function: FunctionType) -> bool:
    return function.__globals__.get("__name__") in {"dataclasses", "reprlib"}


def _is_data(value: Any, depth: int) -> bool:
    if type(value) in SCALARS or isinstance(value, Number | Id | Sats):
        return True
    if type(value) in (*COLLECTIONS, dict):
        items = value.items() if type(value) is dict else value
        return depth >= 0 and all(_is_data(item, depth - 1) for item in items)
    return is_plain_dataclass(value, depth)
