"""Decides whether conditions in an app's source imply that an expression is not negative.

An expression becomes a linear sum. Each part that is not linear, such as `self.index` or `a // b`,
is a variable that its text names, and counts as unsigned. This serves warnings, and proves no rule.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Mapping, Sequence

from grail.contract.language.powers import MAX_EXPONENT

LinearSum = Mapping[str, int]
"""The coefficient of each variable. The constant has the name `CONSTANT`."""

CONSTANT = ""

_MAX_STEPS = 4
"""The longest chain of inequalities, and of names that stand for a condition, that is followed."""

_OPPOSITES: Mapping[type, type] = {
    ast.Lt: ast.GtE,
    ast.LtE: ast.Gt,
    ast.Gt: ast.LtE,
    ast.GtE: ast.Lt,
    ast.Eq: ast.NotEq,
    ast.NotEq: ast.Eq,
}


class Inequalities:
    """What follows from some conditions.

    `resolve` returns the object that a name refers to, and `inline` the result of a helper.
    """

    def __init__(
        self,
        conditions: Sequence[ast.expr],
        resolve: Callable[[ast.expr], object],
        inline: Callable[[ast.expr], ast.expr | None],
    ) -> None:
        self._resolve = resolve
        self._inline = inline
        self._nonnegative: list[LinearSum] = []
        self._variables: set[str] = set()
        self._definitions: dict[str, ast.expr] = {}
        for condition in conditions:
            match condition:
                case ast.Compare(ast.Name(name), [ast.Eq()], [value]):
                    self._definitions[name] = value
        for condition in conditions:
            self._assume(condition, _MAX_STEPS, is_true=True)

    def is_nonnegative(self, node: ast.expr) -> bool:
        """Return whether the conditions show that an expression is 0 or more."""
        return self._can_derive(self._to_sum(node), _MAX_STEPS)

    def _can_derive(self, goal: LinearSum, steps: int) -> bool:
        negative_names = [name for name, coefficient in goal.items() if coefficient < 0]
        if not (negative_names and steps):
            return not negative_names
        # Some inequality must cancel this term. Taking variables first leaves fewer candidates.
        name = max(negative_names)
        for known in self._nonnegative:
            if known.get(name, 0) < 0 and known.keys() != {CONSTANT}:
                factors = {1, max(goal[name] // known[name], 1)}
                if any(self._can_derive(_add(goal, known, -n), steps - 1) for n in factors):
                    return True
        return False

    def _assume(self, test: ast.expr, steps: int, *, is_true: bool) -> None:
        match test:
            case ast.UnaryOp(ast.Not() | ast.Invert(), operand):
                self._assume(operand, steps, is_true=not is_true)
            case ast.BoolOp(op, operands):
                for operand in operands if isinstance(op, ast.And) == is_true else ():
                    self._assume(operand, steps, is_true=is_true)
            case ast.BinOp(left, ast.BitAnd() | ast.BitOr() as operator, right):
                for operand in (left, right) if isinstance(operator, ast.BitAnd) == is_true else ():
                    self._assume(operand, steps, is_true=is_true)
            case ast.Call(ast.Name("all" | "any" as name), [ast.List(tests) | ast.Tuple(tests)]):
                junction = ast.And() if name == "all" else ast.Or()
                self._assume(ast.BoolOp(junction, tests), steps, is_true=is_true)
            case ast.Compare(item, [ast.In() | ast.NotIn() as membership], [items]):
                if isinstance(membership, ast.In) == is_true:
                    self._assume_member(item, items)
            case ast.Compare(first, ops, others) if is_true:
                for left, relation, right in zip([first, *others], ops, others, strict=False):
                    self._assume_relation(left, type(relation), right)
            case ast.Compare(left, [relation], [right]):
                self._assume_relation(left, _OPPOSITES.get(type(relation)), right)
            case _:
                self._assume_relation(test, ast.NotEq if is_true else ast.Eq, ast.Constant(0))
                definition = self._definitions.get(ast.unparse(test)) or self._inline(test)
                if definition is not None and steps:
                    self._assume(definition, steps - 1, is_true=is_true)

    def _assume_member(self, item: ast.expr, items: ast.expr) -> None:
        match items:
            case ast.Call(ast.Name("range"), [stop]):
                self._assume_relation(item, ast.Lt, stop)
            case ast.Call(ast.Name("range"), [start, stop]):
                self._assume_relation(item, ast.GtE, start)
                self._assume_relation(item, ast.Lt, stop)
            case ast.Tuple(options) | ast.List(options) | ast.Set(options):
                values = [n for n in map(self._to_constant, options) if n is not None]
                if values and len(values) == len(options):
                    self._assume_relation(item, ast.GtE, ast.Constant(min(values)))
                    self._assume_relation(item, ast.LtE, ast.Constant(max(values)))

    def _assume_relation(self, left: ast.expr, relation: type | None, right: ast.expr) -> None:
        a = self._to_sum(left)
        b = self._to_sum(right)
        if relation is ast.NotEq:  # such as an unsigned number other than 0, and then other than 1
            if self._can_derive(_add(a, b, -1), 1):
                relation = ast.Gt
            elif self._can_derive(_add(b, a, -1), 1):
                relation = ast.Lt
            elif not (a and b):
                relation = ast.Gt if a else ast.Lt
        gap = {CONSTANT: int(relation in {ast.Gt, ast.Lt})}
        if relation in {ast.Gt, ast.GtE, ast.Eq}:
            self._nonnegative.append(_add(a, _add(b, gap), -1))
        if relation in {ast.Lt, ast.LtE, ast.Eq}:
            self._nonnegative.append(_add(b, _add(a, gap), -1))

    def _to_constant(self, node: ast.expr) -> int | None:
        terms = self._to_sum(node)
        return terms.get(CONSTANT, 0) if terms.keys() <= {CONSTANT} else None

    def is_positive(self, node: ast.expr) -> bool:
        """Return whether the conditions show that an expression is 1 or more."""
        return self.is_nonnegative(ast.BinOp(node, ast.Sub(), ast.Constant(1)))

    def _to_sum(self, node: ast.expr) -> LinearSum:
        value = node.value if isinstance(node, ast.Constant) else self._resolve(node)
        if type(value) is int:
            return {CONSTANT: value} if value else {}
        match node:
            case ast.Call(ast.Name("U64" | "U128" | "I64"), [number]):
                return self._to_sum(number)
            case ast.BinOp(left, ast.Add() | ast.Sub() as op, right):
                sign = 1 if isinstance(op, ast.Add) else -1
                return _add(self._to_sum(left), self._to_sum(right), sign)
            case ast.BinOp(left, ast.Mult(), right):
                a = self._to_sum(left)
                b = self._to_sum(right)
                for factor, other in ((a, b), (b, a)):
                    if factor.keys() <= {CONSTANT}:
                        return _add({}, other, factor.get(CONSTANT, 0))
            case ast.BinOp(left, ast.Pow() | ast.LShift() as op, right):
                base = self._to_constant(left)
                exponent = self._to_constant(right)
                if base and exponent is not None and 0 <= exponent <= MAX_EXPONENT:
                    is_power = isinstance(op, ast.Pow)
                    return {CONSTANT: base**exponent if is_power else base << exponent}
        name = ast.unparse(node)
        if name not in self._variables:
            self._variables.add(name)
            self._assume_bounds(node)
        return {name: 1}

    def _assume_bounds(self, node: ast.expr) -> None:
        """Add what is known of an operation that is not linear."""
        match node:
            case ast.Call(ast.Name("max" | "min" as name), operands):
                for operand in operands:
                    self._assume_relation(node, ast.GtE if name == "max" else ast.LtE, operand)
            case ast.BinOp(_, ast.Mod(), modulus):
                self._assume_relation(node, ast.Lt, modulus)
            case ast.BinOp(dividend, ast.FloorDiv() | ast.RShift()):
                self._assume_relation(node, ast.LtE, dividend)
            case _ if self._has_positive_result(node):
                self._assume_relation(node, ast.Gt, ast.Constant(0))

    def _has_positive_result(self, node: ast.expr) -> bool:
        match node:
            case ast.BinOp(base, ast.Pow() | ast.LShift()):
                return self.is_positive(base)
            case ast.BinOp(left, ast.Mult(), right):
                return self.is_positive(left) and self.is_positive(right)
            case ast.BoolOp(ast.Or(), [*_, default]):  # `index or SLOTS`
                return self.is_positive(default)
            case ast.IfExp(test, if_true, if_false):
                sides = ((test, if_true), (ast.UnaryOp(ast.Not(), test), if_false))
                return all(
                    Inequalities([condition], self._resolve, lambda _: None).is_positive(value)
                    for condition, value in sides
                )
        return False


def _add(left: LinearSum, right: LinearSum, factor: int = 1) -> LinearSum:
    """Return `left + factor * right`."""
    total = dict(left)
    for name, coefficient in right.items():
        total[name] = total.get(name, 0) + factor * coefficient
    return {name: coefficient for name, coefficient in total.items() if coefficient}
