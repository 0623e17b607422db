"""Runs each execution path of an app's method again, and notes the app's lines that it runs."""

from __future__ import annotations

import ast
import sys
from collections import defaultdict
from collections.abc import Collection
from types import CodeType, FrameType
from typing import Any

from grail.contract.app_class.escrow import Escrow
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import MainUtxo, TokenRef, get_coin_units
from grail.contract.compiled.claims import OPPOSITE
from grail.contract.compiled.description import Description
from grail.contract.datatypes.values import Condition, Number
from grail.contract.execution import branches
from grail.contract.execution.merging.guards import Guard
from grail.contract.execution.traced.call import TracedCall
from grail.contract.language.formula_text import simplify_formula
from grail.contract.language.running import current_flow
from grail.contract.pipeline.pooled_compiler import compile_dependencies, get_last_attempt_methods
from grail.contract.reflection import source
from grail.contract.reflection.instructions import iter_code_objects
from grail.zk import location

SourceLine = tuple[str, int]
"""A file and a line."""


class PathTrace(TracedCall):
    """One run of an execution path.

    - `lines`: the app's lines that it ran.
    - `required`: the place and message of each `tx.require` that the app's own code called.
    - `guards`: for each of those lines and rules, the guards under which it ran.
    - `conditions`: for each position in `decisions`, the branch's line and its result in words.
    - `escrowed`: what each escrow held before the run.
    """

    def __init__(
        self, layout: Layout, original_run: TracedCall, codes: Collection[CodeType]
    ) -> None:
        super().__init__(
            layout,
            branches.TrialFacts(),
            tuple(original_run.decisions),
            trial=True,
            places=original_run.places,
        )
        self._codes = codes
        self._files = {code.co_filename for code in codes}
        self.lines: set[SourceLine] = set()
        self.required: set[tuple[str, int, str]] = set()
        self.guards: dict[SourceLine | tuple[str, int, str], set[Guard | None]] = defaultdict(set)
        self.conditions: dict[int, tuple[SourceLine, str]] = {}
        self.escrowed: list[dict[TokenRef, Number]] = []

    def run(self, name: str) -> None:
        """Run the method with this name."""

        def record_line(frame: FrameType, event: str, _: object) -> Any:
            if event == "line":
                self.lines.add(source_line := (frame.f_code.co_filename, frame.f_lineno))
                self.guards[source_line].add(_get_current_guard())
            return record_line if event != "call" or self._is_app_code(frame.f_code) else None

        outer_tracer = sys.gettrace()
        sys.settrace(record_line)
        try:
            super().run(name)
        finally:
            sys.settrace(outer_tracer)
        for source_line, message, guard in self.merged.rules:
            self.required.add((*source_line, message))
            self.guards[*source_line, message].add(guard)

    def _is_app_code(self, code: CodeType) -> bool:
        if code in self._codes:
            return True
        rewrites = self.plan.codes.values() if self.plan and code.co_filename in self._files else ()
        return any(
            new and old in self._codes and code in iter_code_objects(new) for old, new in rewrites
        )

    def require(self, condition: bool, message: str = "does not hold") -> None:
        """Add a rule, and note it unless a method of the SDK, such as `tx.mint`, adds it."""
        if self._is_app_code(sys._getframe(1).f_code):  # noqa: SLF001 -- `inspect.stack()` is slow
            self.required.add(rule := (*location.find_app_line(), message))
            self.guards[rule].add(_get_current_guard())
        super().require(condition, message)

    def _open_escrows(self, escrow_class: type[Escrow], count: int) -> list[Escrow]:
        escrows = super()._open_escrows(escrow_class, count)
        self.escrowed = [dict(get_coin_units(escrow)) for escrow in escrows]
        return escrows

    def _decide_branch(self, condition: Condition) -> bool:
        index = len(self.decisions)
        answer = super()._decide_branch(condition)
        if len(self.decisions) > index:
            self.conditions[index] = self.branch_sites[-1], _describe_condition(condition, answer)
        return answer


def _get_current_guard() -> Guard | None:
    flow = current_flow.get()
    return None if flow is None else flow.guard


def _describe_condition(condition: Condition, answer: bool) -> str:
    sides = [(role, simplify_formula(side.name)) for role, side in condition.compared.items()]
    if len(sides) == 2 and sides[1][0] in OPPOSITE and all(name for _, name in sides):
        (_, left), (relation, right) = sides
        return f"{left} is {relation if answer else OPPOSITE[relation]} {right}"
    name = simplify_formula(condition.yes.field.name)
    return f"{name if name.isidentifier() else 'the condition'} is {answer}"


class PathTracer:
    """The source of an app's class, and the traces of its methods."""

    def __init__(self, app: type[MainUtxo], description: Description) -> None:
        self._layout = Layout(app, description.journal, description.identity)
        self._layout.any_token = description.any_token or self._layout.passes_tokens
        branches.use_last_plans(self._layout, get_last_attempt_methods(description))
        compile_dependencies(self._layout)
        self._codes: set[CodeType] = set()
        self._statements: dict[SourceLine, SourceLine] = {}
        for function in self._layout.code.functions:
            self._codes.update(iter_code_objects(function.__code__))
            file = function.__code__.co_filename
            for node in ast.walk(source.parse_function(function) or ast.Module([], [])):
                if isinstance(node, ast.stmt):  # an inner statement comes after its outer one
                    for line in range(node.lineno, (node.end_lineno or 0) + 1):
                        self._statements[file, line] = file, node.lineno
        self.files = {code.co_filename for code in self._codes}

    def statement(self, file: str, line: int) -> SourceLine:
        """Return the first line of the statement that includes this line."""
        return self._statements.get((file, line), (file, line))

    def trace_paths(self, name: str) -> dict[tuple[bool, ...], PathTrace]:
        """Return a method's paths that accept calls, by the results of their branches."""
        traces = {}
        for run in branches.list_successful_calls(
            branches.find_execution_paths(self._layout, name, trial=True)
        ):
            trace = traces[tuple(run.decisions)] = PathTrace(self._layout, run, self._codes)
            trace.run(name)
        return traces
