"""The compiler's last check: differential fuzzing of an app's circuits against its Python.

The other checks look for known ways in which tracing changes a meaning. This one needs to know
none. It begins with random samples. Then, as a fuzzer does, it changes those that came somewhere
new, until both sides of each branch and rule are reached, or a budget is spent. In a merged method
it goes on while it finds new pairs of these. Python is quick, so it chooses what the circuits run.
"""

from __future__ import annotations

import hashlib
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple
from weakref import WeakKeyDictionary

from grail.contract.checks.draws import ComparisonHint, Genes
from grail.contract.checks.reach import SampleCoverage
from grail.contract.checks.sample_runs import (
    REJECTED,
    PythonRun,
    SampleResult,
    run_as_python,
    run_on_circuits,
)
from grail.contract.checks.samples import Sample, SampledApp, SampleGenerator
from grail.contract.description import Description, Method
from grail.contract.held import place
from grail.contract.key_cache import Cache
from grail.contract.language.edition import Correction
from grail.contract.plain.app import PlainApp
from grail.contract.traced.call import TracedCall
from grail.contract.traced.other_apps import CompiledClass
from grail.errors import InvalidInput
from grail.zk.refusal_kinds import is_duplicate_bound_message

FIRST_SAMPLES = 16
"""Number of random samples of each method."""

MAX_SAMPLES = 400
"""Maximum number of samples that Python runs for each method."""

MAX_WORK = 100_000
"""Once the circuits of a method have run this many constraints, they run no further sample.

A merged method gets twice as many for its sides, and both budgets once more for their pairs.
"""

_MAX_IDLE_SAMPLES = 40
"""The search ends after so many samples in a row that reach nothing new."""

_RUN_OVERHEAD = 1_000
"""The work around one run of a circuit, in constraints."""

_MIN_CALLS = 3
_MIN_ACCEPTED = 4


class MeaningDiffers(InvalidInput):
    """A method's circuits do not do what its Python does."""


class FuzzResult(NamedTuple):
    """How many samples of a method ran as both Python and circuits, and the unreached goals."""

    calls: int
    missed: Sequence[str]


results: WeakKeyDictionary[type, dict[object, Mapping[str, FuzzResult]]] = WeakKeyDictionary()
"""What `check_circuits_match_python` has found for each class, by the hash of its description and by method."""


def check_circuits_match_python(
    compiled: CompiledClass, runs: Mapping[str, Sequence[TracedCall]]
) -> None:
    """Raise `MeaningDiffers` if a method's circuits and its Python disagree about a sample call.

    The execution paths of `compiled` are trials, and `runs` has their traces.
    """
    if Correction.SAME_MEANING.applies:
        description_hash = compiled.description.compiled.bundle.about
        results.setdefault(compiled.layout.app, {})[description_hash] = _fuzz_methods(
            compiled, runs
        )


def list_unreached_goals(app: type, description: Description) -> list[tuple[str, str]]:
    """Return the method name and description of each goal that a class's samples missed."""
    methods = results.get(app, {}).get(description.compiled.bundle.about, {})
    return [(name, goal) for name, result in methods.items() for goal in result.missed]


def _fuzz_methods(
    compiled: CompiledClass, runs: Mapping[str, Sequence[TracedCall]]
) -> dict[str, FuzzResult]:
    app = compiled.layout.app
    description = compiled.description
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # the app's own warnings would tell of made-up calls
        try:
            sampled_app = SampledApp(compiled)
        except Exception as error:  # noqa: BLE001 -- such as a constant that refuses to be copied
            return {app.__name__: FuzzResult(0, [_format_python_failure(error)])}
        methods = (
            method
            for method in description.methods.values()
            if method.name in sampled_app.plain.methods
        )
        fuzzers = {
            method.name: _MethodFuzzer(sampled_app, method, runs[method.name]) for method in methods
        }
        # These circuits may have been compared with this code, and these very results, before.
        initial_results = [
            [(case.sample[:5], case.python_run.result) for case in fuzzer.first]
            for fuzzer in fuzzers.values()
        ]
        key_parts = (
            description.compiled.bundle.about,
            sampled_app.plain.rules.code,
            initial_results,
            MAX_SAMPLES,
            MAX_WORK,
        )
        key = f"{hashlib.sha256(repr(key_parts).encode()).hexdigest()}.reach"
        if (encoded_results := Cache().load(key)) is None:
            encoded_results = b" ".join(b"%x:%x" % fuzzer.run() for fuzzer in fuzzers.values())
            Cache().store(key, encoded_results)
    return {
        name: fuzzer.result(*(int(digits, 16) for digits in numbers.split(b":")))
        for (name, fuzzer), numbers in zip(fuzzers.items(), encoded_results.split(), strict=True)
    }


def _format_python_failure(error: Exception) -> str:
    return f"any call, since Python cannot run it: {error!s:.200}"


class _HashCollector(dict[int, tuple[int, ...]]):
    """Collects every hash that a call computes, when used as an app's `preimages`."""

    def __contains__(self, _: object) -> bool:
        return True


@dataclass
class _FuzzCase:
    """A sample that Python has run, with hints toward other goals and a count of its mutations."""

    sample: Sample
    genes: Genes
    python_run: PythonRun
    hashes: Sequence[int]
    hints: list[tuple[int, ComparisonHint]] = field(default_factory=list)
    mutation_count: int = 0

    @property
    def is_rejected(self) -> bool:
        return REJECTED in self.python_run.result


class _MethodFuzzer:
    """Generates, mutates and compares the samples of one method."""

    def __init__(self, app: SampledApp, method: Method, runs: Sequence[TracedCall]) -> None:
        self._app = app
        self._method = method
        self._samples = SampleGenerator(app, method)
        self._coverage = SampleCoverage(
            method, [run.merged for run in runs], self._samples.draws.strings
        )
        self._budget = MAX_WORK * (1 + self._coverage.has_merged_branches)
        self._seeks_pairs = False
        self._error = ""
        self._sample_count = 0
        self._call_count = 0
        self._accepted_count = 0
        self._idle_counts: dict[object, int] = {}
        """For each way to end, how often its circuit has run since it last reached anything new."""
        self._corpus: list[_FuzzCase] = []
        self.first = [*filter(None, (self._run_new_sample({}) for _ in range(FIRST_SAMPLES)))]

    def run(self) -> tuple[int, int]:
        """Return the number of compared calls, and the goals that they reached."""
        cases = [*self.first, *self._mutate_until_accepted()]
        coverage = self._coverage
        accepted = [case for case in cases if not case.is_rejected]
        rejected = sorted(
            (case for case in cases if case.is_rejected),
            key=self._measure_rejection_depth,
            reverse=True,
        )
        for case in (*accepted[:2], *rejected, *accepted[2:]):
            self._compare_with_circuits(case)
        self._fuzz_while(lambda: bool(coverage.open) or self._accepted_count < _MIN_ACCEPTED)
        if coverage.has_merged_branches:
            self._seeks_pairs, self._budget = True, max(self._budget, 0) + MAX_WORK
            self._sample_count = 0
            self._fuzz_while(lambda: True)
        return self._call_count, coverage.reached

    def _fuzz_while(self, is_needed: Callable[[], bool]) -> None:
        idle_count = 0
        while (
            self._corpus and self._has_budget and self._sample_count < MAX_SAMPLES and is_needed()
        ):
            child = self._mutate_case(self._choose_case_to_mutate())
            idle_count = 0 if child and self._compare_with_circuits(child) else idle_count + 1
            if idle_count >= _MAX_IDLE_SAMPLES * (1 + self._coverage.has_merged_branches):
                return

    def result(self, calls: int, reached: int) -> FuzzResult:
        """Describe what `run` has returned."""
        self._coverage.reached = reached
        return FuzzResult(
            calls, self._coverage.describe_unreached_goals() if calls else [self._error]
        )

    @property
    def _has_budget(self) -> bool:
        return self._budget > 0 or self._call_count < _MIN_CALLS

    def _run_new_sample(self, fixed_genes: Genes) -> _FuzzCase | None:
        hashes = self._app.plain.preimages = _HashCollector()
        self._sample_count += 1
        try:
            sample = self._samples.call(fixed_genes)
            python_run = run_as_python(self._app, self._method, sample)
        except Exception as error:  # noqa: BLE001 -- only the circuit can run it, so nothing differs
            self._error = _format_python_failure(error)
            return None
        return _FuzzCase(sample, self._samples.draws.genes, python_run, [*hashes])

    def _measure_rejection_depth(self, case: _FuzzCase) -> int:
        """Return how far into the method a rejected call got, in constraints."""
        return max(self._coverage.depths.get(line, 0) for line in case.python_run.lines)

    def _mutate_until_accepted(self) -> Iterator[_FuzzCase]:
        """Mutate the sample that gets furthest, until Python accepts one."""
        if not self.first or not all(case.is_rejected for case in self.first):
            return
        best = max(self.first, key=self._measure_rejection_depth)
        while best.is_rejected and self._sample_count < MAX_SAMPLES * 3 // 4:
            if child := self._mutate_case(best):
                yield child
                if not child.is_rejected or self._measure_rejection_depth(
                    child
                ) >= self._measure_rejection_depth(best):
                    best = child

    def _choose_case_to_mutate(self) -> _FuzzCase:
        """Choose a sample that is close to an unreached goal and has not been mutated often."""
        unreached_goals = self._coverage.open
        recent = self._corpus[-32:]

        def weigh_case(case: _FuzzCase) -> float:
            is_close = any(goal & unreached_goals for goal, _ in case.hints)
            return (1 + 8 * is_close) * (1 if case.is_rejected else 3) / (4 + case.mutation_count)

        return self._samples.draws.random.choices(recent, [*map(weigh_case, recent)])[0]

    def _mutate_case(self, parent: _FuzzCase) -> _FuzzCase | None:
        parent.mutation_count += 1
        unreached_goals = self._coverage.open
        hints = [hint for goal, hint in parent.hints if goal & unreached_goals]
        hints = hints or [hint for _, hint in parent.hints]
        if parent.python_run.hint is not None:
            hints += [parent.python_run.hint] * (1 + len(hints))
        return self._run_new_sample(
            self._samples.draws.mutate_genes(parent.genes, hints, parent.hashes)
        )

    def _should_run_circuits(self, case: _FuzzCase) -> bool:
        """Return whether running this sample on the circuits may reach a new goal."""
        coverage = self._coverage
        idle_count = self._idle_counts.get(case.python_run.shape)
        if idle_count is None or (not case.is_rejected and self._accepted_count < _MIN_ACCEPTED):
            return True
        if self._seeks_pairs:
            return idle_count < 24
        return bool(coverage.open & coverage.branch_goals) and idle_count < (
            2 if case.is_rejected else 8
        ) * (1 + coverage.has_merged_branches)

    def _compare_with_circuits(self, case: _FuzzCase) -> bool:
        """Run the circuits too, if that is worthwhile. Returns whether coverage grew."""
        if not (self._has_budget and self._should_run_circuits(case)):
            return False
        python_run = case.python_run
        circuit_run = run_on_circuits(self._app, self._method, case.sample)
        if not case.is_rejected and is_duplicate_bound_message(circuit_run.message):
            return False  # a dict of Python has dropped one of two equal keys, so it cannot refuse
        if circuit_run.result != python_run.result:
            raise _make_mismatch_error(
                self._app.plain, self._method, case.sample, python_run.result, circuit_run.result
            )
        self._budget -= _RUN_OVERHEAD + (circuit_run.outcome.way.own if circuit_run.outcome else 0)
        self._call_count, self._accepted_count = (
            self._call_count + 1,
            self._accepted_count + (not case.is_rejected),
        )
        is_new, case.hints = self._coverage.note(circuit_run, count_pairs=self._seeks_pairs)
        self._idle_counts[python_run.shape] = (
            0 if is_new else self._idle_counts.get(python_run.shape, 0) + 1
        )
        if is_new:
            self._corpus.append(case)
        return is_new


def _make_mismatch_error(
    plain: PlainApp, method: Method, sample: Sample, python: SampleResult, circuit: SampleResult
) -> InvalidInput:
    if REJECTED in python or REJECTED in circuit:
        accepting_side, rejecting_side = ("Python", "its circuit")[
            :: 1 if REJECTED in circuit else -1
        ]
        difference = f"{accepting_side} accepts a call that {rejecting_side} refuses"
    else:
        subject = next(s for s in (*python, *circuit) if python.get(s) != circuit.get(s))
        python_value, circuit_value = (
            f"{result.get(subject)!r:.80}" for result in (python, circuit)
        )
        difference = (
            f"for {subject}, Python computes {python_value}, and its circuit {circuit_value}"
        )
    numbers = dict(zip(plain.kinds[0].names, sample.pool.fields, strict=True)) | {
        name: value for name, value in sample.arguments.items() if isinstance(value, int)
    }
    inputs_text = ", ".join(
        f"{n} = {v:,}" for n, v in numbers.items() if v < 1 << 60 and n[0] != "_"
    )
    return MeaningDiffers(
        f"{place(plain.methods[method.name].function)}: {method.name} would not be compiled as it "
        f"is written: {difference}, with {inputs_text:.400}",
        hint="a method must give the same result each time, and must not ask what type a value "
        "has: see docs/apps.md for the Python that works. If this one is such a method, the fault "
        "is ours: please report it",
    )
