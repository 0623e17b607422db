"""The syntax trees of the author's functions. A tree counts only if it compiles to the function."""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterator
from functools import lru_cache
from types import FunctionType
from typing import Any, NamedTuple

from grail.contract.execution.debug import printing
from grail.contract.reflection import source
from grail.contract.reflection.source_text import (
    restore_source,
)
from grail.verification.paths import Unreadable
from grail.zk import location

Definition = ast.FunctionDef | ast.Lambda


class FunctionSource(NamedTuple):
    """A function, its tree, and the nodes that only print, which an app skips."""

    function: Any
    tree: Definition
    skipped: Collection[ast.AST]


def read_function_source(function: FunctionType, app: type) -> FunctionSource:
    """Read a function. Raises `Unreadable` if its source is missing, or has been edited."""
    restore_source(function, app)
    code = function.__code__
    tree = source.parse_function(function)
    if not isinstance(tree, Definition):
        error = Unreadable(f"{code.co_name}, because its source is missing or has been edited")
        error.place = location.format_location(code.co_filename, code.co_firstlineno)
        raise error
    return FunctionSource(function, tree, printing.find_skipped_nodes(function, tree))


def _walk_scope(node: ast.AST) -> Iterator[ast.AST]:
    """Yield a node and those inside it, apart from what belongs to an inner scope."""
    yield node
    inner: list[ast.AST] = list(ast.iter_child_nodes(node))
    if isinstance(node, Definition):
        inner = [*node.args.defaults, *filter(None, node.args.kw_defaults)]
    elif isinstance(node, ast.comprehension):
        inner.remove(node.target)
    for child in inner:
        yield from _walk_scope(child)


_UNSUPPORTED_NODES = (
    ast.Yield,
    ast.YieldFrom,
    ast.Global,
    ast.Import,
    ast.ImportFrom,
    ast.ClassDef,
    ast.Try,
    ast.TryStar,
    ast.AsyncFunctionDef,
    ast.MatchMapping,
)
"""Forms that change the meaning of a function even where they do not run."""


@lru_cache(256)
def local_names(tree: Definition) -> frozenset[str]:
    """Return the variables of a function."""
    args = tree.args
    parameters = *args.posonlyargs, *args.args, *args.kwonlyargs, args.vararg, args.kwarg
    names = {parameter.arg for parameter in parameters if parameter}
    outer = set[str]()
    body = tree.body if isinstance(tree.body, list) else [tree.body]
    for node in (node for statement in body for node in _walk_scope(statement)):
        if isinstance(node, _UNSUPPORTED_NODES):
            raise Unreadable(f"`{ast.unparse(node).splitlines()[0]:.40}` in line {node.lineno}")
        if isinstance(node, ast.Name) and not isinstance(node.ctx, ast.Load):
            names.add(node.id)
        elif isinstance(node, ast.FunctionDef | ast.MatchAs | ast.MatchStar) and node.name:
            names.add(node.name)
        elif isinstance(node, ast.Nonlocal):
            outer.update(node.names)
    return frozenset(names - outer)
