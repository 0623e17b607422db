"""Finds `max(a - b, 0)` and `a - b < 0` on unsigned numbers, which refuse just when they matter."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from weakref import WeakKeyDictionary

from grail.contract import source
from grail.contract.declarations.app_code import AppCode
from grail.contract.language.doubts import Doubt
from grail.contract.values import Signed
from grail.errors import RefusalKind
from grail.zk.circuit import Circuit
from grail.zk.refusal_kinds import kind_of

_unsigned: WeakKeyDictionary[type, set[tuple[str, int]]] = WeakKeyDictionary()
"""For each class, the lines at which its last trace has subtracted unsigned numbers."""


def note(app: type, circuits: Iterable[Circuit]) -> None:
    """Remember the result of a trace."""
    _unsigned[app] = {
        (rule.file, rule.line)
        for circuit in circuits
        for rule in circuit.statements
        if len(rule.operands) == 2 and kind_of(rule.message) is RefusalKind.UNDERFLOW
    }


def expected_below_zero(code: AppCode) -> Iterator[Doubt]:
    """Yield a doubt for each unsigned difference whose use expects a negative result."""
    lines = _unsigned.get(code.app, set())
    for function in code.functions if lines else ():
        tree = source.tree_of(function)
        for node in ast.walk(tree) if tree else ():
            match _tested(node):
                case ast.BinOp(left, ast.Sub(), right) as difference:
                    at, text = (function.__code__.co_filename, difference.lineno), ast.unparse(node)
                    if at in lines and "I64(" not in text:
                        old = ast.unparse(difference)
                        new = ast.BinOp(
                            ast.Call(ast.Name(Signed.__name__), [left], []), ast.Sub(), right
                        )
                        what = f"`{old}` is unsigned, so it refuses the call if it is below zero"
                        yield Doubt(at, what, f"write `{text.replace(old, ast.unparse(new), 1)}`")


def _tested(node: ast.AST) -> ast.expr | None:
    """Return the expression whose sign this node tests."""
    match node:
        case (
            ast.Call(ast.Name("max"), [value, ast.Constant(0)] | [ast.Constant(0), value])
            | ast.Call(ast.Name("abs"), [value])
            | ast.Compare(value, [ast.Lt() | ast.LtE()], [ast.Constant(0)])
            | ast.Compare(ast.Constant(0), [ast.Gt() | ast.GtE()], [value])
            | ast.IfExp(ast.Compare(value, [ast.Gt() | ast.GtE()], [ast.Constant(0)]))
        ):
            return value
    return None
