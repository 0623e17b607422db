"""Finds the maps of a large class that remove keys, in a fraction of the time of a compilation.

In a map that removes keys, `del` makes a key absent. In any other, it only writes the empty value.
A map removes keys if the app both deletes from it and looks for its keys (`key_removal`).

Like `limit_forecast`, this makes no id, and traces each method at most once, with merged branches.
It serves runs as plain Python. A real deploy always uses the compiler's own trace.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

from grail.contract.app_class import key_removal
from grail.contract.app_class.layout import Layout
from grail.contract.checks.budget import OutOfBudget, limit_work, may_loop_forever
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.maps.recorder import Recorder
from grail.contract.execution import branches
from grail.contract.execution.merging.plan import plans_by_layout
from grail.contract.reflection.instructions import summarize_bytecode
from grail.display import notebook
from grail.errors import InvalidInput

EXACT_BUDGET = 400_000
"""The work that the compiler's own trace gets, before a forecast takes its place."""

FORECAST_BUDGET = 3_000_000
"""The work of a forecast. `limit_work` has the unit."""


def forecast_removal(layout: Layout, methods: Mapping[str, str]) -> None:
    """Record which maps remove keys. `methods` has the name of each method's function.

    A map that is still undecided at the end of the budget removes keys, as a dict does.
    """
    app = layout.app
    maps = set(key_removal.list_plain_maps(app))
    deleting = key_removal.find_deleting_methods(layout.code, methods.values())
    # For each method that is not traced yet, the maps that it may use.
    untraced = {name: _find_named_maps(layout.code, methods[name], maps) for name in methods}
    runs: list[Recorder] = []

    def find_undecided_maps() -> set[str]:
        """Return the maps that the traces of the remaining methods could show to remove keys."""
        deleted = {map_name for run in runs for map_name in run.deletes}
        for method, used_maps in untraced.items():
            if methods[method] in deleting:
                deleted |= used_maps
        still_used = set[str]().union(*untraced.values())
        return (deleted & still_used) - key_removal.find_maps_needing_removal(runs)

    with (
        suppress(OutOfBudget),
        limit_work(app, FORECAST_BUDGET, counts_steps=may_loop_forever(app)),
    ):
        for name in sorted(methods, key=lambda name: methods[name] not in deleting):
            if untraced[name] & find_undecided_maps():
                paths = trace_merged_or_forked(layout, name)
                runs += [call.recorder for call in branches.list_successful_calls(paths)]
            del untraced[name]
    undecided = find_undecided_maps()
    key_removal.record_trace(app, runs, undecided)
    if undecided:
        notebook.show_note(
            f"{app.__name__} is too large to check whether `del` removes keys from "
            f"{', '.join(sorted(undecided))} on a network. In this simulation, it does. "
            "Write Map(removes=True)"
        )


def _find_named_maps(code: AppCode, method: str, maps: set[str]) -> set[str]:
    """Return those of the maps that a method may use; all, if its code does not tell."""
    if code.has_dynamic_lookup or code.reaches_library:
        return maps
    functions = code.find_called_functions(method, "before")  # that hook runs before each action
    return maps & {name for each in functions for name in summarize_bytecode(each.__code__).names}


def trace_merged_or_forked(layout: Layout, name: str) -> branches.TracedPaths:
    """Trace a method merged, which is quickest. If that fails, search as the compiler does."""
    branches.enable_merging(layout, name)
    try:
        return branches.find_execution_paths(layout, name, trial=True)
    except InvalidInput:  # forking may succeed where merging fails
        del plans_by_layout[layout][name]
        return branches.find_execution_paths(layout, name, trial=True)
