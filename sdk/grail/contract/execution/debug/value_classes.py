"""Finds in a function's source the class of a value, and the special methods that a node runs."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, is_dataclass, replace
from types import FunctionType, MethodType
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


@dataclass(frozen=True)
class FunctionScope:
    """The function in which an expression stands."""

    function: FunctionType
    owners: Sequence[type]
    """The classes that have the function as a method."""
    foreign_parameters: Collection[str] = ()
    callers: tuple[FunctionType, ...] = ()
    seen: tuple[str, ...] = ()
    """The variables whose values are being read."""

    def find_class(self, node: ast.expr) -> type | None:
        """Return a class that a value surely has, or None."""
        match node:
            case ast.Name("self") if self.owners:
                owners = set(self.owners)
                return _get_only(each for each in owners if owners.isdisjoint(each.__mro__[1:]))
            case ast.Name("tx") | ast.Attribute(ast.Name("tx")):
                return Foreign
            case ast.Name(name):
                # In `fee = fee + 1`, the variable stays foreign if all its other values are.
                return Foreign if name in self.seen else _get_only(self._iter_classes(name))
            case ast.Attribute(inner, name):
                return _classify_hint(get_hint(self.find_class(inner), name))
            case ast.Subscript(items, key) if not isinstance(key, ast.Slice):
                hint = self._get_declared_type(items)
                is_map = get_origin(hint) is Map
                return _classify_hint(get_args(hint)[-1]) if is_map else self.find_item_class(items)
            case ast.Call(ast.Name("len" | "int" | "float" | "str" | "bool")):
                return Foreign
            case ast.Call(ast.Name("min" | "max" | "sum"), [items], []):
                return Foreign if self.find_item_class(items) is Foreign else None
            case ast.Call(ast.Name("min" | "max" | "abs" | "round" | "pow"), operands, []):
                return self.find_foreign(operands)
            case ast.Call(ast.Name(name)):
                return self._find_result_class(node, source.resolve_name(self.function, name), None)
            case ast.Call(ast.Attribute(inner, name)):
                owner = self.find_class(inner)
                return self._find_result_class(
                    node, inspect.getattr_static(owner, name, None), owner
                )
            case ast.BinOp(left, _, right) | ast.IfExp(_, left, right):
                return self.find_foreign([left, right])
            case ast.UnaryOp(_, operand):
                return self.find_foreign([operand])
        return Foreign if isinstance(node, _LITERALS) else None

    def find_foreign(self, nodes: Iterable[ast.expr]) -> type | None:
        """Return `Foreign` if all these values are, or else None."""
        return Foreign if all(self.find_class(each) is Foreign for each in nodes) else None

    def _iter_classes(self, name: str) -> Iterator[type | None]:
        """Yield the class of each value that a variable gets."""
        inner = replace(self, seen=(*self.seen, name))
        nodes = list(ast.walk(tree)) if (tree := source.parse_function(self.function)) else []
        found: list[type | None] = []
        for node in nodes:
            match node:
                case ast.Assign([ast.Name(target)], value) | ast.AnnAssign(
                    ast.Name(target), _, ast.expr() as value
                ) if target == name:
                    found.append(inner.find_class(value))
                case ast.AugAssign(ast.Name(target), _, value) if target == name:
                    found.append(inner.find_foreign([value]))
                case ast.For(variables, items) | ast.comprehension(variables, items):
                    pairs = _pair_loop_variables(variables, items)
                    found += (
                        inner.find_item_class(each) for var, each in pairs if _binds(var, name)
                    )
        if name in inspect.getargs(self.function.__code__).args:
            is_foreign = name in self.foreign_parameters
            found.append(Foreign if is_foreign else _classify_hint(get_hint(self.function, name)))
        bindings = sum(_binds(node, name) for node in nodes)
        if not bindings:
            found.append(_classify_hint(type(source.resolve_name(self.function, name))))
        yield from found if len(found) >= bindings else [None]

    def _get_declared_type(self, node: ast.expr) -> Any:
        if isinstance(node, ast.Attribute):
            return get_hint(self.find_class(node.value), node.attr)
        return get_hint(self.function, node.id) if isinstance(node, ast.Name) else None

    def find_item_class(self, items: ast.expr) -> type | None:
        """Return a class that all items of a sequence surely have, or None."""
        match items:
            case ast.List(values) | ast.Tuple(values):
                return _get_only(map(self.find_class, values))
            case ast.ListComp(value) | ast.GeneratorExp(value):
                return self.find_class(value)
            case ast.Call(ast.Name("range")):
                return Foreign
            case ast.Name(name) if values := list_plain_values(self.function, name):
                inner = replace(self, seen=(*self.seen, name))
                is_unknown = name in self.seen or _may_get_items(self.function, name)
                return None if is_unknown else _get_only(map(inner.find_item_class, values))
        hint = self._get_declared_type(items)
        return _get_only(map(_classify_hint, get_args(hint))) if get_origin(hint) is list else None

    def _find_result_class(self, call: ast.Call, callee: object, owner: type | None) -> type | None:
        """Return the class that a helper declares, or else the class of all that it returns."""
        if isinstance(callee, type):
            return _classify_hint(callee)
        helper = source.unwrap_function(callee)
        if hint := get_hint(helper or callee, "return"):
            return _classify_hint(hint)
        if helper is None or helper in self.callers or not source.is_outside_sdk(helper):
            return None
        names = inspect.getargs(helper.__code__).args
        is_bound = isinstance(callee, classmethod | MethodType) or (owner and callee is helper)
        has_positions = not any(isinstance(each, ast.Starred) for each in call.args)
        pairs = zip(names[1:] if is_bound else names, call.args, strict=False)
        given = dict(pairs) if has_positions else {}
        given |= {each.arg: each.value for each in call.keywords if each.arg}
        foreign = {name for name, value in given.items() if self.find_class(value) is Foreign}
        scope = FunctionScope(helper, [owner] if owner else [], foreign, (*self.callers, helper))
        nodes = ast.walk(tree) if (tree := source.parse_function(helper)) else ()
        results = (node.value for node in nodes if isinstance(node, ast.Return) and node.value)
        return _get_only(map(scope.find_class, results))


def _get_only(classes: Iterable[type | None]) -> type | None:
    found = set(classes)
    return found.pop() if len(found) == 1 else None


def _pair_loop_variables(target: ast.expr, items: ast.expr) -> Iterable[tuple[ast.expr, ast.expr]]:
    """Return each part of a loop's target with the sequence that it runs through."""
    match target, items:
        case ast.Tuple([index, item]), ast.Call(ast.Name("enumerate"), [inner, *_]):
            return (index, ast.Call(ast.Name("range"), [], [])), (item, inner)
        case ast.Tuple(parts), ast.Call(ast.Name("zip"), sequences):
            return zip(parts, sequences, strict=False)
    return [(target, items)]


def _may_get_items(function: FunctionType, name: str) -> bool:
    """Return whether a function assigns an item of a list, or calls one of its methods."""
    for node in ast.walk(tree) if (tree := source.parse_function(function)) else ():
        match node:
            case ast.Subscript(ast.Name(owner), _, ast.Store()) | ast.Attribute(
                ast.Name(owner)
            ) if owner == name:
                return True
    return False


def _binds(node: ast.AST, name: str) -> bool:
    match node:
        case ast.Name(bound, ast.Store()) | ast.arg(bound) | ast.MatchAs(_, str(bound)):
            return bound == name
    return False


def _is_record(class_: type) -> bool:
    return is_dataclass(class_) or (issubclass(class_, tuple) and class_ is not tuple)


def get_hint(annotated: object, name: str) -> Any:
    """Return the annotation of a field or a parameter, or None."""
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
