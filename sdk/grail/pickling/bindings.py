"""Remembers what the variables of a notebook's class referred to when it was deployed.

A pickle stores such a class with its helpers and constants. Their cells may have run again since.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from enum import Enum
from types import BuiltinFunctionType, FunctionType, MethodType, SimpleNamespace
from typing import Any

from grail.contract.datatypes.declarations.metrics import MetricMethod
from grail.contract.execution.plain.constants import COLLECTIONS, SCALARS
from grail.contract.execution.plain.deep_copy import DeepClassCopier
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode
from grail.pickling.pickler import Bindings


class DeployedBindings:
    """The globals, closure variables and attributes of the values that a deploy has copied."""

    def __init__(self, copiers: Sequence[DeepClassCopier]) -> None:
        self._copiers = copiers  # they keep the originals, and so each `id` unique
        self._copies = {key: each for copier in copiers for key, each in copier.snapshots.items()}
        self._values: dict[int, dict[str, object]] = {}
        for original in (each for copier in copiers for each in copier.originals):
            if isinstance(original, FunctionType):
                self._add_function(original)
            elif isinstance(original, type):
                # Like a handle, a pickle has the metrics that the class has now.
                members = {n: v for n, v in vars(original).items() if type(v) is not MetricMethod}
                self._add(original, {n: v for n, v in members.items() if not n.startswith("__")})
            elif _is_user_object(original):
                self._add(original, source.get_instance_attributes(original))

    @property
    def values(self) -> Bindings:
        """The values at the deploy."""
        return self._values

    def _add_function(self, function: FunctionType) -> None:
        scope = function.__globals__
        names = summarize_bytecode(function.__code__).globals
        self._add(scope, {name: scope[name] for name in names if name in scope})
        for name, cell in zip(
            function.__code__.co_freevars, function.__closure__ or (), strict=True
        ):
            with suppress(ValueError):  # the variable has no value yet
                self._add(cell, {name: cell.cell_contents})

    def _add(self, owner: object, values: dict[str, object]) -> None:
        for name, value in values.items():
            self._values.setdefault(id(owner), {})[name] = self._copy_containers(value)

    def _copy_containers(self, value: Any) -> object:
        """Copy lists, sets and dicts, which may change in place, but not the author's objects."""
        kind = type(value)
        if kind in (BuiltinFunctionType, MethodType):  # such as `FEES.get`
            owner = self._copy_containers(value.__self__)
            return value if owner is value.__self__ else getattr(owner, value.__name__)
        if id(value) not in self._copies and kind in (list, tuple, set, dict):
            self._copies[id(value)] = value  # for a container that contains itself
            items = value.values() if kind is dict else value
            if not set(map(type, items)) <= set(SCALARS):
                items = map(self._copy_containers, items)
            contents = zip(value, items, strict=True) if kind is dict else items
            self._copies[id(value)] = kind(contents)
        return self._copies.get(id(value), value)


def _is_user_object(value: object) -> bool:
    if isinstance(value, (*COLLECTIONS, dict, Enum)):
        return False
    return type(value) is SimpleNamespace or source.is_user_module(type(value).__module__)
