"""Refuses a loop that does not end, within seconds and with its line.

Only open loops are watched: a `while`, and a `for` over a huge or an endless iterable. Such a loop
goes on while it nears its end: one of its tests compares two constants whose distance shrinks.
Work is counted and not timed, so a class gets the same verdict on every machine.
"""

from __future__ import annotations

import ast
import dis
import inspect
import itertools
import operator
import sys
from collections import ChainMap, deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import dataclass, field
from functools import lru_cache, wraps
from types import CodeType, FrameType, FunctionType
from typing import Any

from grail.contract import source
from grail.contract.reflection import debuggers
from grail.errors import TooLarge
from grail.zk import location

IDLE_ROUNDS, IDLE_WORK = 256, 600_000
"""A loop is refused after this many rounds without progress, once they have also taken this much
work: lines and calls of Python, here about a second."""

MAX_WORK = 500_000_000
"""A loop makes no progress if, at its pace, the end is further away than this much work."""

_HUGE, _MEASURED_EVERY = 500_000, 32
_SIZED = frozenset({list, tuple, dict, set, frozenset, str, bytes, deque})
_ENDLESS = (itertools.count, itertools.cycle, itertools.repeat)
HINT = (
    "a loop is unrolled when the app is compiled, so it needs a fixed number of rounds: write "
    "`for _ in range(64):`, and leave it with `break`"
)


@dataclass(frozen=True, eq=False)
class Loop:
    """An open loop: its lines, the line that begins a round, and the sides of its tests."""

    lines: range
    round_line: int
    tests: tuple[tuple[CodeType, CodeType], ...]
    length: int
    """The rounds of a `for` over a range, or 0."""


Loops = Mapping[tuple[str, str], list[Loop]]
"""Open loops by the file and the name of their function, which stay if it is compiled again."""


def open_loops(functions: Iterable[FunctionType]) -> Loops:
    """Return the open loops of these functions, and of the functions inside them."""
    found: dict[tuple[str, str], list[Loop]] = {}
    for function in functions:
        if _may_loop(function.__code__) and (tree := source.tree_of(function)):
            for name, node in _loops_in(tree, function.__code__.co_name):
                length = 0 if isinstance(node, ast.While) else _open_length(node.iter, function)
                if length is not None:
                    key = function.__code__.co_filename, name
                    found.setdefault(key, []).append(_loop(node, length))
    return found


def watching(loops: Loops) -> AbstractContextManager[None]:
    """Return a block that raises `TooLarge` if one of these loops does not end.

    Another check of the compiler keeps its trace function: it repeats a run that has ended.
    """
    is_checking = getattr(sys.gettrace(), "__module__", "").startswith("grail.contract.")
    return debuggers.tracing(_Watch(loops).enter) if loops and not is_checking else nullcontext()


def watched(method: Callable[..., Any], loops: Loops) -> Callable[..., Any]:
    """Return a method that runs in `watching`, unless a debugger or another tracer is at work."""

    @wraps(method)
    def run(*given: object, **named: object) -> Any:
        with watching(loops if sys.gettrace() is None else {}):
            return method(*given, **named)

    return run if loops else method


@lru_cache(1024)
def _may_loop(code: CodeType) -> bool:
    steps = (step for each in source.codes(code) for step in dis.get_instructions(each))
    return any("BACKWARD" in step.opname for step in steps)


def _loops_in(node: ast.AST, name: str) -> Iterator[tuple[str, ast.While | ast.For]]:
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.While | ast.For):
            yield name, child
        yield from _loops_in(child, child.name if isinstance(child, ast.FunctionDef) else name)


def _open_length(iterable: ast.expr, function: FunctionType) -> int | None:
    """Return the length of a huge range, 0 for an endless iterator, and None for anything else."""
    names = {n.id for n in ast.walk(iterable) if isinstance(n, ast.Name)}
    names -= {*function.__code__.co_varnames}
    known = {n: value for n in names if (value := source.value_of(function, n)) is not None}
    for call in (each for each in ast.walk(iterable) if isinstance(each, ast.Call)):
        with suppress(Exception):  # a local name has no value yet
            called = _value(_compiled(call.func), known)
            if called in _ENDLESS:
                return 0
            if called is range:
                steps = range(*(_value(_compiled(each), known) for each in call.args))
                return len(steps[: sys.maxsize]) if steps[_HUGE:] else None
    return None


def _loop(node: ast.While | ast.For, length: int) -> Loop:
    sides: list[tuple[ast.expr, ast.expr]] = []
    for test in (n.test for n in ast.walk(node) if isinstance(n, ast.While | ast.If)):
        for part in ast.walk(test):
            if isinstance(part, ast.Compare):
                sides += itertools.pairwise([part.left, *part.comparators])
            elif isinstance(part, ast.Name):  # as in `while n:` and `while queue:`
                sides.append((part, ast.Constant(0)))
    tests = tuple((_compiled(a), _compiled(b)) for a, b in sides)
    last = node.body[-1].end_lineno or node.lineno
    return Loop(range(node.lineno, last + 1), node.body[0].lineno, tests, length)


def _compiled(node: ast.expr) -> CodeType:
    """Compile an expression. If it calls anything but `len`, it gives None: that might act."""
    calls = (each for each in ast.walk(node) if isinstance(each, ast.Call | ast.NamedExpr))
    is_pure = all(isinstance(each, ast.Call) and ast.unparse(each.func) == "len" for each in calls)
    return compile(ast.unparse(node) if is_pure else "None", "<test>", "eval")


class _Inert:
    """Stands for an object in a test. Reading its attributes runs none of the app's code."""

    def __init__(self, of: object) -> None:
        self._of = of

    def __getattr__(self, name: str) -> object:
        return _inert(inspect.getattr_static(self._of, name))


def _inert(value: object) -> object:
    """Return a number as an `int`, and a collection as a range of its length."""
    if isinstance(value, int):
        return int.__int__(value)
    return range(len(value)) if type(value) in _SIZED else _Inert(value)  # type: ignore[arg-type]


def _distances(loop: Loop, frame: FrameType) -> Iterator[tuple[int, int]]:
    """Yield the number of each test whose sides are constants now, and their distance."""
    known = ChainMap(frame.f_locals, frame.f_globals)
    for number, sides in enumerate(loop.tests):
        names = {n: _inert(known[n]) for side in sides for n in side.co_names if n in known}
        with suppress(Exception):  # a side is a value of the app
            a, b = (_value(side, names) for side in sides)
            yield number, abs(operator.index(len(a) if type(a) is range else a) - b)


def _value(code: CodeType, names: dict[str, Any]) -> Any:
    return eval(code, names)  # noqa: S307 -- the app's own code


@dataclass
class _Run:
    """One run of a loop: its rounds, and the round and work at which it last neared its end."""

    work_then: int
    rounds: int = 0
    round_then: int = 0
    nearest: dict[int, int] = field(default_factory=dict)

    def is_endless(self, loop: Loop, frame: FrameType, work: int) -> bool:
        """Count a round."""
        self.rounds += 1
        if self.rounds % _MEASURED_EVERY:
            return False
        spent = work - self.work_then
        left = [(-1, max(loop.length - self.rounds, 0))] if loop.length else []
        for test, distance in (*left, *_distances(loop, frame)):
            step = self.nearest.setdefault(test, distance) - distance
            if step > 0:
                self.nearest[test] = distance
                if distance * spent <= MAX_WORK * step:
                    self.round_then, self.work_then = self.rounds, work
        return self.rounds - self.round_then > IDLE_ROUNDS and work - self.work_then > IDLE_WORK


class _Watch:
    """A trace function that counts all calls, and the lines of the functions with open loops."""

    def __init__(self, loops: Loops) -> None:
        self._loops, self._work = loops, 0

    def enter(self, frame: FrameType, *_: object) -> Any:
        self._work += 1
        code = frame.f_code
        if (loops := self._loops.get((code.co_filename, code.co_name))) is None:
            return None
        # In Python 3.11, `while True: pass` begins no new line.
        frame.f_trace_opcodes = any(len(each.lines) == 1 for each in loops)
        runs: dict[Loop, _Run] = {}

        def step(frame: FrameType, *_: object) -> Any:
            self._work += 1
            line = frame.f_lineno
            for loop in loops if line else ():
                if line not in loop.lines:
                    runs.pop(loop, None)
                elif line == loop.round_line:
                    run = runs.get(loop) or runs.setdefault(loop, _Run(self._work))
                    if run.is_endless(loop, frame, self._work):
                        at = location.place(code.co_filename, loop.lines.start)
                        raise TooLarge(f"{at}: this loop does not end, or far too late", hint=HINT)
            return step

        return step
