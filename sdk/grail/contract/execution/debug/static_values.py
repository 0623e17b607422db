"""The values that constants and declared types allow an expression to have.

A value is a Python object, an `Interval` or an `Instance`. An expression has a list of possible
values. Anything that this module does not model is `UNKNOWN`, and no code of the author runs.
"""

from __future__ import annotations

import ast
import inspect
import operator
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from enum import Enum, EnumType
from itertools import product
from math import inf, prod
from typing import Any, get_args, get_origin

from grail.contract.datatypes import values
from grail.contract.datatypes.maps.declared import Map

Values = list[Any]

_MAX_COMBINATIONS = 64


@dataclass(frozen=True)
class Interval:
    """A number of the app. It is unsigned exactly if `low` is 0."""

    low: float = 0
    high: float = inf
    is_input: bool = False
    """Whether the compiler surely does not know its value."""


@dataclass(frozen=True)
class Instance:
    """A value of a declared type. Only a stored one has its type enforced after a change."""

    hint: Any
    is_stored: bool = True


UNKNOWN = Instance(None)
CONDITION = Instance("condition")
"""A new comparison that depends on the call, so that the compiler follows both sides."""

_OPERATORS: dict[type, Callable[[Any, Any], Any]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.Pow: operator.pow,
    ast.FloorDiv: operator.floordiv,
    ast.Mod: operator.mod,
    ast.Div: operator.truediv,
    ast.LShift: operator.lshift,
    ast.RShift: operator.rshift,
    ast.Eq: operator.eq,
    ast.NotEq: operator.ne,
    ast.Is: operator.is_,
    ast.IsNot: operator.is_not,
    ast.Lt: operator.lt,
    ast.LtE: operator.le,
    ast.Gt: operator.gt,
    ast.GtE: operator.ge,
    ast.In: lambda item, items: item in items,
    ast.NotIn: lambda item, items: item not in items,
}
_PURE_FUNCTIONS = abs, bool, float, int, isinstance, len, range, sorted, str, sum, tuple, type
_UNSIGNED_FUNCTIONS = values.ceil_div, values.isqrt, values.mul_div
READING_METHODS = frozenset({"get", "items", "keys", "values", "index", "count"})


def combine(operation: Callable[..., Any], *operands: Values) -> Values:
    """Apply an operation to each combination of its operands' values."""
    if prod(map(len, operands)) > _MAX_COMBINATIONS:
        return [UNKNOWN]
    try:
        return [operation(*combination) for combination in product(*operands)]
    except (ArithmeticError, LookupError, TypeError, ValueError):
        return [UNKNOWN]


def unite(alternatives: Iterable[Values]) -> Values:
    """Return each of these values once. It goes by identity, because `1 == True`."""
    return list({id(value): value for each in alternatives for value in each}.values()) or [UNKNOWN]


def is_constant(value: Any) -> bool:
    """Return whether a value is known, and has only Python's own operators."""
    if type(value) in {tuple, list, set, frozenset, dict}:
        return all(map(is_constant, value.items() if type(value) is dict else value))
    if isinstance(value, Enum):
        return not inspect.isfunction(type(value).__eq__)
    return value is None or type(value) in {bool, int, float, str, bytes, range, type, EnumType}


def from_hint(hint: Any, *, is_input: bool = False, is_stored: bool = True) -> Any:
    """Return the value of a field or an argument, whose type the SDK enforces."""
    if hint in (int, *values.NUMBERS.values()):
        bounds = getattr(hint, "RANGE", values.Number.RANGE)
        return Interval(bounds[0], bounds[-1], is_input)
    return Instance(hint, is_stored)


def get_truth(value: Any) -> Any:
    """Return True, False, `CONDITION` or `UNKNOWN`."""
    if isinstance(value, Interval):
        return CONDITION if value.is_input else UNKNOWN
    if isinstance(value, Instance):
        return CONDITION if value == CONDITION else UNKNOWN
    return bool(value) if is_constant(value) or type(value) in {tuple, list} else UNKNOWN


def _get_bounds(value: object) -> tuple[float, float] | None:
    if isinstance(value, Interval):
        return value.low, value.high
    return (value, value) if type(value) is int else None


def is_unsigned(value: object) -> bool:
    """Return whether a value is an integer that is never negative."""
    return (bounds := _get_bounds(value)) is not None and bounds[0] >= 0


def apply_operator(op: ast.AST, left: Any, right: Any, *, is_compiled: bool = False) -> Any:
    """Return an operator's result. Only compiled code rejects a negative unsigned difference."""
    compute = _OPERATORS[type(op)]
    if is_constant(left) and is_constant(right):
        return compute(left, right)
    if isinstance(op, ast.Is | ast.IsNot):
        return compute(left, right) if isinstance(left, Interval) and right is None else UNKNOWN
    if not ((a := _get_bounds(left)) and (b := _get_bounds(right))) or isinstance(op, ast.Div):
        return UNKNOWN
    if isinstance(op, ast.Eq | ast.NotEq):
        return UNKNOWN  # the compiler may know the result from an earlier rule
    if isinstance(op, ast.cmpop):
        outcomes = {compute(a[0], b[1]), compute(a[1], b[0])}
        if len(outcomes) == 1:
            return outcomes.pop()
        has_input = any(getattr(side, "is_input", False) for side in (left, right))
        return CONDITION if has_input and int in (type(left), type(right)) else UNKNOWN
    if a[0] < 0 or b[0] < 0 or (isinstance(op, ast.Sub) and not is_compiled):
        return UNKNOWN if isinstance(op, ast.Pow) else Interval(-inf)
    return Interval(0, b[1] - 1 if isinstance(op, ast.Mod) else inf)


def call_function(function: Any, *arguments: Any) -> Any:
    """Return the result of a function of Python or of the SDK."""
    owner = function.__self__ if inspect.isbuiltin(function) else None
    is_reader = type(owner) is str or (owner is not None and function.__name__ in READING_METHODS)
    is_pure = is_reader or any(function is each for each in _PURE_FUNCTIONS)
    if is_pure and is_constant(arguments) and (not is_reader or is_constant(owner)):
        result = function(*arguments)
        return tuple(result) if function.__name__ in {"items", "keys", "values"} else result
    match arguments:
        case [Interval(), classes] if function is isinstance and is_constant(classes):
            return isinstance(0, classes) or UNKNOWN
        case [tuple() | list() as items] if function is len:
            return len(items)
        case [Instance() as items] if function is sum:
            return Interval() if all(map(is_unsigned, list_items(items))) else UNKNOWN
    is_math = any(function is each for each in _UNSIGNED_FUNCTIONS)
    return Interval() if is_math and all(map(is_unsigned, arguments)) else UNKNOWN


def get_item(items: Any, key: Any) -> Any:
    """Return `items[key]` for a key that is no slice."""
    if isinstance(items, Instance) and get_origin(items.hint) in {Map, list}:
        hint = get_args(items.hint)[-1]
        item = from_hint(hint)
        return item if items.is_stored or isinstance(item, Interval) else UNKNOWN
    return items[key] if type(items) in {tuple, list, dict, str} and is_constant(key) else UNKNOWN


def list_items(items: Any) -> Values:
    """Return the values that a loop's variable may get."""
    if type(items) in {tuple, list, dict, range} and len(items) <= _MAX_COMBINATIONS:
        return list(items)
    is_list = isinstance(items, Instance) and get_origin(items.hint) is list
    return [get_item(items, 0) if is_list else UNKNOWN]
