"""Refuses a loop that runs longer than its budget, and names its line.

Only open loops are watched: a `while`, and a `for` over a huge or an endless iterable. In plain
Python, such a loop gets one more statement, which counts its rounds. The compiler counts them with
a trace function, because it must run the author's own code.
"""

from __future__ import annotations

import ast
import itertools
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from copy import deepcopy
from functools import lru_cache
from types import CodeType, FrameType, FunctionType
from typing import Any, NamedTuple

from grail import browser
from grail.contract import source
from grail.contract.debug import printing
from grail.contract.debug.recompile import hook, placed, recompiled, text_of_file, with_target
from grail.contract.reflection import debuggers
from grail.errors import TooLarge
from grail.storage import settings
from grail.zk import location

LOOP_SECONDS = 30
"""The CPU time for one run of a loop, unless `GRAIL_LOOP_SECONDS` sets another."""

_ROUNDS = (None,) * 256
"""A loop reads the clock once in so many rounds. So a short loop never reads it."""

_clock = time.monotonic if browser.HERE else time.thread_time

_HUGE = 500_000
_ENDLESS = (itertools.count, itertools.cycle, itertools.repeat)
HINT = (
    "a loop is unrolled when the app is compiled, so it needs a fixed number of rounds: write "
    "`for _ in range(64):`, and leave it with `break`"
)


class LoopTooLong(TooLarge):
    """A loop has used its budget. That depends on the machine, so no circuit may depend on it."""


class Loop(NamedTuple):
    """An open loop: its lines, and the line that begins a round."""

    lines: range
    round_line: int


Loops = Mapping[tuple[str, str], list[Loop]]
"""Open loops by the file and the name of their function, which stay if it is compiled again."""


def open_loops(functions: Iterable[FunctionType]) -> Loops:
    """Return the open loops of these functions, and of the functions inside them."""
    loops: dict[tuple[str, str], list[Loop]] = {}
    for function in functions:
        code, tree = function.__code__, source.tree_of(function)
        for name, node in _loops_of(tree, code.co_name) if tree else ():
            if isinstance(node, ast.While) or _is_open(node.iter, function):
                last = node.body[-1].end_lineno or node.lineno
                loop = Loop(range(node.lineno, last + 1), node.body[0].lineno)
                loops.setdefault((code.co_filename, name), []).append(loop)
    return loops


@lru_cache(256)
def _loops_of(tree: ast.AST, name: str) -> list[tuple[str, ast.While | ast.For]]:
    return [*_loops_in(tree, name)]


def _loops_in(node: ast.AST, name: str) -> Iterator[tuple[str, ast.While | ast.For]]:
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.While | ast.For):
            yield name, child
        yield from _loops_in(child, child.name if isinstance(child, ast.FunctionDef) else name)


def _is_open(iterable: ast.expr, function: FunctionType) -> bool:
    """Return whether an expression has a huge range or an endless iterator."""
    names = {n.id for n in ast.walk(iterable) if isinstance(n, ast.Name)}
    names -= {*function.__code__.co_varnames}
    known = {n: value for n in names if (value := source.value_of(function, n)) is not None}
    for call in (each for each in ast.walk(iterable) if isinstance(each, ast.Call)):
        with suppress(Exception):  # a local name has no value yet
            called = _value(call.func, known)
            if called in _ENDLESS:
                return True
            if called is range:
                return bool(range(*(_value(each, known) for each in call.args))[_HUGE:])
    return False


def _value(node: ast.expr, names: dict[str, Any]) -> Any:
    """Evaluate an expression. If it calls anything but `len`, return None: that might act."""
    calls = (each for each in ast.walk(node) if isinstance(each, ast.Call | ast.NamedExpr))
    is_pure = all(isinstance(each, ast.Call) and ast.unparse(each.func) == "len" for each in calls)
    return eval(ast.unparse(node), names) if is_pure else None  # noqa: S307 -- the app's own code


def _timed_rounds(file: str, line: int) -> Iterator[None]:
    """Yield once for each round of a loop, and raise `LoopTooLong` past the budget."""
    start, seconds = _clock(), settings.number("GRAIL_LOOP_SECONDS", LOOP_SECONDS)
    while _clock() - start < seconds:
        yield from _ROUNDS
    raise LoopTooLong(
        f"{location.place(file, line)}: this loop has not ended after {seconds:g} seconds",
        hint=f"{HINT}. If it needs more time, set the environment variable GRAIL_LOOP_SECONDS",
    )


def _rounds(file: str, line: int) -> Iterator[None]:
    return itertools.chain(_ROUNDS, _timed_rounds(file, line))


# ---------------------------------------------------------------------- in plain Python


def count_rounds(copies: Iterable[FunctionType]) -> None:
    """Give the functions with open loops new code, which raises `LoopTooLong` past the budget."""
    for function in copies:
        if open_loops([function]):
            code = function.__code__
            function.__code__ = _counting(code, code.co_filename, text_of_file(code))


class _Counter(printing.Guard):
    """The hooks of counting code. As a `Guard`, it leads other tools to the original code."""

    def rounds(self, line: int) -> Iterator[None]:
        return _rounds(self.original.co_filename, line)


@lru_cache(256)
def _counting(code: CodeType, _file: str, text: str) -> CodeType:
    """`_file` is part of the cache key, because equal code objects may differ in their files."""
    guard, original = printing.guard_of(code), printing.original_of(code)
    effects = guard.effects if guard else printing.Effects(frozenset(), frozenset())

    def change(tree: ast.FunctionDef) -> None:
        if guard is not None:
            printing.Looks(tree, effects).guard()
        _CountRounds().visit(tree)

    return recompiled(original, text, change, _Counter(original, effects)) or code


def counted(
    tree: ast.FunctionDef, original: CodeType, compile_: Callable[[ast.FunctionDef], CodeType]
) -> CodeType:
    """Compile a changed tree of a function so that its loops count their rounds."""
    counter = _Counter(original, printing.Effects(frozenset(), frozenset()))
    return with_target(compile_(_CountRounds().visit(deepcopy(tree))), counter)


class _CountRounds(ast.NodeTransformer):
    """Begins each round with a step of `_rounds`, in a variable that no source can name."""

    def visit(self, node: ast.AST) -> Any:
        self.generic_visit(node)
        if not isinstance(node, ast.While | ast.For):
            return node
        name = f"@rounds{node.lineno}"
        step = ast.Attribute(hook("rounds", node.lineno, at=node), "__next__", ast.Load())
        head = node.test if isinstance(node, ast.While) else node.target
        node.body.insert(0, placed(ast.Expr(ast.Call(ast.Name(name, ast.Load()), [], [])), head))
        start = ast.Assign([ast.Name(name, ast.Store())], step)
        for each in ast.walk(start):
            ast.copy_location(each, head)
        return [start, node]


# ---------------------------------------------------------------------- in the compiler


def watching(loops: Loops) -> AbstractContextManager[None]:
    """Return a block that raises `LoopTooLong` if one of these loops runs past the budget.

    Another check keeps its trace function: it repeats a run that has ended, or has its own budget.
    """
    if not loops or getattr(sys.gettrace(), "__module__", "").startswith("grail."):
        return nullcontext()

    def enter(frame: FrameType, _event: str, _value: object) -> Any:
        own = loops.get((frame.f_code.co_filename, frame.f_code.co_name))
        return own and _line_tracer(own, frame)

    return debuggers.tracing(enter)


def _line_tracer(loops: list[Loop], frame: FrameType) -> Any:
    # In Python 3.11, `while True: pass` begins no new line.
    frame.f_trace_opcodes = any(len(each.lines) == 1 for each in loops)
    running: dict[int, Iterator[None]] = {}

    def step(frame: FrameType, *_: object) -> Any:
        line = frame.f_lineno
        for lines, round_line in loops if line else ():
            if line not in lines:
                running.pop(round_line, None)
            elif line == round_line:
                if line not in running:
                    running[line] = _rounds(frame.f_code.co_filename, lines.start)
                next(running[line])
        return step

    return step
