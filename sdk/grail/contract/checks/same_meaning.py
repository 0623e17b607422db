"""The compiler's last check: an app's circuits do what its Python does, on sample calls.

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

from grail.contract.checks.draws import Genes, Hint
from grail.contract.checks.reach import Reach
from grail.contract.checks.sample_runs import REFUSED, Ending, PythonRun, by_circuit, by_python
from grail.contract.checks.samples import Sample, SampledApp, Samples
from grail.contract.description import Description, Method
from grail.contract.held import place
from grail.contract.key_cache import Cache
from grail.contract.language.edition import Correction
from grail.contract.plain.app import PlainApp
from grail.contract.traced.call import TracedCall
from grail.contract.traced.other_apps import Compiled
from grail.errors import InvalidInput
from grail.zk.refusal_kinds import names_a_bound_twice

FIRST_SAMPLES = 16
"""Number of random samples of each method."""

MAX_SAMPLES = 400
"""Maximum number of samples that Python runs for each method."""

MAX_WORK = 100_000
"""Once the circuits of a method have run this many constraints, they run no further sample.

A merged method gets twice as many for its sides, and both budgets once more for their pairs.
"""

_PATIENCE = 40
"""The search ends after so many samples in a row that reach nothing new."""

_RUN = 1_000
"""The work around one run of a circuit, in constraints."""

_LEAST_CALLS, _LEAST_ACCEPTED = 3, 4


class MeaningDiffers(InvalidInput):
    """A method's circuits do not do what its Python does."""


class Compared(NamedTuple):
    """How many samples of a method ran in both ways, and what none of them has reached."""

    calls: int
    missed: Sequence[str]


results: WeakKeyDictionary[type, dict[object, Mapping[str, Compared]]] = WeakKeyDictionary()
"""What `check` has found for each class, by the hash of its description and by method."""


def check(compiled: Compiled, runs: Mapping[str, Sequence[TracedCall]]) -> None:
    """Raise `MeaningDiffers` if a method's circuits and its Python disagree about a sample call.

    The execution paths of `compiled` are trials, and `runs` has their traces.
    """
    if Correction.SAME_MEANING.applies:
        about = compiled.description.compiled.bundle.about
        results.setdefault(compiled.layout.app, {})[about] = _compared(compiled, runs)


def unreached(app: type, described: Description) -> list[tuple[str, str]]:
    """Return what the samples of a compiled class have missed, each after its method's name."""
    methods = results.get(app, {}).get(described.compiled.bundle.about, {})
    return [(name, what) for name, each in methods.items() for what in each.missed]


def _compared(compiled: Compiled, runs: Mapping[str, Sequence[TracedCall]]) -> dict[str, Compared]:
    app, tried = compiled.layout.app, compiled.description
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # the app's own warnings would tell of made-up calls
        try:
            sampled = SampledApp(compiled)
        except Exception as error:  # noqa: BLE001 -- such as a constant that refuses to be copied
            return {app.__name__: Compared(0, [_without_python(error)])}
        methods = (each for each in tried.methods.values() if each.name in sampled.plain.methods)
        searches = {each.name: _Search(sampled, each, runs[each.name]) for each in methods}
        # These circuits may have been compared with this code, and these very results, before.
        first = [[(t.sample[:5], t.python.ending) for t in s.first] for s in searches.values()]
        about = tried.compiled.bundle.about, sampled.plain.rules.code, first, MAX_SAMPLES, MAX_WORK
        key = f"{hashlib.sha256(repr(about).encode()).hexdigest()}.reach"
        if (stored := Cache().load(key)) is None:
            stored = b" ".join(b"%x:%x" % each.run() for each in searches.values())
            Cache().store(key, stored)
    return {
        name: search.result(*(int(each, 16) for each in numbers.split(b":")))
        for (name, search), numbers in zip(searches.items(), stored.split(), strict=True)
    }


def _without_python(error: Exception) -> str:
    return f"any call, since Python cannot run it: {error!s:.200}"


class _Hashes(dict[int, tuple[int, ...]]):
    """As an app's `preimages`, it gets every hash."""

    def __contains__(self, _: object) -> bool:
        return True


@dataclass
class _Tried:
    """A sample that Python has run. `hints` lead to other goals. It was changed `uses` times."""

    sample: Sample
    genes: Genes
    python: PythonRun
    hashes: Sequence[int]
    hints: list[tuple[int, Hint]] = field(default_factory=list)
    uses: int = 0

    @property
    def is_refused(self) -> bool:
        return REFUSED in self.python.ending


class _Search:
    """The samples of one method."""

    def __init__(self, app: SampledApp, method: Method, runs: Sequence[TracedCall]) -> None:
        self._app, self._method, self._samples = app, method, Samples(app, method)
        self._reach = Reach(method, [run.merged for run in runs], self._samples.draws.texts)
        self._work, self._seeks_pairs = MAX_WORK * (1 + self._reach.merges), False
        self._error, self._drawn, self._calls, self._accepted = "", 0, 0, 0
        self._idle: dict[object, int] = {}
        """For each way to end, how often its circuit has run since it last reached anything new."""
        self._kept: list[_Tried] = []
        self.first = [*filter(None, (self._in_python({}) for _ in range(FIRST_SAMPLES)))]

    def run(self) -> tuple[int, int]:
        """Return the number of compared calls, and the goals that they reached."""
        tried, reach = [*self.first, *self._until_accepted()], self._reach
        accepted = [each for each in tried if not each.is_refused]
        refused = sorted((n for n in tried if n.is_refused), key=self._depth, reverse=True)
        for each in (*accepted[:2], *refused, *accepted[2:]):
            self._compare(each)
        self._search(lambda: bool(reach.open) or self._accepted < _LEAST_ACCEPTED)
        if reach.merges:
            self._seeks_pairs, self._work = True, max(self._work, 0) + MAX_WORK
            self._drawn = 0
            self._search(lambda: True)
        return self._calls, reach.reached

    def _search(self, is_needed: Callable[[], bool]) -> None:
        idle = 0
        while self._kept and self._has_work and self._drawn < MAX_SAMPLES and is_needed():
            child = self._changed(self._promising())
            idle = 0 if child and self._compare(child) else idle + 1
            if idle >= _PATIENCE * (1 + self._reach.merges):
                return

    def result(self, calls: int, reached: int) -> Compared:
        """Describe what `run` has returned."""
        self._reach.reached = reached
        return Compared(calls, self._reach.missed() if calls else [self._error])

    @property
    def _has_work(self) -> bool:
        return self._work > 0 or self._calls < _LEAST_CALLS

    def _in_python(self, kept: Genes) -> _Tried | None:
        hashes = self._app.plain.preimages = _Hashes()
        self._drawn += 1
        try:
            sample = self._samples.call(kept)
            python = by_python(self._app, self._method, sample)
        except Exception as error:  # noqa: BLE001 -- only the circuit can run it, so nothing differs
            self._error = _without_python(error)
            return None
        return _Tried(sample, self._samples.draws.genes, python, [*hashes])

    def _depth(self, tried: _Tried) -> int:
        """Return how far into the method a refused call has come."""
        return max(self._reach.depths.get(line, 0) for line in tried.python.lines)

    def _until_accepted(self) -> Iterator[_Tried]:
        """Change the sample that comes furthest, until Python accepts one."""
        if not self.first or not all(each.is_refused for each in self.first):
            return
        best = max(self.first, key=self._depth)
        while best.is_refused and self._drawn < MAX_SAMPLES * 3 // 4:
            if child := self._changed(best):
                yield child
                if not child.is_refused or self._depth(child) >= self._depth(best):
                    best = child

    def _promising(self) -> _Tried:
        """Choose a sample that is close to an open goal, and has not been changed often."""
        open_, recent = self._reach.open, self._kept[-32:]

        def weight(each: _Tried) -> float:
            is_close = any(goal & open_ for goal, _ in each.hints)
            return (1 + 8 * is_close) * (1 if each.is_refused else 3) / (4 + each.uses)

        return self._samples.draws.random.choices(recent, [*map(weight, recent)])[0]

    def _changed(self, parent: _Tried) -> _Tried | None:
        parent.uses += 1
        open_ = self._reach.open
        hints = [hint for goal, hint in parent.hints if goal & open_]
        hints = hints or [hint for _, hint in parent.hints]
        if parent.python.hint is not None:
            hints += [parent.python.hint] * (1 + len(hints))
        return self._in_python(self._samples.draws.changed(parent.genes, hints, parent.hashes))

    def _is_due(self, tried: _Tried) -> bool:
        """Return whether the circuits may show anything that they have not shown yet."""
        reach, idle = self._reach, self._idle.get(tried.python.shape)
        if idle is None or (not tried.is_refused and self._accepted < _LEAST_ACCEPTED):
            return True
        if self._seeks_pairs:
            return idle < 24
        return bool(reach.open & reach.sides) and idle < (2 if tried.is_refused else 8) * (
            1 + reach.merges
        )

    def _compare(self, tried: _Tried) -> bool:
        """Run the circuits too, if they are due. Returns whether they reached anything new."""
        if not (self._has_work and self._is_due(tried)):
            return False
        python, circuit = tried.python, by_circuit(self._app, self._method, tried.sample)
        if not tried.is_refused and names_a_bound_twice(circuit.message):
            return False  # a dict of Python has dropped one of two equal keys, so it cannot refuse
        if circuit.ending != python.ending:
            raise _differs(
                self._app.plain, self._method, tried.sample, python.ending, circuit.ending
            )
        self._work -= _RUN + (circuit.outcome.way.own if circuit.outcome else 0)
        self._calls, self._accepted = self._calls + 1, self._accepted + (not tried.is_refused)
        is_new, tried.hints = self._reach.note(circuit, pairs=self._seeks_pairs)
        self._idle[python.shape] = 0 if is_new else self._idle.get(python.shape, 0) + 1
        if is_new:
            self._kept.append(tried)
        return is_new


def _differs(
    plain: PlainApp, method: Method, sample: Sample, python: Ending, circuit: Ending
) -> InvalidInput:
    if REFUSED in python or REFUSED in circuit:
        accepts, refuses = ("Python", "its circuit")[:: 1 if REFUSED in circuit else -1]
        what = f"{accepts} accepts a call that {refuses} refuses"
    else:
        subject = next(s for s in (*python, *circuit) if python.get(s) != circuit.get(s))
        one, other = (f"{each.get(subject)!r:.80}" for each in (python, circuit))
        what = f"for {subject}, Python computes {one}, and its circuit {other}"
    numbers = dict(zip(plain.kinds[0].names, sample.pool.fields, strict=True)) | {
        name: given for name, given in sample.arguments.items() if isinstance(given, int)
    }
    given = ", ".join(f"{n} = {v:,}" for n, v in numbers.items() if v < 1 << 60 and n[0] != "_")
    return MeaningDiffers(
        f"{place(plain.methods[method.name].function)}: {method.name} would not be compiled as it "
        f"is written: {what}, with {given:.400}",
        hint="a method must give the same result each time, and must not ask what type a value "
        "has: see docs/apps.md for the Python that works. If this one is such a method, the fault "
        "is ours: please report it",
    )
