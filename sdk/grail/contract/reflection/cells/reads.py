"""Finds the globals that a statement reads at once, and those that its functions read later."""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass

from grail.contract.reflection.statements import list_read_globals

_Function = ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda


@dataclass(frozen=True)
class Reads:
    """What a piece of code reads when it runs."""

    names: frozenset[str] = frozenset()
    called: frozenset[str] = frozenset()
    """The names that it calls, or passes to a call."""
    attributes: frozenset[str] = frozenset()

    def __or__(self, other: Reads) -> Reads:
        return Reads(
            self.names | other.names, self.called | other.called, self.attributes | other.attributes
        )


@dataclass(frozen=True)
class FunctionBody:
    """A function that a statement defines, or a quoted annotation."""

    node: ast.AST
    reads: Reads
    method: str
    """Its name if it is a method, and else ""."""
    is_app_logic: bool
    """Whether it takes `tx`, so that only an app's calls run it."""
    is_wrapper: bool
    """Whether a decorator returns it in place of a function."""


def find_reads(nodes: Sequence[ast.AST]) -> tuple[Reads, frozenset[FunctionBody]]:
    """Return what these statements or expressions read at once, and their functions."""
    global_names = {name for node in nodes for name in _list_globals(node)}
    reads = _collect_reads(nodes, global_names)
    bodies = set()
    all_nodes = [each for node in nodes for each in ast.walk(node)]
    members = {each for node in all_nodes if isinstance(node, ast.ClassDef) for each in node.body}
    for function in (node for node in all_nodes if isinstance(node, _Function)):
        method = getattr(function, "name", "") if function in members else ""
        body = _summarize_function(function, method, global_names)
        bodies.add(body)
        if method and _has_decorator(function, "cache", "lru_cache", "cached_property"):
            reads |= body.reads  # the recorder watches only the caches of global functions
    for annotation in filter(None, (getattr(node, "annotation", None) for node in all_nodes)):
        if names := _list_quoted_names(annotation):  # the compiler evaluates them at a deploy
            bodies.add(
                FunctionBody(annotation, Reads(names), "", is_app_logic=True, is_wrapper=False)
            )
    return reads, frozenset(bodies)


def list_bases_and_decorators(statement: ast.AST) -> frozenset[str]:
    """Return the names that a statement uses as a base class or as a decorator."""
    expressions: list[ast.expr] = []
    for node in walk_evaluated([statement]):
        expressions += [*getattr(node, "bases", ()), *getattr(node, "decorator_list", ())]
    return frozenset(filter(None, map(get_root_name, expressions)))


def list_argument_names(cell: ast.AST, line: int, callees: Collection[str]) -> set[str]:
    """Return the globals that the statement at a line passes to these classes or functions."""
    return {
        name
        for statement in walk_evaluated([cell])
        if isinstance(statement, ast.Expr | ast.Assign | ast.AnnAssign)
        and statement.lineno <= line <= (statement.end_lineno or 0)
        for call in walk_evaluated([statement])
        if isinstance(call, ast.Call) and get_root_name(call) in callees
        for name in _list_globals(call) & _list_globals(statement)
    }


def get_root_name(node: ast.expr) -> str:
    """Return the `a` of `a.b[0]()`, or ""."""
    while isinstance(node, ast.Attribute | ast.Subscript | ast.Call):
        node = node.func if isinstance(node, ast.Call) else node.value
    return node.id if isinstance(node, ast.Name) else ""


def walk_evaluated(roots: Iterable[ast.AST]) -> Iterator[ast.AST]:
    """Like `ast.walk`, but without the bodies of functions."""
    nodes = list(roots)
    for node in nodes:
        yield node
        skipped = set(_get_body(node)) if isinstance(node, _Function) else ()
        nodes += (child for child in ast.iter_child_nodes(node) if child not in skipped)


def _list_globals(node: ast.AST) -> set[str]:
    names = list_read_globals(ast.unparse(node))
    # In a class, `LIMIT = LIMIT` reads a global, although the symbol table calls it local.
    for class_ in (each for each in walk_evaluated([node]) if isinstance(each, ast.ClassDef)):
        assigned = set[str]()
        for statement in class_.body:
            if isinstance(statement, ast.Assign | ast.AnnAssign):
                names |= list_read_globals(ast.unparse(statement)) - assigned
            assigned |= _list_names(walk_evaluated([statement]), ast.Store)
            assigned.add(getattr(statement, "name", ""))
    return names


def _list_quoted_names(annotation: ast.AST) -> frozenset[str]:
    values = (node.value for node in ast.walk(annotation) if isinstance(node, ast.Constant))
    return frozenset(
        name for value in values if isinstance(value, str) for name in list_read_globals(value)
    )


def _summarize_function(node: _Function, method: str, global_names: set[str]) -> FunctionBody:
    parameters = {each.arg for each in ast.walk(node.args) if isinstance(each, ast.arg)}
    return FunctionBody(
        node,
        _collect_reads(_get_body(node), global_names - parameters),
        method,
        is_app_logic="tx" in parameters,
        is_wrapper=_has_decorator(node, "wraps"),
    )


def _collect_reads(roots: Sequence[ast.AST], global_names: set[str]) -> Reads:
    nodes = list(walk_evaluated(roots))
    called = set[str]()
    attributes = set[str]()
    for node in nodes:
        called.update(map(get_root_name, getattr(node, "decorator_list", ())))
        match node:
            case ast.Call(function, arguments, keywords):
                operands = function, *arguments, *(keyword.value for keyword in keywords)
                called.update(map(get_root_name, operands))
            case ast.Attribute(attr=attribute):
                attributes.add(attribute)
            case ast.ClassDef():
                attributes.add("__init_subclass__")
    names = frozenset(_list_names(nodes, ast.Load) & global_names)
    return Reads(names, names & called, frozenset(attributes))


def _list_names(nodes: Iterable[ast.AST], context: type[ast.expr_context]) -> set[str]:
    return {node.id for node in nodes if isinstance(node, ast.Name) and type(node.ctx) is context}


def _get_body(function: _Function) -> Sequence[ast.AST]:
    return [function.body] if isinstance(function, ast.Lambda) else function.body


def _has_decorator(function: _Function, *names: str) -> bool:
    decorators = map(ast.unparse, getattr(function, "decorator_list", ()))
    return any(text.partition("(")[0].rpartition(".")[2] in names for text in decorators)
