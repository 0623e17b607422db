"""Finds out whether a large class needs a closer check at a simulated deploy.

A survey makes the traces of a forecast, with probes for dead rules, and then briefly traces the
other methods. It reports no error itself: a plain forecast or the compiler's own trace does.

The method cache has the result of each method that showed no mistake, with the work that it took.
A survey adds up the totals and the work again, so the cache cannot change its verdict.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from enum import Enum, auto

from grail.contract.app_class.call import DEPLOY, STATE
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.method_cache import MethodCache
from grail.contract.app_class.utxo_classes import get_view_methods
from grail.contract.checks import dead_rules, size_bounds
from grail.contract.checks.budget import OutOfBudget, limit_work
from grail.contract.checks.limit_forecast import LimitForecast, Usage
from grail.contract.checks.method_versions import hash_method_context
from grail.contract.checks.removal_forecast import trace_merged_or_forked
from grail.contract.checks.size_limits import list_size_limits
from grail.contract.datatypes.maps.journal import MapShape
from grail.contract.execution import branches
from grail.contract.execution.tracer_checks.observations import Observations, probe_functions
from grail.display.progress import Step

_BRIEF_SHARE = 8
"""A method that can exceed no limit gets this fraction of the budget. Some take seconds."""


class Suspicion(Enum):
    """What a class may have."""

    LIMIT = auto()
    """An error that `LimitForecast` raises."""
    MISTAKE = auto()
    """A dead rule, or a method that does not compile."""


class LimitSurvey(LimitForecast):
    """One survey. `limit_work` explains `budget` and `counts_steps`."""

    def __init__(
        self,
        layout: Layout,
        maps: Sequence[MapShape],
        show_step: Step,
        cache: MethodCache | None,
        *,
        budget: int,
        counts_steps: bool,
    ) -> None:
        super().__init__(layout, maps, show_step)
        self._cache = cache if cache and cache.class_digest else None
        self._budget_left = budget
        self._brief_budget = budget // _BRIEF_SHARE
        self._counts_steps = counts_steps
        self._suspicions: set[Suspicion] = set()

    def find_suspicions(self) -> set[Suspicion]:
        """Trace each method, as far as the budget goes."""
        try:
            self._trace_likely_causes()
        except OutOfBudget:
            return self._suspicions
        except Exception:  # noqa: BLE001 -- the forecast tells what the app's error means
            return {*self._suspicions, Suspicion.LIMIT}
        if self._may_exceed_totals():
            self._suspicions.add(Suspicion.LIMIT)
        untraced = [name for name, usages in self._usages.items() if not usages]
        self._layout.length_rank = 0
        for name in (*untraced, STATE, *get_view_methods(self._layout.app)):
            if self._budget_left > 0:
                try:
                    self._load_or_trace(name, is_brief=True)
                except Exception:  # noqa: BLE001 -- the compiler tells what the app's error means
                    return {*self._suspicions, Suspicion.MISTAKE}
        return self._suspicions

    def _measure_usage(self, action: str) -> Usage:
        usage = self._load_or_trace(action, is_brief=False)
        if self._budget_left < 0:
            raise OutOfBudget
        return usage

    def _load_or_trace(self, name: str, *, is_brief: bool) -> Usage:
        layout = self._layout
        # The trace of a shorter list continues with the plan of the longer one.
        cache = None if layout.length_rank else self._cache
        state = branches.list_forecast_inputs(layout)
        context = cache and hash_method_context(layout.code, cache, name)
        options = is_brief, self._brief_budget, self._counts_steps, list_size_limits()
        inputs = "survey", context, state, options
        if cache and (entry := cache.try_load(name, inputs)):
            work, (path_count, has_entries, size) = json.loads(entry)
            self._budget_left -= work
            return Usage(path_count, has_entries, size_bounds.CircuitSize(*size))
        usage, work, is_clean = self._trace_with_probes(name, is_brief=is_brief)
        self._budget_left -= work
        if not is_clean:
            self._suspicions.add(Suspicion.MISTAKE)
        needs_shorter_list = not is_brief and not usage.path_count
        affects_later_traces = state != branches.list_forecast_inputs(layout)
        if cache and is_clean and not needs_shorter_list and not affects_later_traces:
            cache.try_store(name, inputs, json.dumps([work, usage]).encode())
        return usage

    def _trace_with_probes(self, name: str, *, is_brief: bool) -> tuple[Usage, int, bool]:
        """Return a method's usage, its work, and whether its rules seem to have an effect."""
        layout = self._layout
        self._show_step(f"check {layout.app.__name__}: trace {name}")
        entry_points = {DEPLOY: "start", STATE: "before"}.get(name, name), "before"
        functions = layout.code.find_called_functions(*entry_points)
        budget = self._brief_budget if is_brief else self._budget_left
        try:
            with (
                probe_functions(layout, functions) as log,
                limit_work(layout.app, budget, counts_steps=self._counts_steps) as work,
            ):
                paths = trace_merged_or_forked(layout, name) if is_brief else self._trace(name)
        except OutOfBudget:
            if not is_brief:
                raise
            return Usage.from_paths([]), budget, True
        has_dead_rule = dead_rules.may_have_dead_rule(
            layout.code, functions, entry_points, Observations(log)
        )
        return Usage.from_paths(paths), work.done, not has_dead_rule
