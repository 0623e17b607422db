"""Finds in a function's source the tests that decide whether one of its statements runs."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from types import FunctionType

from grail.contract.reflection import source

_JUMPS = ast.Return, ast.Continue, ast.Break


def iter_guards(function: FunctionType, target: ast.AST) -> Iterator[tuple[ast.expr, bool]]:
    """Yield each test that decides whether a node runs, with the outcome that leads to it."""
    parent: ast.AST | None = source.parse_function(function)
    while parent is not None and parent is not target:
        children = list(ast.iter_child_nodes(parent))
        child = next((child for child in children if target in ast.walk(child)), None)
        if child is None:
            return
        yield from _iter_own_guards(parent, child)
        for _, block in ast.iter_fields(parent):
            if isinstance(block, list) and isinstance(child, ast.stmt) and child in block:
                for earlier in block[: block.index(child)]:
                    yield from _iter_exits(earlier)
        parent = child


def _iter_own_guards(parent: ast.AST, child: ast.AST) -> Iterator[tuple[ast.expr, bool]]:
    match parent:
        case ast.If(test, body) | ast.While(test, body) if child is not test:
            yield test, child in body
        case ast.IfExp(test, chosen) if child is not test:
            yield test, child is chosen
        case ast.For(_, items, body) if child in body:
            yield items, True
        case ast.ListComp(item, loops) if child is item:
            yield from ((test, True) for loop in loops for test in (loop.iter, *loop.ifs))
        case ast.BoolOp(operator, operands) if isinstance(child, ast.expr):
            for operand in operands[: operands.index(child)]:
                yield operand, isinstance(operator, ast.And)
        case ast.Match(subject, cases) if isinstance(child, ast.match_case):
            yield from [(_make_case_test(subject), False)] * cases.index(child)
            if not isinstance(child.pattern, ast.MatchAs):
                yield _make_case_test(subject), True
        case ast.Call(ast.Name("print")) | ast.ExceptHandler():
            yield ast.Constant(value=False), True  # a trace need not run these


def _iter_exits(statement: ast.AST) -> Iterator[tuple[ast.expr, bool]]:
    """Yield the tests with which a statement may skip the rest of its block."""
    for parent in ast.walk(statement):
        for child in ast.iter_child_nodes(parent) if isinstance(parent, ast.If | ast.Match) else ():
            if any(isinstance(node, _JUMPS) for node in ast.walk(child)):
                for test, outcome in list(_iter_own_guards(parent, child))[-1:]:
                    yield test, not outcome


def _make_case_test(subject: ast.expr) -> ast.expr:
    """Return a test that is constant if the subject of a `match` is."""
    return ast.Compare(subject, [ast.Eq()], [ast.Constant(...)])
