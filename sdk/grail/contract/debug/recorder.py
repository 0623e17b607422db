"""Runs a call again with probes in its code, and records each statement with its values.

It also follows what is computed from a secret or a note, and hides those values. A value counts as
computed from a secret if a hidden name was read while it was evaluated. Names are hidden for the
rest of the call, in all its functions, so a mistake hides too much and never too little.
"""

from __future__ import annotations

import ast
import copy
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, fields
from enum import Enum
from functools import lru_cache
from types import CodeType, FrameType, ModuleType
from typing import Any

from grail.contract.call import Call
from grail.contract.debug import printing
from grail.contract.debug.recompile import hook, is_hook, placed, recompiled
from grail.contract.forms.packed import is_record
from grail.contract.list_fields import Cells
from grail.contract.maps.hashes import Note
from grail.contract.other_apps.rules import Pending
from grail.contract.plain.brought import PlainSecret
from grail.contract.plain.coins import PlainHeld
from grail.contract.plain.maps import PlainEntries
from grail.contract.plain.numbers import Quotient, Truth
from grail.display import text_of

MAX_ITEMS = 16
"""Maximum number of items that are shown of a list."""

_MUTABLE = (list, dict, set, Cells, PlainEntries)
_UNSHOWN = (Call, PlainEntries, ModuleType, Pending)
_INNER = (ast.Lambda, ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp)
_OF_TX = (
    *("holds", "shares", "minted", "burned", "pay_in", "pay_out", "leave"),
    *("mint", "burn", "buy_shares", "mint_share", "burn_share", "call", "collect"),
)
"""The names of what a payment changes, and of the methods that read it."""


class Said(str):
    """Words that stand in place of a value."""

    __slots__ = ()


HIDDEN = Said("hidden")


@dataclass(frozen=True)
class Probed:
    """An expression with a probe.

    - `is_inner`: it is inside a lambda or a comprehension, so it may run many times.
    - `is_owner`: only an attribute of it is used, as of `self`.
    - `is_result`: it reads again what its statement has assigned.
    """

    node: ast.expr
    text: str
    is_inner: bool = False
    is_owner: bool = False
    is_result: bool = False


@dataclass
class Operand:
    """One evaluation of an expression. `value` is a number, a text, or None if it is not shown."""

    of: Probed
    depth: int
    hidden_reads: int
    value: int | str | None = None
    is_done: bool = False
    is_inexact: bool = False
    """Whether this is a division with a remainder."""


@dataclass
class Statement:
    """One run of a statement. `operands` has its expressions, each before those inside it."""

    frame: FrameType
    node: ast.stmt
    text: str
    indent: int
    hidden_reads: int
    operands: list[Operand] = field(default_factory=list)
    is_secret: bool = False
    variables: dict[str, int | str] = field(default_factory=dict)
    """The locals of the function at its end."""


@dataclass
class _Frame:
    frame: FrameType
    indent: int
    statements: list[Statement] = field(default_factory=list)
    open: list[Operand] = field(default_factory=list)
    mutable: list[object] = field(default_factory=list)


class Recorder:
    """The statements of one run. After an error, `failed` has those that were running."""

    def __init__(self, *, hides_all: bool = False) -> None:
        """`hides_all` is for a call with a secret, if one of its functions has no probes."""
        self.statements: list[Statement] = []
        self.failed: list[Statement] = []
        self._frames: list[_Frame] = []
        self.hides_all, self._hidden_reads = hides_all, 0
        self._names: set[str] = set()
        self._objects: dict[int, object] = {}

    @contextmanager
    def active(self) -> Iterator[None]:
        """Record what the probes report during the `with` block."""
        before = _recorder.set(self)
        try:
            yield
        finally:
            _recorder.reset(before)

    # ---- what the probes report

    def enter(self, frame: FrameType) -> None:
        """A function begins."""
        indent = 0
        if self._frames:
            caller = self._frames[-1].statements[-1]
            indent = caller.indent + 1
            if caller.hidden_reads != self._hidden_reads:
                given = frame.f_locals.items()
                self._names |= {n for n, v in given if not isinstance(v, PlainHeld | Call)}
        self._frames.append(_Frame(frame, indent))

    def leave(self, *, has_failed: bool) -> None:
        """A function ends."""
        self._settle()
        ended = self._frames.pop()
        variables = self.variables(ended.frame.f_locals)
        for each in ended.statements:
            each.variables = variables
        if has_failed:
            self.failed.insert(0, ended.statements[-1])

    def statement(self, node: ast.stmt, text: str, indent: int, *, is_round: bool) -> None:
        """A statement begins, or a round of a loop."""
        self._settle()
        now = self._frames[-1]
        if is_round and now.statements[-1].node is node:
            return
        now.mutable = []
        made = Statement(now.frame, node, text, now.indent + indent, self._hidden_reads)
        now.statements.append(made)
        self.statements.append(made)

    def begin(self, of: Probed) -> None:
        """An expression begins."""
        if of.is_result:
            self._settle()
        now = self._frames[-1]
        now.open.append(Operand(of, len(now.open), self._hidden_reads))
        now.statements[-1].operands.append(now.open[-1])
        self._hidden_reads += _name_of(of.node) in self._names  # now, since a call may refuse

    def end(self, value: object) -> None:
        """The innermost open expression has this value."""
        now = self._frames[-1]
        operand, statement = now.open.pop(), now.statements[-1]
        of, node = operand.of, operand.of.node
        self._hidden_reads += self._is_hidden(value)
        if isinstance(value, _MUTABLE) or _calls(statement.node, "setattr"):
            now.mutable += [value, value.items] if isinstance(value, Cells) else [value]
        since = statement.hidden_reads if of.is_inner else operand.hidden_reads
        is_hidden = since != self._hidden_reads
        if is_hidden and isinstance(node, ast.NamedExpr):
            self._names.add(node.target.id)
        if node is getattr(statement.node, "test", None) or _name_of(node) == "opens":
            is_hidden &= not isinstance(value, Truth | bool)
        operand.is_done = True
        operand.is_inexact = type(value) is Quotient and isinstance(node, ast.BinOp | ast.Call)
        operand.value = None if of.is_owner else self._shown(value, is_hidden=is_hidden)
        if of.is_inner and not (now.open and now.open[-1].of.is_inner):
            while statement.operands.pop() is not operand:  # only a failing round is of interest
                pass

    def _settle(self) -> None:
        """Hide what the running statement assigns or may change, if it has read a hidden value."""
        now = self._frames[-1]
        if not now.statements or now.statements[-1].hidden_reads == self._hidden_reads:
            return
        statement = now.statements[-1]
        statement.is_secret = True
        if changed := {*_changed_by(statement.node)}:
            self._names |= changed
            self._objects |= {id(each): each for each in now.mutable}

    # ---- values

    def _is_hidden(self, value: object, levels: int = 4) -> bool:
        if isinstance(value, PlainSecret | Note) or id(value) in self._objects:
            return True
        if isinstance(value, Cells):
            value = value.items
        if not isinstance(value, list | tuple | set | dict):
            return False
        items = [*value, *value.values()] if isinstance(value, dict) else value
        return not levels or any(self._is_hidden(each, levels - 1) for each in items)

    def variables(self, named: Mapping[str, object]) -> dict[str, int | str]:
        """Return the locals of a frame that are worth showing."""
        found = {
            name: self._shown(value, is_hidden=name in self._names or self._is_hidden(value))
            for name, value in named.items()
            if name != "self" and name.isidentifier()
        }
        return {name: value for name, value in found.items() if value is not None}

    def _shown(self, value: object, *, is_hidden: bool = False, levels: int = 4) -> Any:
        """Return a number as it is, since `tx.pay_in` may still round it up; else a text."""
        if value is None or isinstance(value, _UNSHOWN) or callable(value):
            return None
        if isinstance(value, PlainSecret | Note):
            return Said(repr(value))
        if is_hidden or self.hides_all:
            return HIDDEN
        if isinstance(value, Truth | bool):
            return Said(bool(value))
        if isinstance(value, Enum):
            return Said(text_of(value))
        if isinstance(value, int):
            return value
        parts = _parts(value)
        if parts is None:
            return None if hasattr(value, "__next__") else Said(repr(value))
        opening, items, closing = parts
        texts = []
        for name, item in items[: MAX_ITEMS if levels else 0]:
            hidden = name in self._names or self._is_hidden(item)
            shown = self._shown(item, is_hidden=hidden, levels=levels - 1)
            if item is None and not isinstance(value, PlainHeld):
                shown = HIDDEN if hidden else "None"
            if shown is not None:
                text = repr(shown) if isinstance(shown, int) else shown
                texts.append(f"{name}={text}" if name else text)
        return Said(opening + ", ".join(texts + [".."] * (len(items) > MAX_ITEMS)) + closing)


def _parts(value: Any) -> tuple[str, list[tuple[str, object]], str] | None:
    """Return the brackets and the named items of a value that has items."""
    if isinstance(value, PlainHeld):
        return f"{type(value).__name__}(", [*vars(value).items()], ")"
    if isinstance(value, tuple) and hasattr(value, "_asdict"):
        return f"{type(value).__name__}(", [*value._asdict().items()], ")"
    if not isinstance(value, tuple) and is_record(value.__class__):
        parts = [(each.name, getattr(value, each.name, None)) for each in fields(value)]
        return f"{type(value).__name__}(", parts, ")"
    if isinstance(value, dict):
        return "{", [(repr(key), item) for key, item in value.items()], "}"
    if isinstance(value, list | tuple | Cells):
        items = [("", each) for each in (value.items if isinstance(value, Cells) else value)]
        return ("(", items, ")") if isinstance(value, tuple) else ("[", items, "]")
    return None


def _name_of(node: ast.AST) -> str:
    """Return the last name in `a`, `b.a`, `b.a(..)` or `b.a[..]`."""
    match node:
        case ast.Name(name) | ast.Attribute(attr=name):
            return name
        case ast.Call(func=inner) | ast.Subscript(value=inner):
            return _name_of(inner)
    return ""


def _header(statement: ast.stmt) -> Iterator[ast.AST]:
    """Yield the nodes of a statement, without the statements inside it."""
    waiting: list[ast.AST] = [statement]
    while waiting:
        yield (node := waiting.pop())
        waiting += [n for n in ast.iter_child_nodes(node) if not isinstance(n, ast.stmt)]


@lru_cache(1_024)
def _calls(statement: ast.stmt, name: str) -> bool:
    return any(isinstance(n, ast.Call) and _name_of(n) == name for n in _header(statement))


def _changed_by(statement: ast.stmt) -> Iterator[str]:
    """Yield the names whose values a statement may change."""
    for node in _header(statement):
        match node:
            case ast.MatchAs(name=str(name)) | ast.MatchStar(name=str(name)):
                yield name
            case ast.Call(keywords=keywords) if _name_of(node) in printing.CHANGES - {"require"}:
                yield from (*_OF_TX, *(each.arg or "" for each in keywords))
            case _ if isinstance(getattr(node, "ctx", None), ast.Store) and _name_of(node):
                yield _name_of(node)


_recorder: ContextVar[Recorder | None] = ContextVar("recorder", default=None)


class _Probes:
    """The probes of one function. They do nothing unless a `Recorder` is active."""

    show = staticmethod(printing.Guard.show)
    allowed = staticmethod(printing.Guard.allowed)

    def __init__(self) -> None:
        self.statements: list[tuple[ast.stmt, str, int]] = []
        self.expressions: list[Probed] = []

    def frame(self) -> _Probes:
        return self

    def __enter__(self) -> None:
        if recorder := _recorder.get():
            recorder.enter(sys._getframe(1))  # noqa: SLF001 -- `inspect.stack()` reads files

    def __exit__(self, kind: object, *_: object) -> None:
        if recorder := _recorder.get():
            recorder.leave(has_failed=kind is not None)

    def statement(self, at: int, is_round: int = 0) -> None:
        if recorder := _recorder.get():
            recorder.statement(*self.statements[at], is_round=bool(is_round))

    def begin(self, at: int) -> None:
        if recorder := _recorder.get():
            recorder.begin(self.expressions[at])

    @staticmethod
    def end(_: None, value: object) -> object:
        if recorder := _recorder.get():
            recorder.end(value)
        return value


@lru_cache(512)
def probed(code: CodeType, _file: str, text: str) -> CodeType | None:
    """Return a function's code with probes, or None if `text`, its file, lacks its source."""
    guard, probes = printing.guard_of(code), _Probes()

    def change(tree: ast.FunctionDef) -> None:
        looks = None if guard is None else printing.Looks(tree, guard.effects)
        inserter = _Inserter(probes, text, set() if looks is None else looks.nodes())
        if looks is not None:
            looks.guard()
        inserter.function(tree)

    original = printing.original_of(code)
    return recompiled(original, text, change, probes, as_imported=False)


class _Inserter:
    """Inserts probes into a syntax tree. The nodes that the probes report stay unchanged."""

    def __init__(self, probes: _Probes, text: str, skipped: set[ast.AST]) -> None:
        self._probes, self._skipped = probes, skipped
        self._lines = [line.encode() for line in text.split("\n")]

    def function(self, tree: ast.FunctionDef) -> None:
        body = tree.body[ast.get_docstring(tree) is not None :]
        first = self._mark(tree, 0) if all(each in self._skipped for each in body) else []
        block = [*first, *self._block(body, 0)]
        tree.body = [placed(ast.With([ast.withitem(hook("frame", at=tree))], block), tree)]

    def _block(self, body: Iterable[ast.stmt], indent: int) -> list[ast.stmt]:
        return [made for each in body for made in self._statement(each, indent)]

    def _mark(self, node: ast.stmt, indent: int) -> list[ast.stmt]:
        self._probes.statements.append((node, self._head(node), indent))
        at = len(self._probes.statements) - 1
        return [placed(ast.Expr(hook("statement", at, at=node)), node)]

    def _statement(self, node: ast.stmt, indent: int) -> list[ast.stmt]:
        if node in self._skipped or isinstance(node, ast.Nonlocal):
            return [node]
        before, at = self._mark(node, indent), len(self._probes.statements) - 1
        if isinstance(node, ast.FunctionDef):
            self.function(inner := copy.copy(node))
            return [*before, inner]
        made: Any = self._copy(node, is_inner=False)
        for name in ("body", "orelse"):
            if hasattr(node, name):
                is_elif = name == "orelse" and self._is_elif(node)
                setattr(made, name, self._block(getattr(node, name), indent + (not is_elif)))
        for case, old in zip(getattr(made, "cases", ()), getattr(node, "cases", ()), strict=True):
            case.body = self._block(old.body, indent + 1)
        a_round = hook("statement", at, 1, at=node)
        match node:
            case ast.For(target):
                made.body[:0] = [placed(ast.Expr(a_round), node), *self._read([target])]
            case ast.While():
                made.test = placed(ast.BoolOp(ast.Or(), [a_round, made.test]), node.test)
            case ast.Assign(targets):
                return [*before, made, *self._read(targets)]
            case ast.AnnAssign(target, value=ast.expr()):
                return [*before, made, *self._read([target])]
            case ast.AugAssign(target):
                old_value = self._read([target], is_result=False)
                return [*before, *old_value, made, *self._read([target])]
        return [*before, made]

    def _is_elif(self, node: Any) -> bool:
        return isinstance(node, ast.If) and [n.col_offset for n in node.orelse] == [node.col_offset]

    def _read(self, targets: Iterable[ast.expr], *, is_result: bool = True) -> list[ast.stmt]:
        """Return statements that read the targets of an assignment, unless that calls something."""
        found: list[ast.stmt] = []
        for target in targets:
            if isinstance(target, ast.Tuple | ast.List):
                found += self._read(target.elts, is_result=is_result)
            elif isinstance(target, ast.Starred):
                found += self._read([target.value], is_result=is_result)
            elif not any(isinstance(n, ast.Call | ast.NamedExpr) for n in ast.walk(target)):
                read: Any = copy.copy(target)
                read.ctx = ast.Load()
                found.append(placed(ast.Expr(self._probe(read, is_result=is_result)), target))
        return found

    def _copy(self, node: ast.AST, *, is_inner: bool) -> ast.AST:
        """Return a copy of a node, with probes around the expressions inside it."""
        made = copy.copy(node)
        is_inner |= isinstance(node, (*_INNER, ast.match_case))
        for name, value in ast.iter_fields(node):

            def probe(child: Any, name: str = name) -> Any:
                if not isinstance(child, ast.AST) or isinstance(child, ast.stmt | ast.pattern):
                    return child
                if name == "func" or not _has_value(child):
                    return self._copy(child, is_inner=is_inner)
                is_owner = isinstance(node, ast.Attribute)
                return self._probe(child, is_inner=is_inner, is_owner=is_owner)

            if name not in {"annotation", "format_spec"}:
                setattr(made, name, [*map(probe, value)] if type(value) is list else probe(value))
        return made

    def _probe(self, node: Any, *, is_inner: bool = False, **roles: bool) -> Any:
        if node in self._skipped or is_hook(node):
            return node
        self._probes.expressions.append(Probed(node, self._text(node), is_inner, **roles))
        begin = hook("begin", len(self._probes.expressions) - 1, at=node)
        inner: Any = self._copy(node, is_inner=is_inner)
        return hook("end", begin, inner, at=node)

    def _text(self, node: Any) -> str:
        """Return the source of a node, on one line."""
        if node.lineno != node.end_lineno:
            return ast.unparse(node)
        line: bytes = self._lines[node.lineno - 1]
        return line[node.col_offset : node.end_col_offset].decode()

    def _head(self, node: ast.stmt) -> str:
        """Return the source of a statement, without the statements inside it."""
        if not hasattr(node, "body") and not isinstance(node, ast.Match):
            return self._text(node)
        match node:
            case ast.If(test) | ast.While(test):
                word = self._lines[node.lineno - 1][node.col_offset :].decode().split()[0]
                return f"{word.partition('(')[0]} {self._text(test)}:"
            case ast.For(target, over):
                return f"for {self._text(target)} in {self._text(over)}:"
            case ast.Match(subject):
                return f"match {self._text(subject)}:"
        return f"def {getattr(node, 'name', '')}(..):"


def _has_value(node: ast.AST) -> bool:
    """Return whether a node is an expression that a call can stand for."""
    if not isinstance(node, ast.expr) or isinstance(getattr(node, "ctx", None), ast.Store):
        return False
    parts = node.elts if isinstance(node, ast.Tuple) else [node]
    return not isinstance(node, ast.Constant | ast.Starred | ast.FormattedValue) and not any(
        isinstance(each, ast.Slice) for each in parts
    )
