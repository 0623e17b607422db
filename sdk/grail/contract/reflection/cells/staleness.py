"""Finds the statements that ran before an edit of their inputs, and the cells to run again."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable
from graphlib import CycleError, TopologicalSorter
from typing import NamedTuple

from grail.contract.reflection.cells.edits import apply_edits, have_same_result
from grail.contract.reflection.cells.history import CellHistory, CellRun, GlobalWrite, Provenance


class StaleCells(NamedTuple):
    """How a kernel differs from its cells, and what to do."""

    problem: str
    hint: str


def find_stale_cells(
    history: CellHistory,
    names: Iterable[str],
    running: CellRun | None = None,
    by_identity: Collection[str] = (),
) -> StaleCells | None:
    """Check these globals, and all that they use.

    For the globals in `by_identity`, even an unchanged second definition counts as an edit.
    """
    search = _StalenessSearch(history, running, by_identity)
    search.visit(names)
    if search.missing:
        return search.missing[0]
    if not search.problems:
        return None
    *leading, last = search.list_cells_to_run()
    cells = f"the cells {', '.join(leading)} and then {last}" if leading else f"the cell {last}"
    return StaleCells(search.problems[0], f"run {cells} again")


def format_cell(run: CellRun) -> str:
    """Return the label that a notebook shows beside a cell, or else the cell's first line."""
    first_line = run.source.strip().partition("\n")[0]
    return f"In[{run.number}]" if run.number else f"`{first_line.partition('=')[0].strip():.40}`"


class _StalenessSearch:
    def __init__(
        self, history: CellHistory, running: CellRun | None, by_identity: Collection[str]
    ) -> None:
        self._history = history
        self._running = running
        self._by_identity = by_identity
        self._pending: list[GlobalWrite] = []
        self._checked_names: set[str] = set()
        self._stale: list[GlobalWrite] = []
        self._readers: defaultdict[GlobalWrite, list[GlobalWrite]] = defaultdict(list)
        self._peers: dict[GlobalWrite, Provenance] = {}
        """The writes that make one value together. If one runs again, all must."""
        self.problems: list[str] = []
        self.missing: list[StaleCells] = []
        """The problems that running a cell as it is cannot fix."""

    def visit(self, names: Iterable[str]) -> None:
        """Collect the problems of these globals, and of all that they use."""
        self._check_current(names)
        for write in self._pending:
            for name, read in write.inputs.items():
                self._check_input(write, name, read, "was defined")
            for name, read in self._history.cache_inputs.get(write, {}).items():
                self._check_input(write, name, read, "has cached a result")
            bodies = write.statement.bodies
            self._check_current({name for body in bodies for name in body.reads.names})

    def _check_current(self, names: Iterable[str]) -> None:
        """Check globals that are read now, as a method reads them."""
        for name in sorted((self._history.current.keys() & names) - self._checked_names):
            self._checked_names.add(name)
            read = self._history.current[name]
            expected = apply_edits(self._history, read, self._running)
            if self._compare(read, expected):
                self.problems.append(_explain_updates(read, expected))
                self._stale += expected

    def _check_input(self, reader: GlobalWrite, name: str, read: Provenance, verb: str) -> None:
        current = self._history.current.get(name, read)
        is_base = name in reader.statement.bases_and_decorators
        if name in self._by_identity or (is_base and _is_same_statement(read[0], current[0])):
            if current[0] is read[0]:
                read = current  # a subclass sees later assignments to its base
            expected = apply_edits(self._history, current, reader.run)
        else:
            expected = apply_edits(self._history, read, reader.run)
        for write in expected:
            self._readers[write].append(reader)
        if not self._compare(read, expected):
            return
        self._stale.append(reader)
        if expected != current:
            self._stale += expected
        newest = max((write.run for write in expected), key=lambda run: run.index)
        if newest.index <= read[-1].run.index:
            self.problems.append(_explain_updates(read, expected))
        else:
            edit = f"{format_cell(newest)} changed {name}"
            self.problems.append(f"{reader.statement.name} {verb} before {edit}")

    def _compare(self, read: Provenance, expected: Provenance) -> bool:
        """Queue the writes behind a value. Return whether cells must run again to correct it."""
        is_same = have_same_result(read, expected, self._by_identity)
        unreached = [write for write in expected if not write.has_run]
        writes = read if unreached else expected
        for write in writes:
            if write not in self._peers:
                self._pending.append(write)
            self._peers[write] = max(self._peers.get(write, ()), writes, key=len)
        if is_same:
            return False
        if not expected or (unreached and unreached[0].run.has_failed):
            write = (unreached or read)[0]
            last_run = self._history.last_runs[write.run.key]
            self.missing.append(_explain_missing(write.statement.name, last_run))
            return False
        return True

    def list_cells_to_run(self) -> list[str]:
        """Return the cells of the stale writes and of their readers, each after its inputs."""
        writes = list(dict.fromkeys(self._stale))
        seen = set(writes)
        names = defaultdict[CellRun, list[str]](list)
        sorter = TopologicalSorter[CellRun]()
        for write in writes:
            run = self._history.last_runs[write.run.key]
            names[run].append(write.statement.name)
            sorter.add(run)
            peers = self._peers.get(write, (write,))
            for later in (*self._readers[write], *peers[peers.index(write) + 1 :]):
                if later.run.key != run.key:
                    sorter.add(self._history.last_runs[later.run.key], run)
            for other in (*self._readers[write], *peers):
                if other not in seen:
                    seen.add(other)
                    writes.append(other)
        try:
            runs = list(sorter.static_order())
        except CycleError:
            runs = sorted(names, key=lambda run: self._history.first_runs[run.key].index)
        return [f"{format_cell(run)} ({names[run][0]})" for run in runs]


def _is_same_statement(old: GlobalWrite, new: GlobalWrite) -> bool:
    """Whether a definition is still the old one, or comes from a later run of its cell."""
    return old is new or (old.run is not new.run and old.run.key == new.run.key)


def _explain_missing(name: str, run: CellRun) -> StaleCells:
    if run.has_failed:
        problem = f"{format_cell(run)} failed before it set {name}, so the old {name} remains"
        return StaleCells(problem, f"fix {format_cell(run)}, and run it and the cells below it")
    problem = f"it uses {name}, which its cell no longer defines"
    return StaleCells(problem, f"run a cell that defines {name}, or stop using {name}")


def _explain_updates(read: Provenance, expected: Provenance) -> str:
    name = read[0].statement.name
    if lost := [write for write in expected if write not in read]:
        return f"{name} is missing the change that {format_cell(lost[0].run)} makes"
    return f"{name} still has a change from an earlier run of a cell"
