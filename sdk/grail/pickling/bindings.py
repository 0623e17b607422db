"""Remembers what the variables of a notebook's class referred to when it was deployed.

A pickle stores such a class with its helpers and constants. Their cells may have run again since.
"""

from __future__ import annotations

import copy
from collections import UserDict, UserList, deque
from collections.abc import Mapping, Sequence
from contextlib import suppress
from enum import Enum
from functools import partial
from types import (
    BuiltinFunctionType,
    CellType,
    FunctionType,
    MappingProxyType,
    MethodType,
    SimpleNamespace,
)
from typing import Any

from grail.contract.execution.plain.constants import COLLECTIONS, SCALARS
from grail.contract.execution.plain.deep_copy import DeepClassCopier
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode
from grail.contract.reflection.value_parts import is_reserved
from grail.pickling.pickler import UNDEFINED, Bindings, is_bound_member


class DeployedBindings:
    """The globals, closure variables and attributes of the values that a deploy has copied."""

    def __init__(self, copiers: Sequence[DeepClassCopier]) -> None:
        self._copiers = copiers  # they keep the originals, and so each `id` unique
        self._copies = {key: each for copier in copiers for key, each in copier.snapshots.items()}
        self._values: dict[int, dict[str, object]] = {}
        self._globals: list[tuple[dict[str, Any], str, object]] = []
        for original in (each for copier in copiers for each in copier.originals):
            if isinstance(original, FunctionType):
                self._add_function(original)
            elif isinstance(original, type):
                self._add_class(original)
            elif _is_user_object(original):
                self._add(original, source.get_instance_attributes(original))

    @property
    def values(self) -> Bindings:
        """The values at the deploy."""
        return self._values

    def has_reassigned_global(self) -> bool:
        """Return whether a global has a new value. No summary covers those of invariants."""
        return any(scope.get(name, UNDEFINED) is not value for scope, name, value in self._globals)

    def _add_function(self, function: FunctionType) -> None:
        scope = function.__globals__
        names = summarize_bytecode(function.__code__).globals
        variables = {name: scope.get(name, UNDEFINED) for name in names}
        self._globals += [(scope, name, value) for name, value in variables.items()]
        self._add(scope, variables)
        defaults = {name: getattr(function, name) for name in ("__defaults__", "__kwdefaults__")}
        self._add(function, defaults | vars(function))
        cells: Sequence[CellType] = function.__closure__ or ()
        for name, cell in zip(function.__code__.co_freevars, cells, strict=True):
            with suppress(ValueError):  # the variable has no value yet
                self._add(cell, {name: cell.cell_contents})

    def _add_class(self, class_: type) -> None:
        self._add(class_, {n: v for n, v in vars(class_).items() if is_bound_member(n, v)})
        for member in class_ if issubclass(class_, Enum) else ():
            attributes = {n: v for n, v in vars(member).items() if not is_reserved(n)}
            self._add(member, {"_value_": member._value_, **attributes})

    def _add(self, owner: object, values: dict[str, object]) -> None:
        copies = {name: self._copy_containers(value) for name, value in values.items()}
        self._values.setdefault(id(owner), {}).update(copies)

    def _copy_containers(self, value: Any) -> Any:
        """Copy containers, which may change in place, but not the author's other objects."""
        kind = type(value)
        if kind in (BuiltinFunctionType, MethodType):  # such as `FEES.get`
            owner = self._copy_containers(value.__self__)
            return value if owner is value.__self__ else getattr(owner, value.__name__)
        if kind in SCALARS or id(value) in self._copies:
            return self._copies.get(id(value), value)
        if kind is partial:
            parts = value.func, value.args, value.keywords
            function, args, keywords = map(self._copy_containers, parts)
            return partial(function, *args, **keywords)
        if kind is MappingProxyType:
            return kind({key: self._copy_containers(item) for key, item in value.items()})
        if kind in (list, tuple, set, dict):
            self._copies[id(value)] = value  # for a container that contains itself
            items = value.values() if kind is dict else value
            if not set(map(type, items)) <= set(SCALARS):
                items = map(self._copy_containers, items)
            contents = zip(value, items, strict=True) if kind is dict else items
            self._copies[id(value)] = kind(contents)
        elif isinstance(value, dict | list | set | deque | UserDict | UserList):
            with suppress(Exception):  # the author's class may be read-only
                self._copy_container_subclass(value)
        return self._copies.get(id(value), value)

    def _copy_container_subclass(self, old: Any) -> None:
        new = self._copies[id(old)] = copy.copy(old)
        if not isinstance(old, set):
            for key, item in old.items() if isinstance(old, Mapping) else enumerate(old):
                new[key] = self._copy_containers(item)


def _is_user_object(value: object) -> bool:
    if isinstance(value, (*COLLECTIONS, dict, deque, Enum)):
        return False
    return type(value) is SimpleNamespace or source.is_user_module(type(value).__module__)
