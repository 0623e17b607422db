"""Counts the bounds of a `tx.call` in the source, because Python merges a dict's equal keys.

A circuit refuses `pay={a: 1, b: 2}` if both are one token. Plain Python gets a dict with one entry.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable
from types import FunctionType

from grail.contract.reflection import source
from grail.contract.reflection.instructions import summarize_bytecode


def count_bounds(functions: Iterable[FunctionType]) -> dict[tuple[str, int], int]:
    """Return the minimum number of bounds of each `tx.call`, by the file and line of its action."""
    counts: dict[tuple[str, int], int] = {}
    for function in functions:
        code = function.__code__
        tree = source.parse_function(function) if "call" in summarize_bytecode(code).names else None
        for node in ast.walk(tree) if tree else ():
            match node:
                case ast.Call(ast.Attribute(attr="call"), keywords=keywords):
                    dicts = (keyword.value for keyword in keywords if keyword.arg in {"pay", "get"})
                    count = sum(map(_count_items, dicts))
                    for line in range(node.lineno, (node.end_lineno or node.lineno) + 1):
                        position = code.co_filename, line
                        # two may share a line
                        counts[position] = min(count, counts.get(position, count))
    return counts


def _count_items(node: ast.expr) -> int:
    """Return how many items a literal has at least, including equal ones."""
    match node:
        case ast.Dict(keys, values):
            pairs = zip(keys, values, strict=True)
            return sum(_count_items(value) if key is None else 1 for key, value in pairs)
        case ast.Tuple(items) | ast.List(items):
            return sum(not isinstance(item, ast.Starred) for item in items)
        case ast.DictComp(generators=[ast.comprehension(iter=iterable, ifs=[])]):
            return _count_items(iterable)
    return 0
