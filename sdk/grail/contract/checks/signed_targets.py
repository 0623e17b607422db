"""Finds an unsigned difference that is stored as an `I64`, as in `profit: I64 = sold - bought`.

Only operands make a result signed, so that line rejects every loss. It gets a warning and keeps
its meaning, because the rejection may be the only guard of a deployed app.
"""

from __future__ import annotations

import ast
import typing
from collections.abc import Iterator, Mapping
from contextlib import suppress
from inspect import getattr_static
from types import FunctionType, NoneType

from grail.contract import source
from grail.contract.checks.unsigned_differences import (
    format_signed_difference,
    get_subtraction_lines,
)
from grail.contract.declarations.app_code import AppCode
from grail.contract.declarations.type_hints import resolve_type_hints
from grail.contract.forms.packed import is_record
from grail.contract.language.doubts import Doubt
from grail.contract.values import Number, Signed, Wide
from grail.errors import InvalidInput

Types = Mapping[str, object]
"""Declared types by name. A map, a list or an optional has the type of its values."""


def find_unsigned_differences(code: AppCode) -> Iterator[Doubt]:
    """Yield a warning for each unguarded unsigned difference that reaches an `I64`."""
    traced_lines = get_subtraction_lines(code.app)
    if traced_lines is not None and not traced_lines:
        return
    field_types = _collect_field_types(code)
    for function in code.functions:
        tree = source.parse_function(function)
        if isinstance(tree, ast.FunctionDef) and any(map(_split_difference, ast.walk(tree))):
            yield from _FunctionCheck(function, tree, code, field_types).find_warnings()


def _read_declared_types(annotated: object) -> dict[str, object]:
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


def _collect_field_types(code: AppCode) -> Types:
    """Return the fields of all coins and records. A name with several types has None."""
    field_types: dict[str, object] = {}
    for class_ in (*code.classes, *filter(is_record, code.objects)):
        for name, type_ in _read_declared_types(class_).items():
            field_types[name] = type_ if field_types.get(name, type_) is type_ else None
    return field_types


def _split_difference(node: ast.AST) -> tuple[ast.expr, ast.expr] | None:
    match node:
        case ast.BinOp(left, ast.Sub(), right) | ast.AugAssign(left, ast.Sub(), right):
            return left, right
    return None


def _contains_expression(tree: ast.AST, expression: ast.expr) -> bool:
    text = ast.unparse(expression)
    candidates = (node for node in ast.walk(tree) if type(node) is type(expression))
    return any(ast.unparse(node) == text for node in candidates)


class _FunctionCheck:
    """Follows the values of one function from their `I64` targets back to differences."""

    def __init__(
        self, function: FunctionType, tree: ast.FunctionDef, code: AppCode, field_types: Types
    ) -> None:
        self._function = function
        self._app = code.app
        self._field_types = field_types
        self._nodes = list(ast.walk(tree))
        self._signature = _read_declared_types(function)
        self._local_types = dict(self._signature)
        self._assignments: dict[str, list[ast.expr]] = {}
        for node in self._nodes:
            if isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name):
                self._local_types[node.target.id] = self._resolve_reference(node.annotation)
            for target, value in _iter_assignments(node):
                if isinstance(target, ast.Name):
                    self._assignments.setdefault(target.id, []).append(value)

    def find_warnings(self) -> Iterator[Doubt]:
        values = [value for node in self._nodes for value in self._iter_signed_values(node)]
        for node in self._collect_operands(values):
            operands = _split_difference(node)
            if operands is None or not self._is_unsigned(node) or self._is_guarded(*operands):
                continue
            text = ast.unparse(node)
            yield Doubt(
                (self._function.__code__.co_filename, node.lineno),
                f"`{text}` is unsigned, so it rejects the call if it is below zero, although its "
                "result is used as an I64",
                f"write `{format_signed_difference(*operands)}`; "
                f"or `U64({text})` if it must never be negative",
            )

    def _iter_signed_values(self, node: ast.AST) -> Iterator[ast.expr]:
        """Yield the expressions that a node assigns, returns or passes as an `I64`."""
        for target, value in _iter_assignments(node):
            if self._get_declared_type(target) is Signed and not self._must_be_nonnegative(target):
                yield value
        match node:
            case ast.Return(ast.expr() as result) if self._signature.get("return") is Signed:
                yield result
            case ast.Call(callee_node, arguments, keywords):
                callee = self._resolve_reference(callee_node)
                if callee is Signed:
                    yield from filter(_split_difference, arguments)  # others may only convert
                elif isinstance(callee, type):  # a record or a coin
                    types = _read_declared_types(callee)
                    named = dict(zip(types, arguments, strict=False))
                    named |= {keyword.arg or "": keyword.value for keyword in keywords}
                    yield from (value for name, value in named.items() if types.get(name) is Signed)

    def _must_be_nonnegative(self, target: ast.expr) -> bool:
        rules = {f"{ast.unparse(target)} {relation} 0" for relation in (">", ">=")}
        for node in self._nodes:
            match node:
                case ast.Assert(test) | ast.Call(ast.Attribute(attr="require"), [test, *_]):
                    if ast.unparse(test) in rules:
                        return True
        return False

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

    def _is_unsigned(self, difference: ast.expr) -> bool:
        operands = self._collect_operands([difference])
        traced_lines = get_subtraction_lines(self._app)
        if traced_lines is None:  # a simulation does not trace a large app at its deploy
            sides = _split_difference(difference) or ()
            are_declared = all(self._get_declared_type(side) in (Number, Wide) for side in sides)
            return are_declared and not any(map(self._may_be_signed, operands))
        if (self._function.__code__.co_filename, difference.lineno) not in traced_lines:
            return False
        # A trace has only the line, which may also have a signed difference.
        differences = filter(_split_difference, self._nodes)
        is_alone = sum(getattr(node, "lineno", 0) == difference.lineno for node in differences) == 1
        return is_alone or not any(map(self._may_be_signed, operands))

    def _may_be_signed(self, node: ast.expr) -> bool:
        return isinstance(node, ast.Call | ast.UnaryOp) or self._get_declared_type(node) is Signed

    def _is_guarded(self, left: ast.expr, right: ast.expr) -> bool:
        """Return whether the code suggests that `left - right` is not meant to be negative."""
        if isinstance(left, ast.Call) and self._resolve_reference(left.func) in (Number, Wide):
            return True  # `U64(a) - b`
        left_origins = [left, *self._assignments.get(ast.unparse(left), [])]
        right_origins = [right, *self._assignments.get(ast.unparse(right), [])]
        if any(getattr(origin, "attr", "") == "height" for origin in left_origins):
            return True  # the blocks since an earlier call
        # One side is computed from the other, as in `amount - fee` or `max(a, b) - b`.
        if any(_contains_expression(origin, left) for origin in right_origins):
            return True
        calls = (origin for origin in left_origins if isinstance(origin, ast.Call))
        if any(_contains_expression(call, right) for call in calls):
            return True
        variables = [side for side in (left, right) if not isinstance(side, ast.Constant)]
        comparisons = (node for node in self._nodes if _is_order_test(node))
        return any(
            all(_contains_expression(test, side) for side in variables) for test in comparisons
        )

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
        match node:
            case ast.Name(name) | ast.Attribute(attr=name) if name == Signed.__name__:
                return Signed  # a pickled function lacks the names that only its annotations use
            case ast.Name("self"):
                return self._app
            case ast.Name(name):
                return source.resolve_name(self._function, name)
            case ast.Attribute(owner, name):
                return getattr_static(self._resolve_reference(owner), name, None)
        return None


def _is_order_test(node: ast.AST) -> bool:
    operators = node.ops if isinstance(node, ast.Compare) else []
    return any(isinstance(op, ast.Lt | ast.LtE | ast.Gt | ast.GtE) for op in operators)


def _iter_assignments(node: ast.AST) -> Iterator[tuple[ast.expr, ast.expr]]:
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
