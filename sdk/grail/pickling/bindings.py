"""Remembers what the variables of a notebook's class referred to when it was deployed.

A pickle stores such a class with its helpers and constants. Their cells may have run again since.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from enum import Enum
from types import FunctionType, ModuleType
from typing import Any

from grail.contract.datatypes.declarations.metrics import MetricMethod
from grail.contract.execution.plain.constants import COLLECTIONS, SCALARS
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode
from grail.pickling.pickler import Bindings


class DeployedBindings:
    """The globals, closure variables and attributes of the values that a deploy has copied."""

    def __init__(self, originals: Iterable[object]) -> None:
        self._originals = list(originals)  # keeps each `id` unique
        self._containers: dict[int, object] = {}
        self._values: dict[int, dict[str, object]] = {}
        for original in self._originals:
            if isinstance(original, FunctionType):
                self._add_function(original)
            elif isinstance(original, type):
                # Like a handle, a pickle has the metrics that the class has now.
                members = {n: v for n, v in vars(original).items() if type(v) is not MetricMethod}
                self._add(original, {n: v for n, v in members.items() if not n.startswith("__")})
            elif not isinstance(original, (*COLLECTIONS, dict, ModuleType, Enum)):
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
        """Copy lists, sets and dicts, which may change in place, but not the objects in them."""
        kind = type(value)
        if kind not in (list, tuple, set, dict):
            return value
        if id(value) not in self._containers:
            self._originals.append(value)
            self._containers[id(value)] = value  # for a container that contains itself
            items = value.values() if kind is dict else value
            if not set(map(type, items)) <= set(SCALARS):
                items = map(self._copy_containers, items)
            self._containers[id(value)] = kind(
                zip(value, items, strict=True) if kind is dict else items
            )
        return self._containers[id(value)]
