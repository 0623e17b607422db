"""Finds a limit that a large class exceeds, in a fraction of the time of a compilation.

The compiler forks before it merges, and begins with the shortest lists, because ids depend on that
order. A forecast makes no id. So it traces each action once: merged, and with its longest lists.
Forking may succeed where merging fails, so it confirms a method's error before it raises it.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.parameters import iter_parameters
from grail.contract.app_class.utxo_classes import get_actions
from grail.contract.checks import limits, size_bounds
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.contract.datatypes.declarations.methods import locate_method
from grail.contract.datatypes.maps.journal import MapShape
from grail.contract.datatypes.maps.recorder import build_journal
from grail.contract.execution import branches
from grail.contract.execution.branches import TracedPaths, list_successful_calls
from grail.contract.execution.merging.plan import plans_by_layout
from grail.contract.execution.traced.call import TracedCall
from grail.contract.reflection import source
from grail.display.progress import Step
from grail.errors import InvalidInput, TooLarge
from grail.protocol.charms.bundle import MAX_ACTIONS

_LIMITED_OPERATIONS = frozenset(
    {"emit", "open", "close", "collect", "to", "hash", "sha256", "call", "swap", "deploy"}
)
"""The names in an app's source that may fill the journal, fork, or take megabytes."""


def _iter_names(tree: ast.AST) -> Iterator[str]:
    for node in ast.walk(tree):
        match node:
            case ast.Name(id=name) | ast.Attribute(attr=name) | ast.keyword(arg=str(name)):
                yield name


class Usage(NamedTuple):
    """What an action adds to its app's totals, for one length of its lists."""

    path_count: int
    has_entries: bool
    size: size_bounds.CircuitSize

    @classmethod
    def from_paths(cls, paths: TracedPaths) -> Usage:
        """Measure the trials of an action."""
        calls = list_successful_calls(paths)
        has_entries = any(call.recorder.entries for call in calls)
        return cls(len(calls), has_entries, size_bounds.bound_size(paths))


class LimitForecast:
    """One forecast. It changes the plans of its layout, which must serve no compilation."""

    def __init__(self, layout: Layout, maps: Sequence[MapShape], show_step: Step) -> None:
        self._show_step = show_step
        self._layout = layout
        self._maps = maps
        self._actions = {DEPLOY: layout.app.start, **get_actions(layout.app)}
        self._length_counts = {name: self._count_lengths(name) for name in self._actions}
        self._usages: dict[str, list[Usage]] = {name: [] for name in self._actions}
        self._untraced = {name: list(range(count)) for name, count in self._length_counts.items()}
        """For each action, the values of `Layout.length_rank` that are left."""

    def run(self) -> None:
        """Raise `InvalidInput` or `TooLarge` for the first limit that the class exceeds."""
        self._trace_likely_causes()
        if self._may_exceed_totals():
            for name, ranks in self._untraced.items():
                while ranks:
                    self._trace_next_length(name)
            self._check_totals(is_short=self._has_journal())

    def _trace_likely_causes(self) -> None:
        # The budget may run out, so the likeliest causes come first.
        suspects = filter(self._may_approach_limit, self._actions)
        for name in sorted(suspects, key=self._length_counts.__getitem__, reverse=True):
            while self._untraced[name] and not self._count_paths(name):
                self._trace_next_length(name)  # a rule may reject the longest lists

    def _may_approach_limit(self, action: str) -> bool:
        """Return False for an action that only computes. Those are slow to trace, and they fit."""
        code = self._layout.code
        if self._length_counts[action] > 1 or self._layout.forms or code.has_dynamic_lookup:
            return True
        limited_names = _LIMITED_OPERATIONS | {shape.name for shape in self._maps}
        functions = code.find_called_functions("start" if action == DEPLOY else action, "before")
        trees = map(source.parse_function, functions)
        return any(tree is None or limited_names.intersection(_iter_names(tree)) for tree in trees)

    def _count_lengths(self, action: str) -> int:
        hints = [hint for _, hint in iter_parameters(self._actions[action], self._layout.app)]
        return max((len(hint.lengths) for hint in hints if isinstance(hint, ListType)), default=1)

    def _trace_next_length(self, action: str) -> None:
        self._layout.length_rank = self._untraced[action].pop(0)
        self._usages[action].append(self._measure_usage(action))
        self._check_totals(is_short=True)  # an action that is not traced yet may emit events

    def _measure_usage(self, action: str) -> Usage:
        self._show_step(f"check the limits of {self._layout.app.__name__}: trace {action}")
        return Usage.from_paths(self._trace(action))

    def _trace(self, name: str) -> TracedPaths:
        """Trace a method merged. If that fails, search as the compiler does, and raise as it."""
        layout = self._layout
        paths: TracedPaths = []
        branches.enable_merging(layout, name)
        try:
            paths = branches.find_execution_paths(layout, name, trial=True)
            self._check_calls(name, list_successful_calls(paths))
        except InvalidInput:
            del plans_by_layout[layout][name]
            if paths and self._exceeds_limit_if_forked(name, list_successful_calls(paths)[0]):
                raise
            if branches.must_merge(layout, name):
                raise
        else:
            return paths
        paths = branches.find_execution_paths(layout, name, trial=True)
        self._check_calls(name, list_successful_calls(paths))
        return paths

    def _exceeds_limit_if_forked(self, name: str, merged_call: TracedCall) -> bool:
        """Try one forked path. That usually confirms an error, and saves tracing all others."""
        if self._layout.enums or merged_call.answered:
            return False  # such a method never forks, or has a search for its number of escrows
        call = TracedCall(self._layout, branches.TrialFacts(), trial=True)
        try:
            call.run(name)
        except Exception:  # noqa: BLE001 -- the compiler's search tells what the app's error means
            return False
        try:
            self._check_calls(name, [call])
        except InvalidInput:
            return True
        return False

    def _check_calls(self, name: str, calls: Sequence[TracedCall]) -> None:
        """Raise `InvalidInput` if one call of an action writes, pays or opens too much."""
        runs = [(f"{locate_method(self._actions[name])}: {name}", call.recorder) for call in calls]
        build_journal(self._maps, runs, len(self._layout.main_kind.fields))
        limits.check_execution_paths(self._layout.app, self._actions, {name: calls})

    def _check_totals(self, *, is_short: bool) -> None:
        app = self._layout.app
        sizes = {
            name: size_bounds.add_sizes(usage.size for usage in usages)
            for name, usages in self._usages.items()
        }
        size_bounds.check_sizes(app, self._actions, sizes, is_short=is_short)
        if not any(self._untraced.values()):  # the error states the number of paths
            try:
                limits.check_path_count(app, {name: self._count_paths(name) for name in sizes})
            except InvalidInput as error:
                # The compiler's attempt has counted one length only. This type makes it retry.
                raise TooLarge(*error.args, hint=error.hint) from None

    def _count_paths(self, action: str) -> int:
        return sum(usage.path_count for usage in self._usages[action])

    def _may_exceed_totals(self) -> bool:
        """Return whether the class would exceed a limit if all lists were the longest."""
        assumed: list[Usage] = []
        for name, usages in self._usages.items():
            assumed += usages * (1 + len(self._untraced[name]))
        size = size_bounds.add_sizes(usage.size for usage in assumed)
        excess = size_bounds.describe_excess(size, is_short=self._has_journal())
        skipped_count = sum(not usages for usages in self._usages.values())
        path_count = sum(usage.path_count for usage in assumed) + skipped_count
        return bool(excess) or path_count > MAX_ACTIONS

    def _has_journal(self) -> bool:
        usages = (usage for usages in self._usages.values() for usage in usages)
        return bool(self._maps) or any(usage.has_entries for usage in usages)
