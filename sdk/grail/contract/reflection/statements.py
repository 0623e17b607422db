"""Lists the statements of a module with the names that they use, to tell what an edit affects.

Names are compared without their scopes, so an answer may have too many statements.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property, lru_cache
from symtable import symtable

from grail.contract.reflection.source_match import parse_text

ANY_NAME = "*"
"""Stands for what `from config import *` or a call such as `configure(30)` defines."""

_LOOKUPS_BY_STRING = frozenset(
    {"getattr", "attrgetter", "methodcaller", "globals", "locals", "vars", "__dict__", "eval"}
)


@dataclass(frozen=True)
class SourceStatement:
    """A statement of a module or of a class. For a class itself, this is its header."""

    path: tuple[str, ...]
    """The classes around it."""
    text: str
    node: ast.stmt = field(compare=False)

    @cached_property
    def names(self) -> set[str]:
        """The names that it defines, or whose values it changes."""
        match self.node:
            case ast.FunctionDef("__init__" | "__post_init__"):
                return set(self.path[-1:])
            case ast.FunctionDef(name) | ast.ClassDef(name):
                return {name}
            case ast.Import(aliases) | ast.ImportFrom(names=aliases):
                return {alias.asname or alias.name for alias in aliases}
            case ast.Expr(ast.Call(ast.Attribute(ast.Name(name)))):  # `FEES.append(30)`
                return {name}
            case ast.Expr(ast.Call(callee)) if ast.unparse(callee) != "print":
                return {ANY_NAME}
        is_main_block = self.text.startswith("if __name__ ==")  # an import skips its calls
        names = set[str]()
        for node in ast.walk(self.node):
            if isinstance(getattr(node, "ctx", None), ast.Store):
                names |= _list_names(ast.walk(node))
            elif isinstance(node, ast.FunctionDef | ast.ClassDef | ast.alias):  # under an `if`
                names.add(getattr(node, "asname", None) or node.name)
            elif isinstance(node, ast.Expr) and node is not self.node and not is_main_block:
                names |= SourceStatement(self.path, "", node).names
        return names


@lru_cache(32)
def list_statements(text: str) -> list[SourceStatement]:
    """Return the statements of a module and of its classes."""
    return list(_iter_statements(parse_text(text).body, ()))


def _iter_statements(body: Sequence[ast.stmt], path: tuple[str, ...]) -> Iterator[SourceStatement]:
    for node in body:
        if isinstance(node, ast.ClassDef):
            header = map(ast.unparse, (*node.decorator_list, *node.bases, *node.keywords))
            yield SourceStatement(path, f"class {node.name}({', '.join(header)})", node)
            yield from _iter_statements(node.body, (*path, node.name))
        else:
            yield SourceStatement(path, ast.unparse(node), node)


def list_edited(old_text: str, new_text: str) -> list[SourceStatement]:
    """Return the new text's last definition of each name whose definitions have changed."""
    if old_text == new_text:
        return []
    old = _group_by_name(old_text)
    return [group[-1] for key, group in _group_by_name(new_text).items() if group != old.get(key)]


def _group_by_name(text: str) -> dict[tuple[str, ...], list[SourceStatement]]:
    groups: dict[tuple[str, ...], list[SourceStatement]] = {}
    for statement in list_statements(text):
        for name in sorted(statement.names):
            groups.setdefault((*statement.path, name), []).append(statement)
    return groups


def list_globals(text: str) -> set[str]:
    """Return the names that a module defines."""
    return {name for each in list_statements(text) if not each.path for name in each.names}


def list_read_globals(text: str) -> set[str]:
    """Return the globals that a module, its classes and its functions read."""
    try:
        scopes = [symtable(text, "", "exec")]
    except SyntaxError:
        return set()
    for scope in scopes:  # the list grows meanwhile
        scopes += scope.get_children()
    symbols = (symbol for scope in scopes for symbol in scope.get_symbols())
    return {each.get_name() for each in symbols if each.is_global() and each.is_referenced()}


def find_used_names(names: Iterable[str], statements: Sequence[SourceStatement]) -> set[str]:
    """Return these names, and all names that their definitions use, directly or not."""
    return _follow_names({ANY_NAME, *names}, statements, ast.walk)


def find_inputs(statement: SourceStatement, statements: Sequence[SourceStatement]) -> set[str]:
    """Return the names that a statement reads at import time, also through functions."""
    names = _find_inputs(statement, statements, reads_strings=False)
    # A string alone, as in `Trades("btc", "usd", "swap")`, reads nothing at import time.
    if names & _LOOKUPS_BY_STRING:
        return _find_inputs(statement, statements, reads_strings=True)
    return names


def _find_inputs(
    statement: SourceStatement, statements: Sequence[SourceStatement], *, reads_strings: bool
) -> set[str]:
    functions = [each for each in statements if isinstance(each.node, ast.FunctionDef)]

    def walk(root: ast.AST) -> Iterator[ast.AST]:
        nodes = _walk_evaluated(root)
        return (node for node in nodes if reads_strings or not isinstance(node, ast.Constant))

    def walk_body(function: ast.AST) -> Iterator[ast.AST]:
        for child in ast.iter_child_nodes(function):
            yield from walk(child)

    names = _list_names(walk(statement.node))
    if isinstance(statement.node, ast.ImportFrom):
        if ANY_NAME in names:
            names = names.union(*(each.names for each in statements))
        # `%autoreload` updates functions in place.
        return names.difference(*(function.names for function in functions))
    if isinstance(statement.node, ast.AugAssign) or names & {"cache", "lru_cache"}:
        names |= statement.names
    return _follow_names(names, functions, walk_body)


def _follow_names(
    names: set[str],
    statements: Sequence[SourceStatement],
    walk: Callable[[ast.AST], Iterable[ast.AST]],
) -> set[str]:
    pending = list(statements)
    while reached := [each for each in pending if each.names & names]:
        pending = [each for each in pending if not each.names & names]
        names = names.union(*(_list_names(walk(each.node)) for each in reached))
    return names


def _walk_evaluated(node: ast.AST) -> Iterator[ast.AST]:
    """Walk a statement, without the bodies of functions and classes and the targets it assigns."""
    is_definition = isinstance(node, ast.FunctionDef | ast.ClassDef)
    if not is_definition and not isinstance(getattr(node, "ctx", None), ast.Store):
        yield node
    for child in ast.iter_child_nodes(node):
        if not (is_definition and isinstance(child, ast.stmt)):
            yield from _walk_evaluated(child)


def _list_names(nodes: Iterable[ast.AST]) -> set[str]:
    names = set()
    for node in nodes:
        match node:
            case ast.Name(name) | ast.Attribute(attr=name) | ast.alias(name):
                names.add(name)
            case ast.FunctionDef(name) | ast.ClassDef(name):
                names.add(name)
            case ast.Constant(str(name)) if name.isidentifier():  # for `getattr`, or a quoted type
                names.add(name)
    return names
