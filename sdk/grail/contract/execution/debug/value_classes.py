"""Finds in a function's source the class of a value, and the special methods that a node runs."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import is_dataclass
from types import FunctionType
from typing import Any, get_args, get_origin

from grail.contract.datatypes.declarations.type_hints import resolve_type_hints
from grail.contract.datatypes.maps.declared import Map, Set
from grail.contract.datatypes.values import Condition, Id, Number
from grail.contract.reflection import source

_LITERALS = (
    *(ast.Constant, ast.JoinedStr, ast.List, ast.Tuple, ast.Dict, ast.Set),
    *(ast.ListComp, ast.DictComp, ast.SetComp),
)
PYTHON_CLASSES = int, bool, float, str, bytes, list, dict

_OPERATOR_NAMES: dict[type, str] = {
    ast.Mult: "mul",
    ast.MatMult: "matmul",
    ast.Div: "truediv",
    ast.BitAnd: "and",
    ast.BitOr: "or",
    ast.BitXor: "xor",
    ast.USub: "neg",
    ast.UAdd: "pos",
    ast.Not: "bool",
    ast.NotEq: "eq",
    ast.LtE: "le",
    ast.GtE: "ge",
}
"""The operators whose special method is not named like their node."""

_TEXT_METHODS = "__str__", "__repr__"


class Foreign:
    """Stands for the classes of Python and of the SDK, which have none of the app's methods."""


def find_value_class(
    function: FunctionType, node: ast.expr, owners: Sequence[type], seen: tuple[str, ...] = ()
) -> type | None:
    """Return a class that a value surely has, or None. `owners` have the function as a method."""
    found: set[type | None] = set()
    match node:
        case ast.Name("self") if owners:
            found = {each for each in owners if set(each.__mro__[1:]).isdisjoint(owners)}
        case ast.Name("tx"):
            return Foreign
        case ast.Name(name) if name not in seen:
            values = list_plain_values(function, name)
            found = {find_value_class(function, each, owners, (*seen, name)) for each in values}
            if name in inspect.getargs(function.__code__).args or not values:
                found.add(_classify_hint(_get_hint(function, name)))
        case ast.Attribute(inner, name):
            owner = find_value_class(function, inner, owners, seen)
            is_of_tx = isinstance(inner, ast.Name) and inner.id == "tx"
            return Foreign if is_of_tx else _classify_hint(_get_hint(owner, name))
        case ast.Subscript(ast.Attribute(inner, name), key) if not isinstance(key, ast.Slice):
            hint = _get_hint(find_value_class(function, inner, owners, seen), name)
            is_table = get_origin(hint) in {list, Map}
            return _classify_hint(get_args(hint)[-1]) if is_table else None
        case ast.Call(ast.Name("len" | "int" | "float" | "str" | "bool")):
            return Foreign
        case ast.Call(ast.Name(name)):
            callee = source.resolve_name(function, name)
            is_class = isinstance(callee, type)
            return _classify_hint(callee if is_class else _get_hint(callee, "return"))
        case ast.Call(ast.Attribute(inner, name)):
            owner = find_value_class(function, inner, owners, seen)
            return _classify_hint(_get_hint(inspect.getattr_static(owner, name, None), "return"))
        case ast.BinOp(left, _, right):
            found = {find_value_class(function, each, owners, seen) for each in (left, right)}
            return Foreign if found == {Foreign} else None
        case _ if isinstance(node, _LITERALS):
            return Foreign
    return found.pop() if len(found) == 1 else None


def _is_record(class_: type) -> bool:
    return is_dataclass(class_) or (issubclass(class_, tuple) and class_ is not tuple)


def _get_hint(annotated: object, name: str) -> Any:
    with suppress(Exception):  # only type checkers may know a helper's annotations
        return resolve_type_hints(annotated).get(name)
    return None


def _classify_hint(hint: Any) -> type | None:
    if not isinstance(origin := get_origin(hint) or hint, type):
        return None
    if _is_record(origin):
        return origin
    is_foreign = origin in PYTHON_CLASSES or issubclass(origin, Number | Condition | Id | Map | Set)
    return Foreign if is_foreign else None


def list_plain_values(function: FunctionType, name: str) -> list[ast.expr]:
    """Return the values of a local variable, or nothing unless only `name = value` assigns it."""
    nodes = list(ast.walk(tree)) if (tree := source.parse_function(function)) else []
    values = []
    for node in nodes:
        match node:
            case ast.Assign([ast.Name(target)], value) | ast.AnnAssign(
                ast.Name(target), _, ast.expr() as value
            ) if target == name:
                values.append(value)
    names = (node for node in nodes if isinstance(node, ast.Name) and node.id == name)
    return values if sum(isinstance(each.ctx, ast.Store) for each in names) == len(values) else []


def iter_operator_methods(node: ast.AST) -> Iterator[ast.Attribute]:
    """Yield `a.__sub__` for `a - b`, and so on: the methods that run when a node is evaluated."""
    match node:
        case ast.BinOp(left, operator, _) | ast.AugAssign(left, operator, _):
            yield _get_method(left, operator)
        case ast.UnaryOp(operator, operand):
            yield _get_method(operand, operator)
        case ast.Compare(_, [ast.In() | ast.NotIn()], [items]):
            yield ast.Attribute(items, "__contains__")
        case ast.Compare(left, [operator, *_]):
            yield _get_method(left, operator)
        case ast.Subscript(items, _, ast.Load()):
            yield ast.Attribute(items, "__getitem__")


def _get_method(operand: ast.expr, operator: ast.AST, prefix: str = "") -> ast.Attribute:
    name = _OPERATOR_NAMES.get(type(operator), type(operator).__name__.lower())
    return ast.Attribute(operand, f"__{prefix}{name}__")


def iter_possible_methods(node: ast.AST) -> Iterator[ast.Attribute]:
    """Yield the special methods that Python may choose for a node, as `a.__str__` for `f"{a}"`."""
    match node:
        case ast.BinOp(_, operator, right):
            yield _get_method(right, operator, "r")
        case ast.FormattedValue(value) | ast.Call(ast.Name("format"), [value, *_]):
            yield from (ast.Attribute(value, name) for name in (*_TEXT_METHODS, "__format__"))
        case ast.Call(ast.Name("print" | "str" | "repr"), values):
            yield from (ast.Attribute(each, name) for each in values for name in _TEXT_METHODS)
        case ast.Call(
            ast.Name("abs" | "bool" | "float" | "int" | "len" | "round" as name), [value, *_]
        ):
            yield ast.Attribute(value, f"__{name}__")
        case ast.Starred(items) | ast.comprehension(iter=items):
            yield ast.Attribute(items, "__iter__")
