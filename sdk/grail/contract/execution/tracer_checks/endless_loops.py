"""Rejects a loop that runs longer than its time budget, and names its line.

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
from grail.contract.execution.debug import printing
from grail.contract.execution.debug.recompile import (
    bind_hook_target,
    build_hook_call,
    copy_locations,
    recompile_function,
)
from grail.contract.reflection import debuggers, source
from grail.contract.reflection.source_text import read_source_text
from grail.errors import TooLarge
from grail.runtime.code_origin import (
    OURS,
    find_origin,
)
from grail.storage import settings
from grail.zk import location

LOOP_SECONDS = 30
"""The CPU time for one run of a loop, unless `GRAIL_LOOP_SECONDS` sets another."""

_ITERATION_BATCH = (None,) * 256
"""A loop reads the clock once in so many rounds. So a short loop never reads it."""

_clock = time.monotonic if browser.IN_BROWSER else time.thread_time

_HUGE_RANGE_LENGTH = 500_000
_ENDLESS_ITERATORS = (itertools.count, itertools.cycle, itertools.repeat)
HINT = (
    "a loop is unrolled when the app is compiled, so it needs a fixed number of rounds: write "
    "`for _ in range(64):`, and leave it with `break`"
)


class LoopTooLong(TooLarge):
    """A loop has used its budget. That depends on the machine, so no circuit may depend on it."""


class UnboundedLoop(NamedTuple):
    """A loop that may not end: its lines, and the line that begins an iteration."""

    lines: range
    round_line: int


Loops = Mapping[tuple[str, str], list[UnboundedLoop]]
"""Open loops by the file and the name of their function, which stay if it is compiled again."""


def find_unbounded_loops(functions: Iterable[FunctionType]) -> Loops:
    """Return the loops that may not end, in these functions and those nested in them."""
    loops: dict[tuple[str, str], list[UnboundedLoop]] = {}
    for function in functions:
        code = function.__code__
        tree = source.parse_function(function)
        for name, node in _list_loops(tree, code.co_name) if tree else ():
            if isinstance(node, ast.While) or _is_unbounded_iterable(node.iter, function):
                last_line = node.body[-1].end_lineno or node.lineno
                loop = UnboundedLoop(range(node.lineno, last_line + 1), node.body[0].lineno)
                loops.setdefault((code.co_filename, name), []).append(loop)
    return loops


@lru_cache(256)
def _list_loops(tree: ast.AST, name: str) -> list[tuple[str, ast.While | ast.For]]:
    return list(_walk_loops(tree, name))


def _walk_loops(node: ast.AST, name: str) -> Iterator[tuple[str, ast.While | ast.For]]:
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.While | ast.For):
            yield name, child
        yield from _walk_loops(child, child.name if isinstance(child, ast.FunctionDef) else name)


def _is_unbounded_iterable(iterable: ast.expr, function: FunctionType) -> bool:
    """Return whether an expression has a huge range or an endless iterator."""
    names = {n.id for n in ast.walk(iterable) if isinstance(n, ast.Name)}
    names -= set(function.__code__.co_varnames)
    resolved = {name: source.resolve_name(function, name) for name in names}
    namespace = {name: value for name, value in resolved.items() if value is not None}
    for call in (node for node in ast.walk(iterable) if isinstance(node, ast.Call)):
        with suppress(Exception):  # a local name has no value yet
            callee = _evaluate_if_pure(call.func, namespace)
            if callee in _ENDLESS_ITERATORS:
                return True
            if callee is range:
                return bool(
                    range(*(_evaluate_if_pure(node, namespace) for node in call.args))[
                        _HUGE_RANGE_LENGTH:
                    ]
                )
    return False


def _evaluate_if_pure(node: ast.expr, namespace: dict[str, Any]) -> Any:
    """Evaluate an expression, or return None if it calls anything but `len`."""
    calls = (child for child in ast.walk(node) if isinstance(child, ast.Call | ast.NamedExpr))
    is_pure = all(isinstance(call, ast.Call) and ast.unparse(call.func) == "len" for call in calls)
    return eval(ast.unparse(node), namespace) if is_pure else None  # noqa: S307 -- the app's own code


def _tick_until_timeout(file: str, line: int) -> Iterator[None]:
    """Yield once for each round of a loop, and raise `LoopTooLong` past the budget."""
    start = _clock()
    seconds = settings.read_env_number("GRAIL_LOOP_SECONDS", LOOP_SECONDS)
    while _clock() - start < seconds:
        yield from _ITERATION_BATCH
    raise LoopTooLong(
        f"{location.format_location(file, line)}: "
        f"this loop has not ended after {seconds:g} seconds",
        hint=f"{HINT}. If it needs more time, set the environment variable GRAIL_LOOP_SECONDS",
    )


def _make_loop_ticker(file: str, line: int) -> Iterator[None]:
    return itertools.chain(_ITERATION_BATCH, _tick_until_timeout(file, line))


# ---------------------------------------------------------------------- in plain Python


def install_loop_timeouts(copies: Iterable[FunctionType]) -> None:
    """Recompile functions with unbounded loops, to raise `LoopTooLong` past the budget."""
    for function in copies:
        if find_unbounded_loops([function]):
            code = function.__code__
            function.__code__ = _recompile_with_timeouts(
                code, code.co_filename, read_source_text(code)
            )


class _Counter(printing.DebugGuard):
    """The hooks of counting code. As a `Guard`, it leads other tools to the original code."""

    def rounds(self, line: int) -> Iterator[None]:
        return _make_loop_ticker(self.original.co_filename, line)


@lru_cache(256)
def _recompile_with_timeouts(code: CodeType, _file: str, text: str) -> CodeType:
    """Add loop timeouts. `_file` is in the cache key, as equal code may differ in its file."""
    guard = printing.find_print_guard(code)
    original = printing.get_original_code(code)
    effects = guard.effects if guard else printing.NO_EFFECTS

    def insert_ticks(tree: ast.FunctionDef) -> None:
        if guard is not None:
            printing.DebugCodeTransformer(tree, effects).insert_guards()
        _LoopTickInserter().visit(tree)

    return recompile_function(original, text, insert_ticks, _Counter(original, effects)) or code


def compile_with_loop_timeouts(
    tree: ast.FunctionDef, original: CodeType, compile_: Callable[[ast.FunctionDef], CodeType]
) -> CodeType:
    """Compile a changed tree of a function so that its loops count their rounds."""
    counter = _Counter(original, printing.NO_EFFECTS)
    return bind_hook_target(compile_(_LoopTickInserter().visit(deepcopy(tree))), counter)


class _LoopTickInserter(ast.NodeTransformer):
    """Begins each iteration with a ticker's step, held in a variable that no source can name."""

    def visit(self, node: ast.AST) -> Any:
        self.generic_visit(node)
        if not isinstance(node, ast.While | ast.For):
            return node
        name = f"@rounds{node.lineno}"
        step = ast.Attribute(
            build_hook_call("rounds", node.lineno, anchor=node), "__next__", ast.Load()
        )
        head = node.test if isinstance(node, ast.While) else node.target
        node.body.insert(
            0, copy_locations(ast.Expr(ast.Call(ast.Name(name, ast.Load()), [], [])), head)
        )
        start = ast.Assign([ast.Name(name, ast.Store())], step)
        for child in ast.walk(start):
            ast.copy_location(child, head)
        return [start, node]


# ---------------------------------------------------------------------- in the compiler


def enforce_loop_timeouts(loops: Loops) -> AbstractContextManager[None]:
    """Return a block that raises `LoopTooLong` if one of these loops runs past the budget.

    Another check keeps its trace function: it repeats a run that has ended, or has its own budget.
    """
    if not loops or find_origin(getattr(sys.gettrace(), "__module__", "")) in OURS:
        return nullcontext()

    def trace_call(frame: FrameType, _event: str, _value: object) -> Any:
        function_loops = loops.get((frame.f_code.co_filename, frame.f_code.co_name))
        return function_loops and _make_line_tracer(function_loops)

    return debuggers.use_trace_function(trace_call)


def _make_line_tracer(loops: list[UnboundedLoop]) -> Any:
    tickers: dict[int, Iterator[None]] = {}

    def trace_line(frame: FrameType, *_: object) -> Any:
        line = frame.f_lineno
        for lines, round_line in loops if line else ():
            if line not in lines:
                tickers.pop(round_line, None)
            elif line == round_line:
                if line not in tickers:
                    tickers[line] = _make_loop_ticker(frame.f_code.co_filename, lines.start)
                next(tickers[line])
        return trace_line

    return trace_line
