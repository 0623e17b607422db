"""Finds a class that ignores edits of its constants, because cloudpickle has copied its globals.

cloudpickle sends a notebook's functions with a copy of the globals that they read. If it loads a
class in a process that has this class already, it replaces the methods with such functions. A
local Dask client does that, and so does a worker that returns the class. The methods then keep
`FEE = 10_000`, whatever the notebook assigns later.

A copy is no bug in itself. A worker has only copies, and a class of `grail.load` is meant to keep
its values. So a copy is compared only with the globals that the deployer believes it to read.
"""

from __future__ import annotations

import inspect
import sys
from collections import ChainMap
from collections.abc import Iterator, Mapping
from types import FunctionType
from typing import Any, NamedTuple

from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.execution.plain.summary import ClassSummary, summarize_copy
from grail.contract.reflection import module_runs, source
from grail.contract.reflection.instructions import summarize_bytecode
from grail.contract.reflection.source_text import SOURCE_ATTRIBUTE

LOADED_MARK = "__grail_loaded__"
"""The attribute of a function that `grail.load` has made. It survives a later trip to a worker."""

type Globals = dict[str, Any]


class StaleGlobal(NamedTuple):
    """A global of which an app's code reads an outdated copy."""

    module: str
    name: str


def find_stale_global(code: AppCode) -> StaleGlobal | None:
    """Return the first global whose copy differs from its current value, or None."""
    copies = [function for function in code.functions if _has_copied_globals(function)]
    if not copies:
        return None

    replaced_ids = {id(scope) for scope in _iter_replaced_globals(code)}
    for function in copies:
        scope = function.__globals__
        current = _find_current_globals(scope, is_replaced=id(scope) in replaced_ids)
        for name in summarize_bytecode(function.__code__).globals:
            if name not in scope or name not in current or scope[name] is current[name]:
                continue
            copied_summary = _summarize_global(code.app, function, scope[name])
            if copied_summary != _summarize_global(code.app, function, current[name]):
                return StaleGlobal(scope["__name__"], name)
    return None


def _has_copied_globals(function: FunctionType) -> bool:
    return _is_copy(function.__globals__) and LOADED_MARK not in vars(function)


def _is_copy(scope: Globals) -> bool:
    """Every module has a `__spec__`, if only None, and cloudpickle does not copy that."""
    return "__name__" in scope and "__spec__" not in scope


def _iter_replaced_globals(code: AppCode) -> Iterator[Globals]:
    """Yield the globals of the methods in those classes that this process itself has defined."""
    classes = [base for class_ in code.classes for base in class_.__mro__]
    classes += [value for value in code.objects if isinstance(value, type)]
    for class_ in filter(_is_defined_here, dict.fromkeys(classes)):
        for member in vars(class_).values():
            if method := source.unwrap_function(member):
                yield method.__globals__
                yield getattr(inspect.unwrap(method), "__globals__", {})


def _is_defined_here(class_: type) -> bool:
    """Return whether this process has run a class's statement, and not only received the class.

    A worker may import the same module, but the values that it was sent are the newer ones.
    """
    module = sys.modules.get(class_.__module__)
    if getattr(module, "__dict__", {}).get(class_.__qualname__) is class_:
        return True

    # A factory's class has no name in its module. A worker's task may call that factory too, so
    # the class counts only after cloudpickle has filled it, which detaches its `Carried`.
    definition = module_runs.get_definition(class_)
    carried = vars(class_).get(SOURCE_ATTRIBUTE)
    if definition is None or carried is None:
        return False
    run, _ = definition
    return run.name == class_.__module__ and carried.app is None


def _find_current_globals(scope: Globals, *, is_replaced: bool) -> Mapping[str, object]:
    """Return the globals that a copy should agree with. A name that they lack is no difference."""
    # In a sweep, a worker's task assigns `global FEE` in its own copy of the module.
    task_scope = _find_task_globals(scope["__name__"])
    if task_scope is scope:
        return {}
    module = sys.modules.get(scope["__name__"]) if is_replaced else None
    return ChainMap(task_scope, getattr(module, "__dict__", {}))


def _find_task_globals(module: str) -> Globals:
    """Return the copy of a module's globals in which the nearest caller runs, or else nothing."""
    frame = inspect.currentframe()
    while frame is not None:
        scope = frame.f_globals
        if scope.get("__name__") == module:
            return scope if _is_copy(scope) else {}
        frame = frame.f_back
    return {}


def _summarize_global(app: type, reader: FunctionType, value: object) -> ClassSummary:
    """Summarise data or code, with all that it reaches."""
    # A summary covers those attributes of a module that a string names, as `FEE` in `settings.FEE`.
    attributes = [("", name) for name in summarize_bytecode(reader.__code__).attributes]
    return summarize_copy([("value", value), *attributes], types=None, texts={}, classes=[app])
