"""Finds `a > 0 & a <= cap`, which Python reads as `a > (0 & a) <= cap`."""

from __future__ import annotations

import ast
from collections.abc import Iterator

from grail.contract.checks.source_index import walk_source
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.execution.debug import printing
from grail.contract.language.doubts import Flaw
from grail.contract.reflection import source

_BIT_OPERATORS = ast.BitAnd, ast.BitOr, ast.BitXor


def find_precedence_mistakes(code: AppCode) -> Iterator[Flaw]:
    """Yield each `&`, `|` or `^` that joins the operands of comparisons, and not their results."""
    modules = source.find_defining_modules(code.classes)
    print_only = printing.find_debug_only_functions(code.named)
    for function in code.functions:
        is_authors = source.is_user_module(function.__globals__.get("__name__"), modules)
        tree = source.parse_function(function) if is_authors else None
        if tree is None or function in print_only:
            continue
        for operation in filter(None, map(_find_joined_operands, walk_source(function))):
            if operation not in printing.find_skipped_nodes(function, tree):
                yield Flaw(
                    (function.__code__.co_filename, operation.lineno),
                    f"Python computes `{ast.unparse(operation)}` before it compares, "
                    "so this does not combine two conditions",
                    "put each comparison in parentheses; "
                    "if you mean that value, assign it to a variable first",
                )


def _find_joined_operands(node: ast.AST) -> ast.BinOp | None:
    """Return a bit operation that stands between two comparison operators."""
    for operand in node.comparators[:-1] if isinstance(node, ast.Compare) else ():
        if isinstance(operand, ast.BinOp) and isinstance(operand.op, _BIT_OPERATORS):
            return operand
    return None
