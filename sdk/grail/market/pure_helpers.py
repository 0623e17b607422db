"""Caches the results of an action's pure helpers: all quotes in one state solve the same invariant.

The caches belong to a private copy of the action's function. Neither the author's module nor the
deployed app changes.
"""

from __future__ import annotations

import ast
import builtins
from collections.abc import Callable
from operator import index
from types import FunctionType, ModuleType
from typing import Any

from grail.contract.datatypes import values
from grail.contract.execution.plain.frozen import Code
from grail.contract.execution.plain.numbers import Signed, Unsigned
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode
from grail.runtime.code_origin import SDK, find_origin

MAX_RESULTS = 64

_PURE_FUNCTIONS = (
    *(abs, divmod, max, min, range, sum),
    *(values.U64, values.U128, values.I64, values.ceil_div, values.isqrt, values.where),
)

_IMMUTABLE_NUMBERS = frozenset({int, Signed, Unsigned})
"""A `Quotient` is not among them: its first use decides how it is rounded."""

_REFLECTION = frozenset(
    {"eval", "exec", "getattr", "globals", "setattr", "__code__", "__globals__", "f_globals"}
)


def cache_pure_helpers(action: Callable[..., Any], code: Code) -> Callable[..., Any]:
    """Return a function that does what an action of `code` does, and caches its pure helpers."""
    if not isinstance(action, FunctionType) or action not in code.functions:
        return action
    if code.has_looks or any(map(_may_change_globals, code.functions)):
        return action
    scope = action.__globals__
    helpers = {
        name: _cache_results(scope[name])
        for name in summarize_bytecode(action.__code__).globals
        if _is_pure_helper(scope.get(name), code, set()) and _is_only_called(name, action)
    }
    if not helpers:
        return action
    clone = FunctionType(
        action.__code__, scope | helpers, None, action.__defaults__, action.__closure__
    )
    clone.__kwdefaults__ = action.__kwdefaults__
    return clone


def _may_change_globals(function: FunctionType) -> bool:
    summary = summarize_bytecode(function.__code__)
    has_assignment = bool(summary.stored_globals) or "DELETE_GLOBAL" in summary.opnames
    variables = map(function.__globals__.get, summary.globals)
    has_namespace = any(type(value) is dict and "__builtins__" in value for value in variables)
    return has_assignment or has_namespace or not _REFLECTION.isdisjoint(summary.names)


def _is_only_called(name: str, action: FunctionType) -> bool:
    """Whether the action cannot tell a helper from its wrapper, as `curve is stable` would."""
    if (tree := source.parse_function(action)) is None:
        return False
    nodes = list(ast.walk(tree))
    callees = {node.func for node in nodes if isinstance(node, ast.Call)}
    uses = {node for node in nodes if isinstance(node, ast.Name) and node.id == name}
    return bool(uses) and uses <= callees


def _is_pure_helper(function: object, code: Code, visited: set[FunctionType]) -> bool:
    """Whether a function reaches only its arguments, integer constants and pure functions."""
    if not isinstance(function, FunctionType) or function not in code.functions:
        return False
    if function in visited:
        return True
    visited.add(function)
    summary = summarize_bytecode(function.__code__)
    if function.__closure__ or function.__defaults__ or function.__kwdefaults__:
        return False
    if summary.imports or summary.has_handler or {"IS_OP", "DELETE_ATTR"} & {*summary.opnames}:
        return False
    scope = vars(builtins) | function.__globals__
    for name, *attributes in {*summary.paths, *((name,) for name in summary.globals)}:
        is_global = name in summary.globals
        value = scope.get(name) if is_global else None
        if isinstance(value, ModuleType) and find_origin(value.__name__) in SDK:
            is_pure = all(_is_arithmetic(getattr(value, member, None)) for member in attributes)
        elif attributes:
            is_pure = False
        elif is_global and type(value) is not int:
            is_pure = _is_arithmetic(value) or _is_pure_helper(value, code, visited)
        else:
            is_pure = True
        if not is_pure:
            return False
    return True


def _is_arithmetic(value: object) -> bool:
    return any(value is function for function in _PURE_FUNCTIONS)


def _cache_results(helper: FunctionType) -> Callable[..., Any]:
    results: dict[tuple[object, ...], int] = {}

    def call(*args: Any, **kwargs: Any) -> Any:
        types = tuple(map(type, args))
        if kwargs or not _IMMUTABLE_NUMBERS.issuperset(types):
            return helper(*args, **kwargs)
        key = types, *map(index, args)
        if key in results:
            return results[key]
        result = helper(*args)
        if type(result) in _IMMUTABLE_NUMBERS and id(result) not in map(id, args):
            if len(results) == MAX_RESULTS:
                results.clear()
            results[key] = result
        return result

    return call
