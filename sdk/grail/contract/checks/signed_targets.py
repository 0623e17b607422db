"""Finds an unsigned difference that is stored as an `I64`, as in `profit: I64 = sold - bought`.

Only operands make a result signed, so that line rejects every loss. It gets a warning and keeps
its meaning, because the rejection may be the only guard of a deployed app.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator

from grail.contract.checks.function_values import (
    FunctionValues,
    collect_field_types,
    contains_expression,
    iter_assignments,
    read_declared_types,
    split_difference,
)
from grail.contract.checks.unsigned_differences import (
    format_signed_difference,
    get_subtraction_lines,
)
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.values import Number, Signed, Wide
from grail.contract.language.doubts import Doubt
from grail.contract.reflection import source


def find_unsigned_differences(code: AppCode) -> Iterator[Doubt]:
    """Yield a warning for each unguarded unsigned difference that reaches an `I64`."""
    traced_lines = get_subtraction_lines(code.app)
    if traced_lines is not None and not traced_lines:
        return
    field_types = collect_field_types(code)
    for function in code.functions:
        tree = source.parse_function(function)
        if isinstance(tree, ast.FunctionDef) and any(map(split_difference, ast.walk(tree))):
            yield from _FunctionCheck(function, tree, code, field_types).find_warnings()


class _FunctionCheck(FunctionValues):
    """Follows the values of one function from their `I64` targets back to differences."""

    def find_warnings(self) -> Iterator[Doubt]:
        values = [value for node in self._nodes for value in self._iter_signed_values(node)]
        for node in self._collect_operands(values):
            operands = split_difference(node)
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
        for target, value in iter_assignments(node):
            if self._get_declared_type(target) is Signed and not self._must_be_nonnegative(target):
                yield value
        match node:
            case ast.Return(ast.expr() as result) if self._signature.get("return") is Signed:
                yield result
            case ast.Call(callee_node, arguments, keywords):
                callee = self._resolve_reference(callee_node)
                if callee is Signed:
                    yield from filter(split_difference, arguments)  # others may only convert
                elif isinstance(callee, type):  # a record or a coin
                    types = read_declared_types(callee)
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

    def _is_unsigned(self, difference: ast.expr) -> bool:
        operands = self._collect_operands([difference])
        traced_lines = get_subtraction_lines(self._app)
        if traced_lines is None:  # a simulation does not trace a large app at its deploy
            sides = split_difference(difference) or ()
            are_declared = all(self._get_declared_type(side) in (Number, Wide) for side in sides)
            return are_declared and not any(map(self._may_be_signed, operands))
        if (self._function.__code__.co_filename, difference.lineno) not in traced_lines:
            return False
        # A trace has only the line, which may also have a signed difference.
        differences = filter(split_difference, self._nodes)
        is_alone = sum(getattr(node, "lineno", 0) == difference.lineno for node in differences) == 1
        return is_alone or not any(map(self._may_be_signed, operands))

    def _is_guarded(self, left: ast.expr, right: ast.expr) -> bool:
        """Return whether the code suggests that `left - right` is not meant to be negative."""
        if isinstance(left, ast.Call) and self._resolve_reference(left.func) in (Number, Wide):
            return True  # `U64(a) - b`
        left_origins = [left, *self._assignments.get(ast.unparse(left), [])]
        right_origins = [right, *self._assignments.get(ast.unparse(right), [])]
        if any(getattr(origin, "attr", "") == "height" for origin in left_origins):
            return True  # the blocks since an earlier call
        # One side is computed from the other, as in `amount - fee` or `max(a, b) - b`.
        if any(contains_expression(origin, left) for origin in right_origins):
            return True
        calls = (origin for origin in left_origins if isinstance(origin, ast.Call))
        if any(contains_expression(call, right) for call in calls):
            return True
        variables = [side for side in (left, right) if not isinstance(side, ast.Constant)]
        comparisons = (node for node in self._nodes if _is_order_test(node))
        return any(
            all(contains_expression(test, side) for side in variables) for test in comparisons
        )


def _is_order_test(node: ast.AST) -> bool:
    operators = node.ops if isinstance(node, ast.Compare) else []
    return any(isinstance(op, ast.Lt | ast.LtE | ast.Gt | ast.GtE) for op in operators)
