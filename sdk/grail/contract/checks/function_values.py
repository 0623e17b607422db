"""Reads from a function's source which types its values have, and where they come from."""

from __future__ import annotations

import ast
import typing
from collections.abc import Iterator, Mapping
from contextlib import suppress
from inspect import getattr_static
from types import FunctionType, NoneType

from grail.contract.datatypes.composites.packed import is_record
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.declarations.type_hints import resolve_type_hints
from grail.contract.datatypes.values import Signed
from grail.contract.reflection import source
from grail.errors import InvalidInput

Types = Mapping[str, object]
"""Declared types by name. A map, a list or an optional has the type of its values."""


def read_declared_types(annotated: object) -> dict[str, object]:
    """Return the types in the annotations of a class or a function."""
    types = {}
    # Nothing else evaluates the annotations of a helper, so they need not be valid.
    with suppress(InvalidInput, NameError, AttributeError, TypeError, SyntaxError):
        for name, hint in resolve_type_hints(annotated).items():
            types[name] = _get_value_type(hint)
    return types


def _get_value_type(hint: object) -> object:
    arguments = [argument for argument in typing.get_args(hint) if argument is not NoneType]
    if not arguments or typing.get_origin(hint) is tuple:
        return hint
    return _get_value_type(arguments[-1])


def collect_field_types(code: AppCode) -> Types:
    """Return the fields of all coins and records. A name with several types has None."""
    field_types: dict[str, object] = {}
    for class_ in (*code.classes, *filter(is_record, code.objects)):
        for name, type_ in read_declared_types(class_).items():
            field_types[name] = type_ if field_types.get(name, type_) is type_ else None
    return field_types


def list_local_types(code: AppCode) -> list[object]:
    """Return the types in the annotations of an app's local variables, which leave no bytecode."""
    return [
        _resolve_reference(node.annotation, function, code.app)
        for function in code.functions
        if (tree := source.parse_function(function))
        for node in ast.walk(tree)
        if isinstance(node, ast.AnnAssign)
    ]


def _resolve_reference(node: ast.expr, function: FunctionType, app: type) -> object:
    match node:
        case ast.Name(name) | ast.Attribute(attr=name) if name == Signed.__name__:
            return Signed  # a pickled function lacks the names that only its annotations use
        case ast.Name("self"):
            return app
        case ast.Name(name):
            return source.resolve_name(function, name)
        case ast.Attribute(owner, name):
            return getattr_static(_resolve_reference(owner, function, app), name, None)
    return None


def split_difference(node: ast.AST) -> tuple[ast.expr, ast.expr] | None:
    """Return the operands of `a - b` or `a -= b`, or None for another node."""
    match node:
        case ast.BinOp(left, ast.Sub(), right) | ast.AugAssign(left, ast.Sub(), right):
            return left, right
    return None


def contains_expression(tree: ast.AST, expression: ast.expr) -> bool:
    """Return whether a tree has an expression with the same text."""
    text = ast.unparse(expression)
    candidates = (node for node in ast.walk(tree) if type(node) is type(expression))
    return any(ast.unparse(node) == text for node in candidates)


class FunctionValues:
    """The declared types and the assignments of one function."""

    def __init__(
        self, function: FunctionType, tree: ast.FunctionDef, code: AppCode, field_types: Types
    ) -> None:
        self._function = function
        self._app = code.app
        self._field_types = field_types
        self._nodes = list(ast.walk(tree))
        self._signature = read_declared_types(function)
        self._local_types = dict(self._signature)
        self._assignments: dict[str, list[ast.expr]] = {}
        for node in self._nodes:
            if isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name):
                self._local_types[node.target.id] = self._resolve_reference(node.annotation)
            for target, value in iter_assignments(node):
                if isinstance(target, ast.Name):
                    self._assignments.setdefault(target.id, []).append(value)

    def _collect_operands(self, values: list[ast.expr]) -> list[ast.expr]:
        """Return these expressions, and those from which they get their sign."""
        operands = list(values)
        for operand in operands:  # grows
            sources: list[ast.expr] = []
            match operand:
                case ast.BinOp(left, ast.Add() | ast.Sub() | ast.Mult(), right) | ast.IfExp(
                    _, left, right
                ):
                    sources = [left, right]
                case ast.BinOp(inner, ast.FloorDiv()) | ast.UnaryOp(ast.USub(), inner):
                    sources = [inner]
                case ast.Name(name):
                    sources = self._assignments.get(name, [])
            operands += [node for node in sources if node not in operands]
        return operands

    def _may_be_signed(self, node: ast.expr) -> bool:
        return isinstance(node, ast.Call | ast.UnaryOp) or self._get_declared_type(node) is Signed

    def _get_declared_type(self, node: ast.expr) -> object:
        match node:
            case ast.Name(name):
                return self._local_types.get(name)
            case ast.Attribute(attr=name):
                return self._field_types.get(name)
            case ast.Subscript(container):
                return self._get_declared_type(container)
        return None

    def _resolve_reference(self, node: ast.expr) -> object:
        return _resolve_reference(node, self._function, self._app)


def iter_assignments(node: ast.AST) -> Iterator[tuple[ast.expr, ast.expr]]:
    """Yield each target of a statement with its value. `a -= b` assigns `a - b`."""
    match node:
        case ast.Assign([ast.Tuple(targets)], ast.Tuple(values)):
            yield from zip(targets, values, strict=False)
        case ast.Assign(targets, value):
            yield from ((target, value) for target in targets)
        case ast.AnnAssign(target, _, ast.expr() as value):
            yield target, value
        case ast.AugAssign(target, op, value):
            yield target, ast.copy_location(ast.BinOp(target, op, value), node)
