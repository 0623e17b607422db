"""Finds the unsigned differences that reject a sample call which plain Python would accept.

Such a sample runs again with negative differences. A balance check stays silent, because its
negative result cannot be stored, paid or returned, or else has no use at all. Where the caller
chooses the subtracted amount, the code must also show that it expects a negative result.
"""

from __future__ import annotations

import ast
import sys
import traceback
from collections import defaultdict
from collections.abc import Hashable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from grail.contract.app_class.utxo_classes import get_hinted_coin_classes
from grail.contract.checks.draws import Genes
from grail.contract.checks.sample_runs import REJECTED, PythonRun, run_as_python
from grail.contract.checks.samples import Sample, SampledApp, SampleGenerator
from grail.contract.checks.source_index import walk_source
from grail.contract.compiled.description import Method
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.datatypes.signed.parameter import MessageType
from grail.contract.datatypes.values import Number, Wide
from grail.contract.execution.app_cache import SourceLine
from grail.contract.execution.function_syntax import list_messages
from grail.contract.execution.plain import numbers
from grail.contract.language.doubts import Doubt
from grail.contract.language.failed_operation import BELOW_ZERO
from grail.zk import location

_MAX_SAMPLES = 12
"""So many samples of each line run again."""

_MAX_VARIED = 3
"""So many of them also run with other arguments, which costs most."""

_MIN_DISTINCT = 4
"""An operand with so many values is computed from an argument. A sample's map has fewer entries."""


class _Underflow(NamedTuple):
    sample: Sample
    genes: Genes
    run: PythonRun


@dataclass(frozen=True)
class _Subtraction:
    """Lets the author's differences go below zero. The SDK's own, as in a payment, still reject."""

    line: SourceLine
    replacement: int | None = None
    """What the negative differences of that line give in place of their values."""

    def __call__(self, difference: int) -> int | None:
        frames = (frame for frame, _ in traceback.walk_stack(sys._getframe(1)))  # noqa: SLF001 -- `inspect.stack()` is slow
        caller = next(frame for frame in frames if frame.f_globals is not vars(numbers))
        if location.is_language_frame(caller):
            return None
        is_replaced = self.replacement is not None and location.find_app_line() == self.line
        return self.replacement if is_replaced else difference


class UnderflowSearch:
    """Collects the samples of one method that underflow, and judges their lines."""

    def __init__(self, app: SampledApp, method: Method, samples: SampleGenerator) -> None:
        self._app = app
        self._method = method
        self._samples = samples
        paths = (path for path in method.paths if isinstance(path, ExecutionPath))
        claims = (claim for path in paths for claim in path.claims)
        self._lines = [(claim.file, claim.line) for claim in claims if claim.message == BELOW_ZERO]
        self._underflows = defaultdict[SourceLine, list[_Underflow]](list)

    def add(self, sample: Sample, genes: Genes, run: PythonRun) -> None:
        """Keep a sample if a difference has rejected it."""
        if run.is_underflow and len(kept := self._underflows[run.lines[0]]) < _MAX_SAMPLES:
            kept.append(_Underflow(sample, genes, run))

    def run(self) -> int:
        """Return the mistaken lines as a bit mask, which stays valid in a cache when lines move."""
        return sum(
            1 << self._lines.index(line)
            for line, underflows in self._underflows.items()
            if line in self._lines
            and self._is_mistake(underflows)
            and not self._is_declared(line)
            and not self._is_deadline_check(line)
        )

    def list_warnings(self, mask: int) -> list[Doubt]:
        """Return a warning for each line in a result of `run`."""
        return [
            Doubt(
                line,
                "this difference is unsigned, so it rejects the call if it is below zero, although "
                "Python would compute a valid result",
                "write `I64(a) - b` for `a - b`; or `U64(a - b)` if it must never be negative",
            )
            for index, line in enumerate(self._lines)
            if mask >> index & 1
        ]

    def _is_mistake(self, underflows: list[_Underflow]) -> bool:
        varied_count = 0
        for underflow in underflows:
            with suppress(Exception):  # then Python has no valid result either
                if varied_count < _MAX_VARIED and self._has_valid_use(underflow):
                    varied_count += 1
                    if self._is_reachable(underflow):
                        return True
        return False

    def _has_valid_use(self, underflow: _Underflow) -> bool:
        """Return whether Python accepts the call, and the difference matters to it."""
        line = underflow.run.lines[0]

        def run_with(replacement: int | None) -> PythonRun:
            subtraction = _Subtraction(line, replacement)
            return run_as_python(self._app, self._method, underflow.sample, subtraction)

        python_run = run_with(None)
        if REJECTED in python_run.result:
            return False
        others = (run_with(value).result for value in (0, 1, 1 << 62))
        return self._is_in_text(line) or any(result != python_run.result for result in others)

    def _walk_file(self, file: str) -> Iterator[ast.AST]:
        for function in self._app.plain.layout.code.functions:
            if function.__code__.co_filename == file:
                yield from walk_source(function)

    def _is_in_text(self, line: SourceLine) -> bool:
        """Return whether a line subtracts inside a message, which changes no result."""
        return any(
            isinstance(part, ast.BinOp) and isinstance(part.op, ast.Sub) and part.lineno == line[1]
            for node in self._walk_file(line[0])
            for text in ([node] if isinstance(node, ast.JoinedStr) else list_messages(node))
            for part in ast.walk(text)
        )

    def _is_declared(self, line: SourceLine) -> bool:
        """Return whether a line has `U64(a) - b`, which says that the result is never negative."""
        for node in self._walk_file(line[0]):
            match node:
                case ast.BinOp(ast.Call(ast.Name(name) | ast.Attribute(attr=name)), ast.Sub()):
                    if node.lineno == line[1] and name in {Number.__name__, Wide.__name__}:
                        return True
        return False

    def _is_deadline_check(self, line: SourceLine) -> bool:
        """Return whether a rule caps `deadline - tx.height`, which also rejects a past deadline."""
        for node in self._walk_file(line[0]):
            match _find_capped_value(node):
                case ast.BinOp(_, ast.Sub(), ast.Attribute(attr="height")) as difference:
                    if difference.lineno == line[1]:
                        return True
        return False

    def _is_reachable(self, underflow: _Underflow) -> bool:
        """Return whether an argument decides one operand alone, or time raises the right one.

        Other underflows may need a state that no calls lead to, such as a fee above 100%.
        """
        sample = underflow.sample
        later = {h: sample._replace(height=h) for h in (sample.height, sample.height + 10**6)}
        match [*self._map_operands(underflow, later).values()]:
            case [(left, right), (later_left, later_right)]:
                if later_left == left and later_right > right:
                    return True
        for variants in self._iter_variants(underflow.genes):
            operands = self._map_operands(underflow, variants)
            fixed, moved = sorted(map(set, zip(*operands.values(), strict=True)), key=len)
            is_argument = len(moved) > 1 and moved == set(operands)
            if len(fixed) == 1 and (is_argument or len(moved) >= _MIN_DISTINCT):
                is_taken = len({left for left, _ in operands.values()}) == 1
                line = underflow.run.lines[0]
                if not (is_taken and self._is_balance_check(line, is_argument=is_argument)):
                    return True
        return False

    def _is_balance_check(self, line: SourceLine, *, is_argument: bool) -> bool:
        """Return whether a line takes an amount from a balance, and no use expects a sign."""
        for function in self._app.plain.layout.code.functions:
            nodes = list(walk_source(function)) if function.__code__.co_filename == line[0] else []
            for node in nodes:
                match node:
                    case ast.BinOp(left, ast.Sub()) if node.lineno == line[1]:
                        is_formula = isinstance(left, ast.Constant) and not is_argument
                        if is_formula or _expects_sign(node, nodes):
                            return False
                    case ast.AugAssign(target, ast.Sub()) if node.lineno == line[1]:
                        if _expects_sign(target, nodes):
                            return False
        return not self._is_in_text(line)

    def _iter_variants(self, genes: Genes) -> Iterator[dict[int, Sample]]:
        """Yield, for each number among the arguments, the samples that differ only in it."""
        for name, (class_, value) in genes.items():
            if class_ in (Number, Wide) and self._is_argument(name):
                others = {*range(4), *range(value, value + 4), *(value * n // 4 for n in range(8))}
                yield {n: self._samples.call(genes | {name: (class_, n)}) for n in sorted(others)}

    def _is_argument(self, gene: Hashable) -> bool:
        """The caller does not choose the fields of a coin, or of a message that is signed."""
        match gene:
            case ("@argument", str(name)):
                hint = self._app.plain.methods[self._method.name].types[name]
                return not (isinstance(hint, MessageType) or get_hinted_coin_classes(hint))
            case (parent, *_):
                return self._is_argument(parent)
        return False

    def _map_operands(
        self, underflow: _Underflow, samples: dict[int, Sample]
    ) -> dict[int, tuple[int, int]]:
        """Return the operands of the same subtraction, for the samples that it rejects too."""
        runs = {key: run_as_python(self._app, self._method, each) for key, each in samples.items()}
        shape = underflow.run.shape
        return {key: run.hint for key, run in runs.items() if run.shape == shape and run.hint}


def _find_capped_value(node: ast.AST) -> ast.expr | None:
    """Return `value` if the node is a rule such as `assert value <= limit`."""
    match node:
        case ast.Assert(test) | ast.Call(ast.Attribute(attr="require"), [test, *_]):
            match test:
                case ast.Compare(value, [ast.Lt() | ast.LtE()]):
                    return value
    return None


def _expects_sign(difference: ast.expr, nodes: list[ast.AST]) -> bool:
    """Return whether a function clamps a difference, tests its sign, or caps it."""
    names = {ast.unparse(difference)}
    uses = list(filter(None, map(_find_capped_value, nodes)))
    for node in nodes:
        match node:
            case ast.Assign([target], value) | ast.AnnAssign(target, _, ast.expr() as value):
                if difference in ast.walk(value):
                    names.add(ast.unparse(target))
            case ast.Call(ast.Name("max" | "abs"), arguments):
                uses += arguments
            case ast.Compare(use, [ast.Lt() | ast.LtE() | ast.Gt() | ast.GtE()], [ast.Constant(0)]):
                uses.append(use)
            case ast.If(ast.Compare(use, [ast.Lt()], [floor]), [ast.Assign(_, result)]):
                if ast.dump(floor) == ast.dump(result):
                    uses.append(use)
    return any(ast.unparse(part) in names for use in uses for part in ast.walk(use))
