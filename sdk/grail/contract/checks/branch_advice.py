"""Finds a `where` that is written like an `if`, and suggests one whose other side cannot refuse.

An `if` computes one side, and `where` computes both.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator


def chosen(test: ast.expr, yes: ast.expr, no: ast.expr) -> str:
    """Return `yes if test else no` as a call of `where`, in which the other side cannot refuse."""
    condition = _condition(test)
    match test, yes, no:
        case ast.Compare(left, [ast.Gt() | ast.GtE()], [right]), _, ast.Constant(0):
            if ast.dump(yes) == ast.dump(ast.BinOp(left, ast.Sub(), right)):
                larger = f"where({condition}, {ast.unparse(left)}, {ast.unparse(right)})"
                return ast.unparse(ast.BinOp(_parsed(larger), ast.Sub(), right))
    one = _guarded(yes, condition, used_if=True)
    other = _guarded(no, condition, used_if=False)
    return f"where({condition}, {one}, {other})"


def _condition(test: ast.expr) -> str:
    """Return a condition with `&`, `|` and `~` in place of `and`, `or` and `not`."""
    match test:
        case ast.UnaryOp(ast.Not(), operand):
            return f"~({_condition(operand)})"
        case ast.BoolOp(op, [first, *rest]):
            sign = "&" if isinstance(op, ast.And) else "|"
            found = f"({_condition(first)})"
            for each in rest:  # Python skips a part if the parts before it decide
                part = _guarded(_parsed(_condition(each)), found, used_if=sign == "&")
                found += f" {sign} ({part})"
            return found
    return ast.unparse(test)


def _guarded(node: ast.expr, condition: str, *, used_if: bool) -> str:
    """Return an expression that subtracts 0 and divides by 1 unless `condition` is `used_if`."""

    def guarded(operand: ast.expr, harmless: int) -> ast.expr:
        sides = [ast.unparse(operand), str(harmless)]
        return _parsed(f"where({condition}, {', '.join(sides if used_if else sides[::-1])})")

    class Guard(ast.NodeTransformer):
        def visit_BinOp(self, node: ast.BinOp) -> ast.BinOp:
            self.generic_visit(node)
            if isinstance(node.op, ast.Sub):
                node.right = guarded(node.right, 0)
            elif isinstance(node.op, _DIVIDES) and not isinstance(node.right, ast.Constant):
                node.right = guarded(node.right, 1)
            return node

    return ast.unparse(Guard().visit(_parsed(ast.unparse(node))))


_DIVIDES = ast.FloorDiv | ast.Mod


def _parsed(text: str) -> ast.expr:
    return ast.parse(text, mode="eval").body


def unguarded(tree: ast.AST) -> Iterator[tuple[int, str]]:
    """Yield each `where` whose condition tests the very case in which one of its sides refuses.

    Each result has the line, and a text that says what to write.
    """
    for node in ast.walk(tree):
        match node:
            case ast.Call(
                ast.Name("where") | ast.Attribute(attr="where"),
                [ast.Compare(left, [op], [right]) as test, yes, no],
            ):
                for side, holds in ((yes, True), (no, False)):
                    if part := _refusing(side, left, op, right, holds=holds):
                        text = (
                            f"`where` computes both sides, so `{part}` refuses the call even if "
                            f"the other side is chosen. Write `{chosen(test, yes, no)}`"
                        )
                        yield node.lineno, text


def _refusing(side: ast.expr, a: ast.expr, op: ast.cmpop, b: ast.expr, *, holds: bool) -> str:
    """Return a part of `side` that refuses unless `a op b` has the result `holds`, or ""."""
    if isinstance(op, ast.Lt | ast.LtE):
        a, b = b, a
    equality = isinstance(op, ast.Eq | ast.NotEq)
    if holds == isinstance(op, ast.Eq) and equality:
        return ""
    if not equality and not holds:
        a, b = b, a
    larger, smaller = ast.unparse(a), ast.unparse(b)  # where this side is chosen
    for part in ast.walk(side):
        if isinstance(part, ast.BinOp):
            left, right = ast.unparse(part.left), ast.unparse(part.right)
            from_zero = smaller == "0" and larger == (
                left if isinstance(part.op, ast.Sub) else right
            )
            if isinstance(part.op, ast.Sub):
                refuses = from_zero or (not equality and (left, right) == (larger, smaller))
            else:
                refuses = from_zero and isinstance(part.op, _DIVIDES)
            if refuses:
                return ast.unparse(part)
    return ""
