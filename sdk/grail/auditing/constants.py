"""Finds the numbers in an app's code. Bugs hide behind limits, so the audit tries these often."""

from __future__ import annotations

import ast
import operator
from collections.abc import Callable, Iterator
from types import FunctionType
from typing import Any

from grail.contract.app_class.utxo_classes import MainUtxo, collect_app_code
from grail.contract.datatypes.values import MAX_AMOUNT
from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode

_OPERATORS: dict[type, Callable[[int, int], int]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.FloorDiv: operator.floordiv,
    ast.Pow: operator.pow,
    ast.LShift: operator.lshift,
}

MAX_EXPONENT = 256


def find_constants(app: type[MainUtxo]) -> Iterator[int]:
    """Yield the integers in the app's code, and the values of the constants that it uses."""
    return _find_amounts(app, (ast.Constant, ast.Name, ast.Attribute))


def find_computed_constants(app: type[MainUtxo]) -> Iterator[int]:
    """Yield the values of expressions such as `1_000 * USD` and `10**12`."""
    return _find_amounts(app, (ast.BinOp,))


def _find_amounts(app: type[MainUtxo], node_types: tuple[type[ast.AST], ...]) -> Iterator[int]:
    for function in collect_app_code(app).functions:
        tree = source.parse_function(function)
        for node in () if tree is None else ast.walk(tree):
            value = _evaluate(node, app, function) if isinstance(node, node_types) else None
            if type(value) is int and 0 <= value <= MAX_AMOUNT:
                yield value


def _evaluate(node: ast.AST, app: type[MainUtxo], function: FunctionType) -> object:
    """Return the value of a constant expression, or None."""
    match node:
        case ast.Constant(value=value):
            return value
        case ast.Name(id=name):
            return read_outer_variable(function, name)
        case ast.Attribute(attr=name):
            return getattr(app, name, None)
        case ast.BinOp(op=op) if type(op) in _OPERATORS:
            left, right = (_evaluate(side, app, function) for side in (node.left, node.right))
            if type(left) is int and type(right) is int and right > 0:
                is_huge = isinstance(op, ast.Pow | ast.LShift) and right > MAX_EXPONENT
                return None if is_huge else _OPERATORS[type(op)](left, right)
    return None


def read_outer_variable(function: FunctionType, name: str) -> Any:
    """Return the value of a variable outside a function. A local variable has none."""
    is_outside = name in (
        *summarize_bytecode(function.__code__).globals,
        *function.__code__.co_freevars,
    )
    return source.resolve_name(function, name) if is_outside else None


def collect_names(node: ast.AST) -> set[str]:
    """Return the names of the variables and attributes in an expression."""
    names = (getattr(child, "attr", getattr(child, "id", "")) for child in ast.walk(node))
    return {name for name in names if name}
