"""Completes what IPython's `%autoreload` does to an app's class.

It gives an existing class the new code and the new values, but keeps old annotations and the old
order of methods. In an app these are the fields, the types of parameters and the numbers of
actions. IPython 9 also numbers the lines of an edited function from 1. So all of these are taken
from the reloaded file, which is never run.
"""

from __future__ import annotations

import ast
import inspect
import sys
from collections.abc import Iterable, Sequence
from types import FunctionType
from typing import Any

from grail.contract.reflection import module_runs, source_text
from grail.contract.reflection.definition_order import read_order
from grail.contract.reflection.source_match import match_source, parse_text


def synchronize_with_source(classes: Sequence[type]) -> None:
    """Select the texts of an app's classes and their bases, and complete what was reloaded."""
    reloaded: dict[str, str] = {}
    for cls in reversed(classes):
        if definition := module_runs.get_definition(cls):
            run, _ = definition
            source_text.keep_text(run.file, run.text)
            for name in run.inputs if "IPython" in sys.modules else ():
                # Also an unchanged text counts: the author may have undone an edit.
                if module_runs.is_autoreloaded(name):
                    reloaded[name] = module_runs.read_loaded_text(sys.modules[name])
    for name, text in reloaded.items():
        namespace = vars(sys.modules[name])
        source_text.keep_text(namespace["__file__"], text)
        own_classes = [cls for cls in classes if cls.__module__ == name]
        for function in _list_functions([*namespace.values(), *own_classes], name):
            _update_function(function, namespace, text)
        for cls in own_classes:
            _update_annotations(cls, parse_text(text).body)
    for cls in classes if reloaded else ():
        if carried := vars(cls).get(source_text.SOURCE_ATTRIBUTE):
            bases = [base for base in reversed(cls.__mro__) if base.__module__ in reloaded]
            for base in bases:
                order = read_order([parse_text(reloaded[base.__module__])])
                carried.order = {**carried.order, base.__name__: order.get(base.__name__, ())}


def _list_functions(values: list[Any], module: str) -> list[FunctionType]:
    """Return the functions among these values, also those in tables and in a module's classes."""
    seen: dict[int, object] = {}
    for value in values:  # the list grows meanwhile
        if id(value) in seen:
            continue
        seen[id(value)] = value
        if isinstance(value, type) and value.__module__ == module:
            values += vars(value).values()
        elif isinstance(value, property):
            values += value.fget, value.fset
        elif isinstance(value, FunctionType | staticmethod | classmethod):
            values.append(getattr(value, "__wrapped__", None))
        elif type(value) in (list, tuple, dict):
            values += filter(callable, value.values() if isinstance(value, dict) else value)
    return [value for value in seen.values() if isinstance(value, FunctionType)]


def _update_function(function: FunctionType, namespace: dict[str, Any], text: str) -> None:
    file = namespace["__file__"]
    if function.__globals__.get("__file__") != file:
        return
    # IPython gives a function that an edit has added a copy of the globals, and no file.
    function.__globals__.update(namespace)
    code = source_text.unwrap_code(function.__code__).replace(co_filename=file)
    source_text.relocate(function, match_source(code, text, function.__qualname__))


def _update_annotations(cls: type, body: list[ast.stmt]) -> None:
    for name in cls.__qualname__.split("."):
        bodies = [n.body for n in body if isinstance(n, ast.ClassDef) and n.name == name]
        if len(bodies) != 1:
            return
        [body] = bodies
    fields = [statement for statement in body if isinstance(statement, ast.AnnAssign)]
    cls.__annotations__ = _unparse_annotations(
        (ast.unparse(field.target), field.annotation) for field in fields
    )
    for node in body:
        if isinstance(node, ast.FunctionDef):
            method = inspect.unwrap(vars(cls).get(node.name))  # type: ignore[arg-type]
            parameters = (*node.args.posonlyargs, *node.args.args, *node.args.kwonlyargs)
            if isinstance(method, FunctionType):
                types = [(parameter.arg, parameter.annotation) for parameter in parameters]
                method.__annotations__ = _unparse_annotations([*types, ("return", node.returns)])


def _unparse_annotations(annotations: Iterable[tuple[str, ast.expr | None]]) -> dict[str, str]:
    """Return annotations as `from __future__ import annotations` keeps them, but never quoted."""
    texts = {}
    for name, node in annotations:
        if isinstance(node, ast.Constant):  # a quoted annotation
            texts[name] = str(node.value)
        elif node is not None:
            texts[name] = ast.unparse(node)
    return texts
