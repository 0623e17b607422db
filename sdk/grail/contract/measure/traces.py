"""Runs each execution path of an app's method again, and notes the app's lines that it runs."""

from __future__ import annotations

import ast
import sys
from collections import defaultdict
from collections.abc import Collection
from types import CodeType, FrameType
from typing import Any

from grail.contract import branches, source
from grail.contract.description import OPPOSITE, Description
from grail.contract.escrow import Escrow
from grail.contract.held import Layout, Pooled, TokenRef, units_of
from grail.contract.language.formula_text import as_written
from grail.contract.language.running import merging
from grail.contract.merging.guards import Guard
from grail.contract.pooled_compiler import with_other_apps
from grail.contract.traced.call import TracedCall
from grail.contract.values import Condition, Number
from grail.zk import location

Place = tuple[str, int]
"""A file and a line."""


class Trace(TracedCall):
    """One run of an execution path.

    - `lines`: the app's lines that it ran.
    - `required`: the place and message of each `tx.require` that the app's own code called.
    - `guards`: for each of those lines and rules, the guards under which it ran.
    - `conditions`: for each position in `went`, the branch's line and its result in words.
    - `escrowed`: what each escrow held before the run.
    """

    def __init__(self, layout: Layout, seen: TracedCall, codes: Collection[CodeType]) -> None:
        super().__init__(layout, branches.Trial(), tuple(seen.went), trial=True, places=seen.places)
        self._codes, self._files = codes, {each.co_filename for each in codes}
        self.lines: set[Place] = set()
        self.required: set[tuple[str, int, str]] = set()
        self.guards: dict[Place | tuple[str, int, str], set[Guard | None]] = defaultdict(set)
        self.conditions: dict[int, tuple[Place, str]] = {}
        self.escrowed: list[dict[TokenRef, Number]] = []

    def run(self, name: str) -> None:
        """Run the method with this name."""

        def note(frame: FrameType, event: str, _: object) -> Any:
            if event == "line":
                self.lines.add(at := (frame.f_code.co_filename, frame.f_lineno))
                self.guards[at].add(_guard())
            return note if event != "call" or self._is_own(frame.f_code) else None

        outer = sys.gettrace()
        sys.settrace(note)
        try:
            super().run(name)
        finally:
            sys.settrace(outer)
        for at, message, guard in self.merged.rules:
            self.required.add((*at, message))
            self.guards[*at, message].add(guard)

    def _is_own(self, code: CodeType) -> bool:
        if code in self._codes:
            return True
        made = self.plan.codes.values() if self.plan and code.co_filename in self._files else ()
        return any(new and old in self._codes and code in source.codes(new) for old, new in made)

    def require(self, condition: bool, message: str = "does not hold") -> None:
        """Add a rule, and note it unless a method of the SDK, such as `tx.mint`, adds it."""
        if self._is_own(sys._getframe(1).f_code):  # noqa: SLF001 -- `inspect.stack()` is slow
            self.required.add(rule := (*location.app_line(), message))
            self.guards[rule].add(_guard())
        super().require(condition, message)

    def _answer(self, held: type[Escrow], count: int) -> list[Escrow]:
        found = super()._answer(held, count)
        self.escrowed = [dict(units_of(each)) for each in found]
        return found

    def _decide(self, condition: Condition) -> bool:
        at, answer = len(self.went), super()._decide(condition)
        if len(self.went) > at:
            self.conditions[at] = self.asked[-1], _in_words(condition, answer)
        return answer


def _guard() -> Guard | None:
    return None if (flow := merging.get()) is None else flow.guard


def _in_words(condition: Condition, answer: bool) -> str:
    sides = [(role, as_written(side.name)) for role, side in condition.compared.items()]
    if len(sides) == 2 and sides[1][0] in OPPOSITE and all(name for _, name in sides):
        (_, left), (relation, right) = sides
        return f"{left} is {relation if answer else OPPOSITE[relation]} {right}"
    name = as_written(condition.yes.field.name)
    return f"{name if name.isidentifier() else 'the condition'} is {answer}"


class Tracer:
    """The source of an app's class, and the traces of its methods."""

    def __init__(self, app: type[Pooled], description: Description) -> None:
        self._layout = Layout(app, description.journal, description.identity)
        self._layout.any_token = description.any_token or self._layout.passes_tokens
        with_other_apps(self._layout)
        self._codes: set[CodeType] = set()
        self._statements: dict[Place, Place] = {}
        for function in self._layout.code.functions:
            self._codes.update(source.codes(function.__code__))
            file = function.__code__.co_filename
            for node in ast.walk(source.tree_of(function) or ast.Module([], [])):
                if isinstance(node, ast.stmt):  # an inner statement comes after its outer one
                    for line in range(node.lineno, (node.end_lineno or 0) + 1):
                        self._statements[file, line] = file, node.lineno
        self.files = {code.co_filename for code in self._codes}

    def statement(self, file: str, line: int) -> Place:
        """Return the first line of the statement that includes this line."""
        return self._statements.get((file, line), (file, line))

    def traces(self, name: str) -> dict[tuple[bool, ...], Trace]:
        """Return a method's paths that accept calls, by the results of their branches."""
        found = {}
        for seen in branches.made(branches.ways(self._layout, name, trial=True)):
            trace = found[tuple(seen.went)] = Trace(self._layout, seen, self._codes)
            trace.run(name)
        return found
