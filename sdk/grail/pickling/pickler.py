"""Pickles the classes and functions that no import finds, in a form that every Python loads."""

from __future__ import annotations

import dataclasses
import io
import os
import pickle
import sys
import typing
from abc import ABCMeta
from collections.abc import Mapping
from contextlib import suppress
from enum import Enum, Flag
from functools import cached_property, lru_cache, partialmethod
from types import CellType, CodeType, FunctionType, ModuleType, SimpleNamespace
from typing import Any, TypeAliasType

import cloudpickle

from grail.contract.app_class.utxo_classes import Held
from grail.contract.datatypes.composites.packed import is_record
from grail.contract.datatypes.declarations.metrics import MetricMethod
from grail.contract.datatypes.list_fields import get_own_annotations
from grail.contract.reflection import source
from grail.contract.reflection.instructions import iter_code_objects, summarize_bytecode
from grail.contract.reflection.source_text import unwrap_code
from grail.contract.reflection.value_parts import CACHED_FUNCTION, is_reserved
from grail.pickling import classes, functions
from grail.pickling.unpickler import load_pickle

Bindings = Mapping[int, Mapping[str, object]]
"""Earlier values by their names, for the `id` of a module's globals, of a cell or of an object."""

UNDEFINED = object()
"""Among `Bindings`, a global that did not exist. A later cell may have hidden a built-in."""

_MODULE_ATTRIBUTES = "__name__", "__package__"
_FUNCTION_ATTRIBUTES = (
    *("__name__", "__qualname__", "__module__", "__doc__"),
    *("__defaults__", "__kwdefaults__"),
)


class Isolated:
    """Wraps a value that has a notebook's classes or functions. Its pickle loads as the value.

    cloudpickle, with which joblib and Dask return results, would overwrite the program's classes
    when it loads them. So any pickler but ours gets the bytes that ours has made.
    """

    def __init__(self, value: object, bindings: Bindings | None = None) -> None:
        """`bindings` replace the current values of variables."""
        self.value = value
        self.bindings = bindings or {}

    def __reduce__(self) -> tuple[Any, ...]:
        try:
            return load_pickle, (make_pickle(self.value, self.bindings),)
        except (TypeError, pickle.PicklingError):
            # A global such as a lock has no pickle. Plain `pickle` can still name the class.
            return _unwrap, (self.value,)


def _unwrap(value: object) -> object:
    return value


def make_pickle(value: object, bindings: Bindings | None = None) -> bytes:
    """Return the pickle of a value, with the source of its classes and functions."""
    buffer = io.BytesIO()
    _Pickler(buffer, bindings or {}).dump(value)
    return buffer.getvalue()


def is_importable(definition: Any) -> bool:
    """Return whether another process finds a class or a function by its name."""
    value: object = sys.modules.get(definition.__module__)
    for name in definition.__qualname__.split("."):
        value = getattr(value, name, None)
    return value is definition and definition.__module__ not in ("__main__", "__mp_main__")


def is_bound_member(name: str, value: object) -> bool:
    """Return whether `Bindings` cover a class's member. A pickle has the current metrics."""
    return not name.startswith("__") and name != "_abc_impl" and type(value) is not MetricMethod


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    def __init__(self, file: io.BytesIO, bindings: Bindings) -> None:
        super().__init__(file, protocol=5)
        self._bindings = bindings
        self._namespaces: dict[int, dict[str, object]] = {}
        self._texts: dict[str, str] = {}

    def reducer_override(self, value: Any) -> Any:
        kind = type(value)
        if kind is FunctionType:
            is_named = is_importable(value) and super().reducer_override(value) is NotImplemented
            return NotImplemented if is_named else self._reduce_function(value)
        if issubclass(kind, type):
            reduced = super().reducer_override(value)
            has_members = reduced is not NotImplemented and len(reduced) > 2
            return self._reduce_class(value) if has_members else reduced
        if kind is Isolated and not value.bindings:
            return _unwrap, (value.value,)
        if hasattr(kind, "_reduce_in_place"):  # an `EnumHolder`
            return value._reduce_in_place()  # noqa: SLF001 -- a result's public names are the app's
        if kind is CellType:  # the function's state has its value
            return functions.make_cell, ()
        if id(value) in self._bindings and not isinstance(value, ModuleType | Enum):
            factory, arguments, *_ = value.__reduce_ex__(5)
            return factory, arguments, self._bindings[id(value)], None, None, set_attributes
        return _reduce_library_value(value)

    def _reduce_function(self, function: FunctionType) -> tuple[Any, ...]:
        module_globals = function.__globals__
        stored = functions.store_code(function)
        if stored.source:  # a pickle stores one object once
            text = self._texts.setdefault(stored.source.text, stored.source.text)
            stored = stored._replace(source=stored.source._replace(text=text))
        namespace = self._namespaces.setdefault(
            id(module_globals),
            {name: module_globals[name] for name in _MODULE_ATTRIBUTES if name in module_globals},
        )
        scope = self._read_scope(module_globals)
        code = unwrap_code(function.__code__)
        bytecode = summarize_bytecode(code)
        variables = {
            name: source.read_global(scope, name)
            for name in (*bytecode.globals, *bytecode.stored_globals, *_list_annotation_names(code))
            if name in scope and name.isidentifier()  # pytest adds others
        }
        cells = function.__closure__ or ()
        closure = {}
        for name, cell in zip(function.__code__.co_freevars, cells, strict=True):
            with suppress(ValueError):  # the variable has no value yet
                closure[name] = cell.cell_contents
            closure.update(self._bindings.get(id(cell), {}))
        attributes = {name: getattr(function, name) for name in _FUNCTION_ATTRIBUTES}
        attributes |= {**vars(function), **self._bindings.get(id(function), {})}
        attributes["__annotations__"] = _read_annotations(function, scope)
        submodules = _list_submodules([*variables.values(), *closure.values()], bytecode.names)
        state = functions.FunctionState(attributes, variables, closure, submodules)
        arguments = stored, namespace, cells
        return functions.make_function, arguments, state, None, None, functions.fill_function

    def _read_scope(self, module_globals: dict[str, Any]) -> dict[str, Any]:
        earlier = self._bindings.get(id(module_globals))
        if not earlier:
            return module_globals
        scope = {**module_globals, **earlier}
        return {name: value for name, value in scope.items() if value is not UNDEFINED}

    def _read_members(self, class_: type) -> dict[str, Any]:
        if (earlier := self._bindings.get(id(class_))) is None:
            return dict(vars(class_))
        # The order of the members matters to an app, so the earlier values take their places.
        kept = {n: v for n, v in vars(class_).items() if n in earlier or not is_bound_member(n, v)}
        return {**kept, **earlier}

    def _reduce_enum(self, enum: type[Enum], members: dict[str, Any]) -> tuple[Any, ...]:
        attributes = {
            name: self._bindings.get(id(member), vars(member))
            for name, member in enum.__members__.items()
        }
        values = {name: each["_value_"] for name, each in attributes.items()}
        members["__member_attributes__"] = {
            name: {key: value for key, value in each.items() if not is_reserved(key)}
            for name, each in attributes.items()
        }
        for name, member in enum.__members__.items():
            if isinstance(member, int) and member._value_ != int(member):  # `__new__` has set it
                members["__member_attributes__"][name]["_value_"] = values[name]
                values[name] = int(member)
        if issubclass(enum, Flag):
            members["_boundary_"] = vars(enum)["_boundary_"]
        identity = classes.identify_class(enum)
        may_share = identity.summary is None or not self._bindings
        arguments = enum.__bases__, values, identity, may_share
        return classes.make_enum, arguments, members, None, None, classes.restore_members

    def _reduce_class(self, class_: Any) -> tuple[Any, ...]:
        members = classes.select_members(class_, self._read_members(class_))
        if issubclass(class_, Enum):
            return self._reduce_enum(class_, members)
        module_globals = getattr(sys.modules.get(class_.__module__), "__dict__", {})
        inner_classes = {name: each for name, each in members.items() if isinstance(each, type)}
        members.pop("__annotations_cache__", None)
        members["__annotations__"] = _read_annotations(
            class_, {**self._read_scope(module_globals), **inner_classes}
        )
        if isinstance(class_, ABCMeta):
            members.pop("_abc_impl")
        namespace = {"__module__": class_.__module__, "__qualname__": class_.__qualname__}
        namespace |= {
            name: members[name] for name in ("__slots__", "__orig_bases__") if name in members
        }
        if issubclass(class_, tuple) and "_fields" in members:
            namespace["_fields"] = members["_fields"]
        if "__dataclass_fields__" in members:
            namespace |= classes.list_early_members(class_)
        is_value_class = is_record(class_) or issubclass(class_, BaseException)
        may_share = is_value_class and not issubclass(class_, Held) and not self._bindings
        arguments = (
            type(class_),
            class_.__name__,
            () if typing.is_typeddict(class_) else class_.__bases__,
            namespace,
            classes.identify_class(class_) if may_share else None,
        )
        return classes.make_class, arguments, members, None, None, classes.restore_members


def set_attributes(instance: object, attributes: Mapping[str, object]) -> None:
    """Restore the attributes that an object had at a deploy."""
    for name, value in attributes.items():
        object.__setattr__(instance, name, value)


def _reduce_library_value(value: Any) -> Any:
    """Reduce the objects of Python whose own pickle has only a name, or fits only one version."""
    if value is os.environ:  # it may hold secrets
        return getattr, (os, "environ")
    if isinstance(value, dataclasses.Field):
        names = *classes.FIELD_OPTIONS, "_field_type"
        options = {name: getattr(value, name) for name in names}
        options = {name: each for name, each in options.items() if each is not dataclasses.MISSING}
        return classes.StoredField, (), {**options, "metadata": dict(value.metadata)}
    if type(value).__name__ == "_DataclassParams":
        return SimpleNamespace, (), {n: getattr(value, n) for n in classes.DATACLASS_OPTIONS}
    if type(value) is CACHED_FUNCTION and not is_importable(value):
        return make_cached_function, (value.__wrapped__, value.cache_parameters())
    if type(value) is cached_property:
        return cached_property, (value.func,), {"attrname": value.attrname}
    if isinstance(value, typing.NewType) and not is_importable(value):
        return typing.NewType, (value.__name__, value.__supertype__)
    if type(value) is partialmethod:  # Python 3.14's needs its arguments to be created
        return _make_partial_method, (value.func, value.args, value.keywords)
    # A loaded alias names the module that has loaded it.
    if isinstance(value, TypeAliasType) and value.__module__ in (
        "__main__",
        load_pickle.__module__,
    ):
        return type(value), (value.__name__, value.__value__)
    return NotImplemented


def _make_partial_method(function: Any, args: tuple[Any, ...], keywords: dict[str, Any]) -> object:
    return partialmethod(function, *args, **keywords)


def make_cached_function(function: FunctionType, parameters: Mapping[str, Any]) -> object:
    """Load a function under `functools.cache`, with an empty cache."""
    return lru_cache(**parameters)(function)


def _read_annotations(annotated: object, scope: dict[str, Any]) -> dict[str, object]:
    """Evaluate postponed annotations now: the process that loads them may lack their names."""
    annotations = {}
    for name, hint in get_own_annotations(annotated).items():
        annotations[name] = text = getattr(hint, "__forward_arg__", hint)
        if isinstance(text, str):
            with suppress(Exception):  # a type may be imported only for type checkers
                annotations[name] = eval(text, {}, scope)  # noqa: S307 -- the author's own code
    return annotations


def _list_annotation_names(code: CodeType) -> list[str]:
    """Return the names in the annotations of inner classes, which Python 3.14 reads later."""
    annotations = (each for each in iter_code_objects(code) if each.co_name == "__annotate__")
    return [name for each in annotations for name in each.co_names]


def _list_submodules(values: list[object], names: tuple[str, ...]) -> list[ModuleType]:
    """Return the imported submodules that code with these names can reach from these values."""
    modules = [value for value in values if isinstance(value, ModuleType)]
    for module in modules:  # the list grows meanwhile
        submodules = (sys.modules.get(f"{module.__name__}.{name}") for name in names)
        modules += [each for each in submodules if each is not None and each not in modules]
    return modules
