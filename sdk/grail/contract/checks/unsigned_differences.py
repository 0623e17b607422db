"""Finds unsigned `max(a - b, 0)` and `a - b < 0`, which underflow instead of going negative."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from weakref import WeakKeyDictionary

from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.values import Signed
from grail.contract.language.doubts import Doubt
from grail.contract.reflection import source
from grail.errors import RefusalKind
from grail.zk.circuit import Circuit
from grail.zk.refusal_kinds import classify_rule_message

_subtraction_lines: WeakKeyDictionary[type, set[tuple[str, int]]] = WeakKeyDictionary()
"""For each class, the lines at which its last trace has subtracted unsigned numbers."""


def record_subtractions(app: type, circuits: Iterable[Circuit]) -> None:
    """Record the lines at which an app's traced circuits subtract unsigned numbers."""
    _subtraction_lines[app] = {
        (rule.file, rule.line)
        for circuit in circuits
        for rule in circuit.statements
        if len(rule.operands) == 2 and classify_rule_message(rule.message) is RefusalKind.UNDERFLOW
    }


def get_subtraction_lines(app: type) -> set[tuple[str, int]] | None:
    """Return what `record_subtractions` has recorded, or None if the class was not traced."""
    return _subtraction_lines.get(app)


def format_signed_difference(left: ast.expr, right: ast.expr) -> str:
    """Return the text `I64(left) - right`."""
    signed_left = ast.Call(ast.Name(Signed.__name__), [left], [])
    return ast.unparse(ast.BinOp(signed_left, ast.Sub(), right))


def find_underflowing_sign_tests(code: AppCode) -> Iterator[Doubt]:
    """Yield a warning for each unsigned difference whose use expects a negative result."""
    lines = _subtraction_lines.get(code.app, set())
    if not lines:
        return
    for function in code.functions:
        tree = source.parse_function(function)
        if not tree:
            continue
        for node in ast.walk(tree):
            match _get_sign_test_operand(node):
                case ast.BinOp(op=ast.Sub()) as difference:
                    source_line = (function.__code__.co_filename, difference.lineno)
                    text = ast.unparse(node)
                    if source_line in lines and "I64(" not in text:
                        yield _build_warning(source_line, text, difference)


def _build_warning(source_line: tuple[str, int], sign_test: str, difference: ast.BinOp) -> Doubt:
    """Suggest the same sign test, with a signed left operand."""
    difference_text = ast.unparse(difference)
    signed_text = format_signed_difference(difference.left, difference.right)
    suggestion = sign_test.replace(difference_text, signed_text, 1)
    problem = f"`{difference_text}` is unsigned, so it rejects the call if it is below zero"
    return Doubt(source_line, problem, f"write `{suggestion}`")


def _get_sign_test_operand(node: ast.AST) -> ast.expr | None:
    """Return the expression whose sign this node tests."""
    match node:
        case (
            ast.Call(ast.Name("max"), [value, ast.Constant(0)] | [ast.Constant(0), value])
            | ast.Compare(value, [ast.Lt() | ast.LtE()], [ast.Constant(0)])
            | ast.Compare(ast.Constant(0), [ast.Gt() | ast.GtE()], [value])
            | ast.IfExp(ast.Compare(value, [ast.Gt() | ast.GtE()], [ast.Constant(0)]))
        ):
            return value
    return None
