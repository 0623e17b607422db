"""Finds a `where` whose unselected side can reject the call, and suggests a safe rewrite.

An `if` computes one side, and `where` computes both.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator


def format_safe_where(test: ast.expr, if_true: ast.expr, if_false: ast.expr) -> str:
    """Format `if_true if test else if_false` as a `where` whose unselected side cannot fail."""
    condition = _format_condition(test)
    match test, if_true, if_false:
        case ast.Compare(left, [ast.Gt() | ast.GtE()], [right]), _, ast.Constant(0):
            if ast.dump(if_true) == ast.dump(ast.BinOp(left, ast.Sub(), right)):
                larger = f"where({condition}, {ast.unparse(left)}, {ast.unparse(right)})"
                return ast.unparse(ast.BinOp(_parse_expression(larger), ast.Sub(), right))
    true_side = _format_guarded_expression(if_true, condition, used_if=True)
    false_side = _format_guarded_expression(if_false, condition, used_if=False)
    return f"where({condition}, {true_side}, {false_side})"


def _format_condition(test: ast.expr) -> str:
    """Return a condition with `&`, `|` and `~` in place of `and`, `or` and `not`."""
    match test:
        case ast.UnaryOp(ast.Not(), operand):
            return f"~({_format_condition(operand)})"
        case ast.BoolOp(op, [first, *rest]):
            symbol = "&" if isinstance(op, ast.And) else "|"
            text = f"({_format_condition(first)})"
            for next_operand in rest:  # Python skips a part if the parts before it decide
                condition = _parse_expression(_format_condition(next_operand))
                part = _format_guarded_expression(condition, text, used_if=symbol == "&")
                text += f" {symbol} ({part})"
            return text
    return ast.unparse(test)


def _format_guarded_expression(node: ast.expr, condition: str, *, used_if: bool) -> str:
    """Return an expression that subtracts 0 and divides by 1 unless `condition` is `used_if`."""

    def guard_operand(operand: ast.expr, neutral_value: int) -> ast.expr:
        operand_text = ast.unparse(operand)
        if used_if:
            return _parse_expression(f"where({condition}, {operand_text}, {neutral_value})")
        return _parse_expression(f"where({condition}, {neutral_value}, {operand_text})")

    class Guard(ast.NodeTransformer):
        def visit_BinOp(self, node: ast.BinOp) -> ast.BinOp:
            self.generic_visit(node)
            is_division = isinstance(node.op, _DIVISION_OPERATORS)
            if isinstance(node.op, ast.Sub):
                node.right = guard_operand(node.right, 0)
            elif is_division and not isinstance(node.right, ast.Constant):
                node.right = guard_operand(node.right, 1)
            return node

    return ast.unparse(Guard().visit(_parse_expression(ast.unparse(node))))


_DIVISION_OPERATORS = ast.FloorDiv | ast.Mod


def _parse_expression(text: str) -> ast.expr:
    return ast.parse(text, mode="eval").body


def find_unguarded_wheres(tree: ast.AST) -> Iterator[tuple[int, str]]:
    """Yield each `where` whose condition is meant to guard a side that can reject the call.

    Each result has the line, and a text that says what to write.
    """
    for node in ast.walk(tree):
        match node:
            case ast.Call(
                ast.Name("where") | ast.Attribute(attr="where"),
                [ast.Compare(left, [op], [right]) as test, if_true, if_false],
            ):
                for side, holds in ((if_true, True), (if_false, False)):
                    if part := _find_failing_subexpression(side, left, op, right, holds=holds):
                        text = (
                            f"`where` computes both sides, so `{part}` rejects the call even if "
                            "the other side is chosen. "
                            f"Write `{format_safe_where(test, if_true, if_false)}`"
                        )
                        yield node.lineno, text


def _find_failing_subexpression(
    side: ast.expr, a: ast.expr, op: ast.cmpop, b: ast.expr, *, holds: bool
) -> str:
    """Return a part of `side` that fails unless `a op b` equals `holds`, or an empty string."""
    if isinstance(op, ast.Lt | ast.LtE):
        a, b = b, a
    is_equality = isinstance(op, ast.Eq | ast.NotEq)
    if holds == isinstance(op, ast.Eq) and is_equality:
        return ""
    if not is_equality and not holds:
        a, b = b, a
    # The operands are now in the order that holds where this side is chosen.
    larger = ast.unparse(a)
    smaller = ast.unparse(b)
    for part in ast.walk(side):
        if isinstance(part, ast.BinOp):
            left = ast.unparse(part.left)
            right = ast.unparse(part.right)
            if isinstance(part.op, ast.Sub):
                is_zero_tested = smaller == "0" and larger == left
                is_order_tested = not is_equality and (left, right) == (larger, smaller)
                can_fail = is_zero_tested or is_order_tested
            else:
                is_zero_tested = smaller == "0" and larger == right
                can_fail = is_zero_tested and isinstance(part.op, _DIVISION_OPERATORS)
            if can_fail:
                return ast.unparse(part)
    return ""
