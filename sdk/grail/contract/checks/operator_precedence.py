"""Finds `a > 0 & a <= cap`, which Python reads as `a > (0 & a) <= cap`."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from itertools import pairwise

from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.execution.debug import printing
from grail.contract.language.doubts import Flaw
from grail.contract.reflection import source
from grail.contract.reflection.source_text import find_source

_BIT_OPERATORS = ast.BitAnd, ast.BitOr, ast.BitXor


def find_precedence_mistakes(code: AppCode) -> Iterator[Flaw]:
    """Yield each `&`, `|` or `^` that joins the operands of comparisons, and not their results."""
    modules = source.find_defining_modules(code.classes)
    print_only = printing.find_debug_only_functions(code.named)
    for function in code.functions:
        is_authors = source.is_user_module(function.__globals__.get("__name__"), modules)
        verified = find_source(function.__code__, function.__globals__) if is_authors else None
        if verified is None or function in print_only:
            continue
        for node in ast.walk(verified.tree):
            operation = _find_joined_operands(node, verified.text)
            if operation and operation not in printing.find_skipped_nodes(function, verified.tree):
                yield Flaw(
                    (function.__code__.co_filename, operation.lineno),
                    f"Python computes `{ast.unparse(operation)}` before it compares, "
                    "so this does not combine two conditions",
                    "put each comparison in parentheses; "
                    "if you mean that value, put it in parentheses instead",
                )


def _find_joined_operands(node: ast.AST, text: str) -> ast.BinOp | None:
    """Return a bit operation without parentheses that stands between two comparison operators."""
    if not isinstance(node, ast.Compare):
        return None
    for previous, operand in pairwise([node.left, *node.comparators[:-1]]):
        if isinstance(operand, ast.BinOp) and isinstance(operand.op, _BIT_OPERATORS):
            if not _has_parentheses(operand, previous, text):
                return operand
    return None


def _has_parentheses(operand: ast.expr, previous: ast.expr, text: str) -> bool:
    """Whether a comparison's operand is in parentheses, which a syntax tree does not record.

    A node's span omits the parentheses around it, but includes those of its parts. So they show
    in the gap after the `previous` operand, which otherwise has only an operator and comments.
    """
    gap = ast.Pass(
        lineno=previous.end_lineno or previous.lineno,
        col_offset=previous.end_col_offset or 0,
        end_lineno=operand.lineno,
        end_col_offset=operand.col_offset,
    )
    lines = (ast.get_source_segment(text, gap) or "").split("\n")
    return any("(" in line.partition("#")[0] for line in lines)
