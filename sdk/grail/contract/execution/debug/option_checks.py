"""Finds the statements of a printed helper that only check an option, such as a unit's name.

An *option* is a parameter that gets a constant. Its check always ends alike, so it is no rule.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator, Sequence
from types import FunctionType

from grail.contract.reflection.source_match import FunctionNode


def map_arguments(
    helper: FunctionType, call: ast.Call, *, is_bound: bool
) -> dict[str, ast.expr | None]:
    """Return the argument of each parameter that a call shows, or None for its default.

    `is_bound` says that Python adds the first argument.
    """
    keywords = {each.arg: each.value for each in call.keywords if each.arg}
    is_unpacked = any(isinstance(each, ast.Starred) for each in call.args)
    if is_unpacked or len(keywords) < len(call.keywords):
        return {}
    signature = inspect.signature(helper, follow_wrapped=False)
    try:
        given = signature.bind(*([object()] if is_bound else []), *call.args, **keywords).arguments
    except TypeError:
        return {}
    arguments = {name: given.get(name) for name in signature.parameters}
    return {name: each for name, each in arguments.items() if isinstance(each, ast.expr | None)}


def list_assigned_names(tree: FunctionNode) -> set[str]:
    """Return the names that a function's body binds. Such a parameter is no option."""
    names = set[str]()
    for node in (node for part in _get_body(tree) for node in ast.walk(part)):
        match node:
            case ast.Name(name, ast.Store()) | ast.arg(name):
                names.add(name)
    return names


def iter_option_checks(
    tree: FunctionNode, options: frozenset[str], variables: set[str]
) -> Iterator[ast.stmt]:
    """Yield each `assert` of options, and each `raise` that only tests of options lead to."""

    def is_option_test(test: ast.expr) -> bool:
        names = {node.id for node in ast.walk(test) if isinstance(node, ast.Name)}
        read = names & (variables | {"super"})
        return bool(read) and read <= options

    def list_option_branches(statement: ast.stmt) -> list[list[ast.stmt]]:
        match statement:
            case ast.If(test, body, orelse) if is_option_test(test):
                return [body, orelse]
            case ast.Match(subject, cases) if is_option_test(subject):
                if all(is_option_test(each.guard) for each in cases if each.guard):
                    return [each.body for each in cases]
        return []

    def may_return_by_value(statement: ast.stmt) -> bool:
        """Return whether more than options decide if the next statement runs."""
        if branches := list_option_branches(statement):
            open_branches = (each for each in branches if not _always_exits(each))
            return any(may_return_by_value(part) for each in open_branches for part in each)
        return _has_return(statement)

    def scan(block: Sequence[ast.stmt], *, is_tested: bool, is_fixed: bool) -> Iterator[ast.stmt]:
        for statement in block:
            match statement:
                case ast.Assert(test) | ast.If(test, [ast.Raise()], []) if is_option_test(test):
                    yield statement
                case ast.Raise() if is_tested and is_fixed:  # one that always runs is a rule
                    yield statement
                case _:
                    for branch in list_option_branches(statement):
                        yield from scan(branch, is_tested=True, is_fixed=is_fixed)
            is_tested |= _has_return(statement)
            is_fixed &= not may_return_by_value(statement)

    return scan(_get_body(tree), is_tested=False, is_fixed=True)


def _get_body(tree: FunctionNode) -> list[ast.stmt]:
    return tree.body if isinstance(tree.body, list) else [ast.Return(tree.body)]


def _has_return(node: ast.AST) -> bool:
    if isinstance(node, ast.FunctionDef):
        return False
    return isinstance(node, ast.Return) or any(map(_has_return, ast.iter_child_nodes(node)))


def _always_exits(block: Sequence[ast.stmt]) -> bool:
    match block:
        case [*_, ast.If(_, body, orelse)]:
            return _always_exits(body) and _always_exits(orelse)
        case [*_, ast.Return() | ast.Raise()]:
            return True
    return False
