"""Splits a cell into the statements that write globals, with one entry for each global."""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import NamedTuple

from grail.contract.reflection.cells.reads import (
    FunctionBody,
    Reads,
    find_reads,
    get_root_name,
    list_bases_and_decorators,
    walk_evaluated,
)
from grail.contract.reflection.source_match import parse_text

CellPosition = tuple[int, int]
"""A line and a column."""

_MAGICS_THAT_RUN_CODE = frozenset({"time", "capture", "prun"})


class WriteKind(Enum):
    """How a statement's result depends on the earlier value of its global."""

    DEFINITION = auto()
    """Not at all: `FEE = 3`, `def`, `class`, `import`."""
    LOOP_VARIABLE = auto()
    CONDITIONAL = auto()
    """A definition under `if`, `try` or `match`, which may leave the earlier value."""
    INDIRECT = auto()
    """A definition that the cell's text does not show, as by `%run` or `import *`."""
    PART = auto()
    """It overwrites a part: `FEES[1] = 3`, `Config.fee = 3`."""
    REPEATABLE = auto()
    """A second run changes nothing: `TIERS.add(3)`."""
    CUMULATIVE = auto()
    """Each run counts: `FEE += 3`, `FEES.append(3)`."""
    CALL = auto()
    """A call of the global, or of its method. `resolve_calls` replaces it with its updates."""

    @property
    def is_update(self) -> bool:
        """Whether the statement changes a value that another statement has defined."""
        return self in {WriteKind.PART, WriteKind.REPEATABLE, WriteKind.CUMULATIVE}


_METHOD_KINDS = {
    **dict.fromkeys(
        ["add", "clear", "discard", "setdefault", "sort", "update"], WriteKind.REPEATABLE
    ),
    **dict.fromkeys(
        ["append", "extend", "insert", "pop", "remove", "reverse"], WriteKind.CUMULATIVE
    ),
}


@dataclass(frozen=True)
class CellStatement:
    """A statement that writes the global `name`."""

    name: str
    kind: WriteKind
    target: str
    """What it writes, such as `FEES[1]`. Without cell ids, this identifies it after an edit."""
    text: str
    """Its normalized source, after that of the conditions and loops around it."""
    end: CellPosition = (0, 0)
    reads: Reads = field(default_factory=Reads)
    bodies: frozenset[FunctionBody] = frozenset()
    bases_and_decorators: frozenset[str] = frozenset()
    is_import: bool = False


class _Block(NamedTuple):
    """The compound statements around a statement."""

    headers: tuple[ast.AST, ...] = ()
    is_conditional: bool = False
    is_loop: bool = False


class _Target(NamedTuple):
    name: str
    kind: WriteKind
    text: str
    sources: Sequence[ast.AST]
    """The code that computes the value."""


def parse_cell(source: str) -> list[CellStatement]:
    """Return the statements of a cell that IPython has transformed. Invalid Python has none."""
    try:
        return list(_iter_statements(parse_text(source), _Block()))
    except (RecursionError, ValueError):  # `ast.unparse` limits depths and the sizes of numbers
        return []


def resolve_calls(
    statements: Iterable[CellStatement], get_bodies: Callable[[str], Iterable[FunctionBody]]
) -> list[CellStatement]:
    """Replace each call, such as `config.set_fee(3)` or `@register`, with its function's updates.

    `get_bodies` returns the functions that a global held before these statements.
    """
    resolved = []
    new_bodies: dict[str, frozenset[FunctionBody]] = {}

    def look_up(name: str) -> Iterable[FunctionBody]:
        return new_bodies[name] if name in new_bodies else get_bodies(name)

    for statement in statements:
        if statement.kind is WriteKind.CALL:
            updates = {
                each for body in look_up(statement.name) for each in _iter_updates(statement, body)
            }
            resolved += sorted(updates, key=lambda each: (each.name, each.target, each.kind.value))
            continue
        resolved.append(statement)
        if not statement.kind.is_update:
            new_bodies[statement.name] = statement.bodies.union(
                *map(look_up, statement.reads.names)
            )
    return resolved


def _iter_updates(call: CellStatement, body: FunctionBody) -> Iterator[CellStatement]:
    method = call.target.partition(".")[2]
    if body.method != method or body.is_app_logic or body.is_wrapper:
        return
    nodes = walk_evaluated(ast.iter_child_nodes(body.node))
    for update in (
        each for node in nodes if isinstance(node, ast.stmt) for each in _iter_targets(node)
    ):
        is_receiver = bool(method) and update.name in {"self", "cls"}
        if update.kind.is_update and (is_receiver or update.name in body.reads.names):
            name = call.name if is_receiver else update.name
            target = update.text.replace(update.name, name, 1)
            yield replace(call, name=name, kind=update.kind, target=target)


def _iter_statements(node: ast.AST, block: _Block) -> Iterator[CellStatement]:
    match node:
        case ast.For(target, values) | ast.AsyncFor(target, values):
            for each in _iter_assigned(target, values):
                variable = each._replace(kind=WriteKind.LOOP_VARIABLE)
                yield _build_statement(variable, values, block)
            block = block._replace(headers=(*block.headers, values), is_loop=True)
        case ast.While(test):
            block = block._replace(headers=(*block.headers, test), is_loop=True)
        case ast.If(test) | ast.Match(test):
            block = block._replace(headers=(*block.headers, test), is_conditional=True)
        case ast.Try() | ast.TryStar():
            block = block._replace(is_conditional=True)
        case ast.withitem(manager, ast.expr() as variables):
            for each in _iter_assigned(variables, manager):
                yield _build_statement(each, manager, block)
        case ast.With() | ast.AsyncWith():
            pass
        case ast.stmt():
            yield from (replace(each, end=_get_end(node)) for each in _parse_magic(node))
            yield from (_build_statement(each, node, block) for each in _iter_targets(node))
            return
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, ast.expr):
            yield from _iter_statements(child, block)


def _parse_magic(node: ast.stmt) -> list[CellStatement]:
    match node:
        case ast.Expr(
            ast.Call(
                ast.Attribute(attr="run_cell_magic" | "run_line_magic"),
                [ast.Constant(magic), *_, ast.Constant(str(code))],
            )
        ) if magic in _MAGICS_THAT_RUN_CODE:
            return parse_cell(code)
    return []


def _iter_targets(node: ast.stmt) -> Iterator[_Target]:
    match node:
        case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name):
            yield _Target(name, WriteKind.DEFINITION, name, [node])
            for decorator in filter(None, map(get_root_name, node.decorator_list)):
                yield _Target(decorator, WriteKind.CALL, decorator, [ast.Name(name, ast.Load())])
        case ast.Import() | ast.ImportFrom():
            yield from _iter_imported(node)
        case ast.Assign(targets, value):
            for target in targets:
                yield from _iter_assigned(target, value)
        case ast.AnnAssign(target, _, ast.expr() as value):
            yield from _iter_assigned(target, value)
        case ast.AugAssign(target) if name := get_root_name(target):
            yield _Target(name, WriteKind.CUMULATIVE, ast.unparse(target), [node])
        case ast.Delete(targets):
            for part in (each for each in targets if not isinstance(each, ast.Name)):
                yield from _iter_assigned(part, node)
        case ast.Expr(ast.Call(ast.Name("setattr"), [owner, attribute, value])):
            yield from _iter_assigned(ast.Subscript(owner, attribute, ast.Store()), value)
        case ast.Expr(ast.Call(callee, arguments, keywords)) if name := get_root_name(callee):
            kind = _METHOD_KINDS.get(getattr(callee, "attr", ""), WriteKind.CALL)
            # Without its callee, so that a sweep's helper does not count as part of the app.
            call = ast.Call(ast.Constant(...), arguments, keywords)
            yield _Target(name, kind, ast.unparse(callee), [call])


def _iter_imported(node: ast.Import | ast.ImportFrom) -> Iterator[_Target]:
    """Yield one import for each name, so that an added name is no edit of the others."""
    for alias in node.names:
        name = alias.asname or alias.name.partition(".")[0]
        if isinstance(node, ast.Import):
            module = alias if alias.asname else ast.alias(name)
            yield _Target(name, WriteKind.DEFINITION, name, [ast.Import([module])])
        elif name != "*":
            statement = ast.ImportFrom(node.module, [alias], node.level)
            yield _Target(name, WriteKind.DEFINITION, name, [statement])


def _iter_assigned(target: ast.expr, value: ast.AST) -> Iterator[_Target]:
    match target:
        case ast.Name(name):
            yield _Target(name, WriteKind.DEFINITION, name, [value])
        case ast.Starred(rest):
            yield from _iter_assigned(rest, value)
        case ast.Tuple(items) | ast.List(items):
            for index, item in enumerate(items):
                for each in _iter_assigned(item, value):
                    yield each._replace(sources=[*each.sources, ast.Constant(index)])
        case _ if name := get_root_name(target):
            text = ast.unparse(target)
            parts = (each for each in walk_evaluated([value]) if type(each) is type(target))
            kind = WriteKind.CUMULATIVE if text in map(ast.unparse, parts) else WriteKind.PART
            keys = [each.slice for each in ast.walk(target) if isinstance(each, ast.Subscript)]
            yield _Target(name, kind, text, [value, *keys])


def _build_statement(target: _Target, node: ast.stmt | ast.expr, block: _Block) -> CellStatement:
    sources = [*block.headers, *target.sources]
    direct_reads, bodies = find_reads(sources)
    kind = target.kind
    if kind is WriteKind.DEFINITION and target.name in direct_reads.names:
        kind = WriteKind.CUMULATIVE
    elif kind is WriteKind.DEFINITION and block.is_conditional:
        kind = WriteKind.CONDITIONAL
    # A sweep's `FEE = fee` is no edit of a definition outside a loop.
    is_swept = block.is_loop and kind in {WriteKind.DEFINITION, WriteKind.CONDITIONAL}
    return CellStatement(
        target.name,
        kind,
        f"{target.text} in a loop" if is_swept else target.text,
        "\n".join([target.text, *map(ast.unparse, sources)]),
        _get_end(node),
        direct_reads,
        bodies,
        list_bases_and_decorators(node),
        is_import=isinstance(node, ast.Import | ast.ImportFrom),
    )


def _get_end(node: ast.stmt | ast.expr) -> CellPosition:
    return node.end_lineno or 0, node.end_col_offset or 0
