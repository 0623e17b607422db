"""Finds unsigned `(a - b) % n` and `abs(a - b)`, whose authors expect a negative difference.

`(index - 1) % SLOTS` works until a ring buffer wraps, and then rejects every call. It gets a
warning and keeps its meaning, because the rejection may be the only guard of a deployed app.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from types import FunctionType
from typing import Any, cast

from grail.contract.app_class.utxo_classes import get_fields
from grail.contract.checks.earlier_checks import (
    EarlierChecks,
    get_required_condition,
    substitute_arguments,
)
from grail.contract.checks.function_values import (
    FunctionValues,
    collect_field_types,
    contains_expression,
    iter_assignments,
    split_difference,
)
from grail.contract.checks.inequalities import Inequalities
from grail.contract.checks.unsigned_differences import (
    format_signed_difference,
    get_subtraction_lines,
)
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.declarations.methods import is_action
from grail.contract.datatypes.values import Number, Wide
from grail.contract.language.doubts import Doubt
from grail.contract.reflection import source

_MAX_CALL_DEPTH = 3
"""So many levels of a helper's callers are searched for a check."""


def find_unchecked_differences(code: AppCode) -> Iterator[Doubt]:
    """Yield a warning for each such difference that no earlier check keeps from going negative."""
    trees: dict[FunctionType, ast.FunctionDef] = {}
    for function in code.functions:
        if isinstance(tree := source.parse_function(function), ast.FunctionDef):
            trees[function] = tree
    suspects = [function for function, tree in trees.items() if _may_have_wrapping_use(tree)]
    if not suspects:
        return
    checks = EarlierChecks(list(trees.values()))
    field_types = collect_field_types(code)
    for function in suspects:
        yield from _WrappingCheck(function, trees[function], code, field_types).find_warnings(
            checks
        )


def _may_have_wrapping_use(tree: ast.AST) -> bool:
    return any(map(_split_wrapping_use, ast.walk(tree))) and any(
        map(split_difference, ast.walk(tree))
    )


def _split_wrapping_use(node: ast.AST) -> tuple[ast.expr, ast.expr | None] | None:
    """Return the operand of `%` with the modulus, or the operand of `abs` with None."""
    match node:
        case ast.BinOp(operand, ast.Mod(), modulus) | ast.AugAssign(operand, ast.Mod(), modulus):
            return operand, modulus
        case ast.Call(ast.Name("abs"), [operand]):
            return operand, None
    return None


def _iter_differences(node: ast.expr) -> Iterator[ast.BinOp]:
    """Yield the differences of a sum in the order of evaluation. `i - 1 + SLOTS` underflows too."""
    if isinstance(node, ast.BinOp) and isinstance(node.op, ast.Add | ast.Sub):
        yield from _iter_differences(node.left)
        if isinstance(node.op, ast.Sub):
            yield node
        else:
            yield from _iter_differences(node.right)


def _may_subtract(node: ast.AST) -> bool:
    """Return whether a node may require a difference to be nonnegative, as a payment does."""
    match node:
        case ast.Call(ast.Attribute(attr=name)):
            return name in {"pay_out", "leave", "burn", "burn_share", "open", "call", "swap"}
    return split_difference(node) is not None


class _WrappingCheck(FunctionValues):
    """Checks the operands of `%` and `abs` in one function.

    The base class has the function's nodes and assignments, and the declared types of its names.
    """

    def find_warnings(self, checks: EarlierChecks) -> Iterator[Doubt]:
        for node in self._nodes:
            if (use := _split_wrapping_use(node)) is None:
                continue
            operand, modulus = use
            if modulus is not None and self._is_offset_in_grid(node, operand, modulus):
                continue
            for statement in checks.list_earlier_statements(node)[-1:]:  # `i -= 1`, then `i %= 4`
                for target, value in iter_assignments(statement):
                    if ast.unparse(target) == ast.unparse(operand):
                        operand = value
            for difference in _iter_differences(operand):
                if not self._is_unsigned(difference) or self._is_safe_idiom(difference):
                    continue
                conditions: list[ast.expr] = []
                if modulus is not None:  # the idiom `(a + n - b) % n` relies on this
                    conditions.append(ast.Compare(difference.right, [ast.Lt()], [modulus]))
                if not self._is_checked(difference, node, conditions, checks, _MAX_CALL_DEPTH):
                    yield self._build_warning(difference, modulus)
                    break

    def _build_warning(self, difference: ast.BinOp, modulus: ast.expr | None) -> Doubt:
        text = ast.unparse(difference)
        signed_text = format_signed_difference(difference.left, difference.right)
        if modulus is None:
            operation = "abs() gets it"
            alternative = "remove abs()"
        else:
            operation = "`%` can wrap it around"
            alternative = f"`U64({text})`"
        return Doubt(
            (self._function.__code__.co_filename, difference.lineno),
            f"`{text}` is unsigned, so it rejects the call if it is below zero, before {operation}",
            f"write `{signed_text}`; or {alternative} if it must never be negative",
        )

    def _is_unsigned(self, difference: ast.BinOp) -> bool:
        operands = self._collect_operands([difference])
        traced_lines = get_subtraction_lines(self._app)
        if traced_lines is not None:
            if (self._function.__code__.co_filename, difference.lineno) not in traced_lines:
                return False
            differences = filter(_may_subtract, self._nodes)
            if sum(getattr(node, "lineno", 0) == difference.lineno for node in differences) == 1:
                return True
        # The declared types decide if the line has several subtractions, which a trace cannot tell
        # apart, or if there is no trace: a simulation does not trace a large app at its deploy.
        return any(map(self._is_declared_unsigned, operands)) and all(
            map(self._keeps_unsigned, operands)
        )

    def _is_declared_unsigned(self, node: ast.expr) -> bool:
        declared_type = self._get_declared_type(node)
        # In a helper, a parameter of type `int` may hold a plain int, which can be negative.
        is_converted = not isinstance(node, ast.Name) or is_action(self._function)
        return declared_type in (Number, Wide) or (declared_type is int and is_converted)

    def _keeps_unsigned(self, node: ast.expr) -> bool:
        """Return whether one of the results of `_collect_operands` cannot make its sum signed."""
        if any(self._may_be_signed(part) for part in ast.walk(node) if isinstance(part, ast.expr)):
            return False
        if isinstance(node, ast.Constant | ast.BinOp | ast.IfExp):
            return True
        if ast.unparse(node) in self._assignments or self._is_declared_unsigned(node):
            return True
        constant = self._resolve_constant(node)
        return isinstance(constant, int) and constant >= 0

    def _is_offset_in_grid(self, use: ast.AST, operand: ast.expr, modulus: ast.expr) -> bool:
        """Recognize a remainder that is not meant to wrap, so that the rejection is welcome.

        Examples are `assert (price - FLOOR) % TICK == 0`, and `(n - 1) % 3` with `(n - 1) // 3`.
        """
        for rule in map(get_required_condition, self._nodes):
            match rule:
                case ast.Compare(remainder, [ast.Eq()], [ast.Constant(0)]) if remainder is use:
                    return True
        return contains_expression(self._nodes[0], ast.BinOp(operand, ast.FloorDiv(), modulus))

    def _is_safe_idiom(self, difference: ast.BinOp) -> bool:
        """Recognize the blocks since an earlier call, and an amount less its own fee."""
        left_operands = self._collect_operands([difference.left])
        if any(getattr(operand, "attr", "") == "height" for operand in left_operands):
            return True
        right_operands = self._collect_operands([difference.right])
        # A mere copy may be an earlier value of the amount.
        left_text = ast.unparse(difference.left)
        formulas = (operand for operand in right_operands if ast.unparse(operand) != left_text)
        return any(contains_expression(formula, difference.left) for formula in formulas)

    def _is_checked(
        self,
        difference: ast.expr,
        position: ast.AST,
        conditions: list[ast.expr],
        checks: EarlierChecks,
        depth: int,
    ) -> bool:
        """Return whether the function at `position` checks a difference, or all its callers do."""
        conditions = conditions + checks.list_conditions(position)
        inequalities = Inequalities(conditions, self._resolve_constant, checks.inline_result)
        if inequalities.is_nonnegative(difference):
            return True
        function = checks.get_function(position)
        calls = checks.list_calls(function)
        if not (calls and depth) or is_action(getattr(self._app, function.name, None)):
            return False
        for call in calls:
            in_caller = substitute_arguments(difference, function, call)
            known = [substitute_arguments(condition, function, call) for condition in conditions]
            if not self._is_checked(in_caller, call, known, checks, depth - 1):
                return False
        return True

    def _resolve_constant(self, node: ast.expr) -> object:
        match node:
            case ast.Attribute(attr=name) if name in get_fields(cast(Any, self._app)):
                return None  # the class has only the field's default
            case ast.Name(name) if name in self._assignments or name in self._local_types:
                return None
        return self._resolve_reference(node)
