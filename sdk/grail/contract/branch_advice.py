"""Suggests which `if` to rewrite when a method has too many execution paths."""

from __future__ import annotations

import ast
import linecache
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from grail.zk import location

if TYPE_CHECKING:
    from grail.contract.call import Call


def advise(calls: Sequence[Call]) -> str:
    """Name the line at which these calls branch most often, and suggest code without a branch."""
    asked = Counter(at for call in calls for at in call.asked)
    if not asked:
        return "each `if`, `and` or `min` doubles the execution paths: use where(condition, a, b)"
    [((file, line), _)] = asked.most_common(1)
    linecache.checkcache(file)
    tree = ast.Module([], [])
    with suppress(SyntaxError):  # the file may have changed since Python read it
        tree = ast.parse("".join(linecache.getlines(file)))
    parts = [node for node in ast.walk(tree) if getattr(node, "lineno", 0) == line]
    written = next(filter(None, map(_rewritten, parts)), "use where(condition, a, b) instead")
    return f"{location.place(file, line)} branches most often: {written}"


def _rewritten(node: ast.AST) -> str:
    """Return the node's code without a branch, or an empty string if that is impossible."""
    match node:
        case ast.If(test=test, body=[one], orelse=rest) if len(rest) <= 1:
            target, yes = _assigned(one)
            same, no = _assigned(rest[0]) if rest else (target, target)
            if target and target == same:
                return f"write `{target} = where({ast.unparse(test)}, {yes}, {no})`"
        case ast.IfExp(test=test, body=yes, orelse=no):
            return f"write `where({', '.join(map(ast.unparse, (test, yes, no)))})`"
        case ast.Call(func=ast.Name(id="min" | "max" as which), args=[a, b]):
            x, y = ast.unparse(a), ast.unparse(b)
            return f"write `where({x} {'<' if which == 'min' else '>'} {y}, {x}, {y})`"
        case ast.BoolOp(op=op, values=values):
            sign = " & " if isinstance(op, ast.And) else " | "
            return f"write `{sign.join(f'({ast.unparse(each)})' for each in values)}`"
    return ""


def _assigned(node: ast.stmt) -> tuple[str, str]:
    """Return the target and value of an assignment, or empty strings for any other statement."""
    match node:
        case ast.Assign(targets=[target], value=value):
            return ast.unparse(target), ast.unparse(value)
        case ast.AugAssign(target=target, value=value):
            name = ast.unparse(target)
            return name, ast.unparse(ast.BinOp(ast.Name(name), node.op, value))
    return "", ""
