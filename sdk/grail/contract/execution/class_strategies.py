"""Compiles a class again, with other options for all its methods, if an attempt fails.

A class gets the first attempt that works, so its id depends on the order of `CLASS_STRATEGIES`.
`branches` has the strategies for one method, which run inside each of these attempts.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import wraps
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

from grail.contract.app_class.utxo_classes import MainUtxo
from grail.contract.execution.tracer_checks.endless_loops import LoopTooLong
from grail.errors import InvalidInput, TooLarge
from grail.protocol.charms.bundle import MAX_ACTIONS


@dataclass
class CompileAttempt:
    """One attempt to compile a class: its options, and what its traces have found."""

    app: type[MainUtxo]
    merges_all: bool = False
    is_last: bool = False
    """Whether methods get `MergePlan.is_last_attempt`."""
    forks_more: bool = False
    """Whether methods get `MergePlan.forks_formatted_operands`, and ignore unused enums."""
    has_forked: bool = False
    circuits: dict[str, int] = field(default_factory=dict)
    """The number of circuits of each action."""
    last_attempt_may_help: bool = False
    more_forks_may_help: bool = False
    has_too_many_paths: bool = False
    """Whether a method that the last attempt may help had too many paths, although it merged."""
    warning_count: int = 0
    """How many runs have warned of their length or their number."""
    trials: dict[str, Any] = field(default_factory=dict)
    """The merged trials that `branches` leaves to the attempt that merges all methods."""

    @property
    def can_merge(self) -> bool:
        """Whether merging all methods would give other circuits."""
        return self.has_forked and not self.merges_all

    def is_too_large(self, error: InvalidInput) -> bool:
        """Return whether this attempt has failed with too many circuits or bytes."""
        return isinstance(error, TooLarge) or sum(self.circuits.values()) > MAX_ACTIONS

    def make_next(self, **options: Any) -> CompileAttempt:
        """Return an attempt with these options, which keeps the choice of `forks_more`."""
        return CompileAttempt(
            self.app,
            forks_more=self.forks_more,
            more_forks_may_help=self.more_forks_may_help,
            **options,
        )


def _merge_all(failed: CompileAttempt, error: InvalidInput) -> CompileAttempt | None:
    """Merge the branches of every method, which needs fewer circuits."""
    if isinstance(error, LoopTooLong) or not (failed.can_merge and failed.is_too_large(error)):
        return None
    return failed.make_next(merges_all=True, trials=failed.trials)


def _merge_with_all_options(failed: CompileAttempt, error: InvalidInput) -> CompileAttempt | None:
    """Also merge what only `MergePlan.is_last_attempt` merges."""
    if isinstance(error, LoopTooLong) or failed.is_last or not failed.last_attempt_may_help:
        return None
    exceeds_limit = failed.is_too_large(error) or failed.has_too_many_paths
    return failed.make_next(merges_all=True, is_last=True) if exceeds_limit else None


def _fork_more(failed: CompileAttempt, _error: InvalidInput) -> CompileAttempt | None:
    """Start over, and fork where earlier attempts have merged without need."""
    return CompileAttempt(failed.app, forks_more=True) if failed.more_forks_may_help else None


CLASS_STRATEGIES = (
    _merge_all,
    _merge_with_all_options,
    _fork_more,
    _merge_all,
    _merge_with_all_options,
)
"""Each gets the latest failure, and returns the next attempt, or None if it cannot help.

Add a strategy only at the end: a class that compiled before must keep its id.
"""

_attempt: ContextVar[CompileAttempt | None] = ContextVar("attempt", default=None)

_merging_all: WeakSet[type[MainUtxo]] = WeakSet()
"""The classes whose last compilation merged all methods. Tools that trace them do the same."""

_forks_more: WeakKeyDictionary[type[MainUtxo], bool] = WeakKeyDictionary()
"""For each class that has had an attempt, whether it needed `CompileAttempt.forks_more`."""


def get_attempt(app: type[MainUtxo]) -> CompileAttempt:
    """Return the running attempt. A tool that traces single methods gets one like the latest."""
    attempt = _attempt.get()
    if attempt is not None and attempt.app is app:
        return attempt
    return CompileAttempt(app, app in _merging_all, forks_more=_forks_more.get(app, False))


def is_compiling(app: type[MainUtxo]) -> bool:
    """Return whether an attempt to compile this class is running."""
    return get_attempt(app) is _attempt.get()


def has_no_circuits(app: type[MainUtxo]) -> bool:
    """Return whether a trace of this class need not match the circuits of a compilation."""
    return not is_compiling(app) and app not in _forks_more


def can_merge(app: type[MainUtxo]) -> bool:
    """Return whether `TooLarge` would now lead to another attempt, with all methods merged."""
    return get_attempt(app).can_merge


def retry_on_failure[Result](
    compile_: Callable[[type[MainUtxo]], Result],
) -> Callable[[type[MainUtxo]], Result]:
    """Return a function that compiles a class with the first strategy that works."""

    @wraps(compile_)
    def compile_with_strategies(app: type[MainUtxo]) -> Result:
        attempt = CompileAttempt(app)
        strategies = iter(CLASS_STRATEGIES)
        while True:
            try:
                return _run_attempt(attempt, compile_)
            except InvalidInput as error:
                for strategy in strategies:
                    if next_attempt := strategy(attempt, error):
                        attempt = next_attempt
                        break
                else:
                    raise

    return compile_with_strategies


def _run_attempt[Result](
    attempt: CompileAttempt, compile_: Callable[[type[MainUtxo]], Result]
) -> Result:
    (_merging_all.add if attempt.merges_all else _merging_all.discard)(attempt.app)
    has_needed_forks = _forks_more.setdefault(attempt.app, False)
    token = _attempt.set(attempt)
    try:
        result = compile_(attempt.app)
    finally:
        _attempt.reset(token)
    # A trace without the checks of strings passes even if the class needs more forks.
    is_undecided = has_needed_forks and attempt.more_forks_may_help
    _forks_more[attempt.app] = attempt.forks_more or is_undecided
    return result
