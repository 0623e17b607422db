"""The cells that a kernel has run, and the statements from which each global has its value."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from grail.contract.reflection.cells.reads import FunctionBody, Reads
from grail.contract.reflection.cells.statements import (
    CellPosition,
    CellStatement,
    WriteKind,
    resolve_calls,
)


@dataclass(frozen=True)
class CellRun:
    """One execution of a cell."""

    index: int
    """Its place among all runs."""
    number: int | None
    """The 3 of `In[3]`."""
    cell_id: str | None
    source: str
    stopped_at: CellPosition | None = None
    """Where it has failed, or is running now. None if it has reached its end."""
    has_failed: bool = False

    @property
    def key(self) -> str | int:
        """What is equal in two runs of one cell. A run without an id counts as a new cell."""
        return self.cell_id or self.index


class ValueSummary(NamedTuple):
    """A global's value after a cell. The history keeps no value alive."""

    object_id: int = 0
    digest: bytes | None = None
    """Equal for equal constants. None for other values."""


@dataclass(frozen=True, eq=False, repr=False)
class GlobalWrite:
    """A statement in one run of its cell."""

    statement: CellStatement
    run: CellRun
    has_run: bool
    earlier: Provenance
    """The writes of the same global whose effects remain."""
    inputs: Mapping[str, Provenance]
    value: ValueSummary
    bodies: frozenset[FunctionBody]
    """The functions that the value may hold."""

    @property
    def provenance(self) -> Provenance:
        """The provenance of the global after this write."""
        return *self.earlier, self


Provenance = tuple[GlobalWrite, ...]
"""The writes that have made a global's value: its definition, and then its updates."""


@dataclass
class CellHistory:
    """All runs of one kernel."""

    run_count: int = 0
    current: dict[str, Provenance] = field(default_factory=dict)
    writes: dict[str, tuple[GlobalWrite, ...]] = field(default_factory=dict)
    """All writes of each global, also those that their cell did not reach."""
    first_runs: dict[str | int, CellRun] = field(default_factory=dict)
    last_runs: dict[str | int, CellRun] = field(default_factory=dict)
    """Both are by `CellRun.key`."""
    cache_inputs: dict[GlobalWrite, Mapping[str, Provenance]] = field(default_factory=dict)
    """What each function under `functools.cache` read when its cache was filled."""

    def copy(self) -> CellHistory:
        """Return a history to which runs can be added without changing this one."""
        return CellHistory(
            self.run_count,
            dict(self.current),
            dict(self.writes),
            dict(self.first_runs),
            dict(self.last_runs),
            dict(self.cache_inputs),
        )

    def add_run(
        self,
        run: CellRun,
        statements: Sequence[CellStatement] = (),
        values: Mapping[str, ValueSummary] | None = None,
        rebound: Collection[str] = (),
    ) -> None:
        """Append a run. `rebound` has the globals that refer to other objects than before it."""
        self.run_count += 1
        self.first_runs.setdefault(run.key, run)
        self.last_runs[run.key] = run
        statements = resolve_calls(statements, self._list_bodies)
        hidden = sorted({*rebound} - {each.name for each in statements})
        indirect = [CellStatement(name, WriteKind.INDIRECT, name, "") for name in hidden]
        statements = [*indirect, *statements]
        executed = _find_executed(statements, run.stopped_at, rebound)
        last_indexes = {statements[index].name: index for index in sorted(executed)}
        scope = ChainMap[str, Provenance]({}, self.current)
        for index, statement in enumerate(statements):
            name = statement.name
            value = ValueSummary()
            if values and last_indexes.get(name) == index:
                value = values.get(name, value)
            write = _build_write(statement, run, scope, value, has_run=index in executed)
            self.writes[name] = *self.writes.get(name, ()), write
            scope[name] = write.provenance
            if write.has_run:
                self.current[name] = write.provenance

    def _list_bodies(self, name: str) -> list[FunctionBody]:
        return [body for write in self.current.get(name, ()) for body in write.bodies]

    def set_filled_caches(self, names: Collection[str]) -> None:
        """Record which global functions have cached results now."""
        known = self.cache_inputs
        self.cache_inputs = {}
        for name in names:
            write = self.current[name][-1]
            call = Reads(frozenset([name]), frozenset([name]))
            self.cache_inputs[write] = known.get(write) or _find_inputs(call, self.current)


def _find_executed(
    statements: Sequence[CellStatement], stopped_at: CellPosition | None, rebound: Collection[str]
) -> set[int]:
    """Return the indexes of the statements that have run."""
    numbered = list(enumerate(statements))
    passed = {index for index, each in numbered if stopped_at is None or each.end <= stopped_at}
    # Inside a loop or a magic, the position alone does not tell.
    unexplained = {*rebound} - {statements[index].name for index in passed}
    return passed | {index for index, each in numbered if each.name in unexplained}


def _build_write(
    statement: CellStatement,
    run: CellRun,
    scope: Mapping[str, Provenance],
    value: ValueSummary,
    *,
    has_run: bool,
) -> GlobalWrite:
    name = statement.name
    earlier = tuple(old for old in scope.get(name, ()) if not overwrites(statement, run, old))
    inputs = _find_inputs(statement.reads, scope)
    if inputs.pop(name, None) and earlier and statement.kind is WriteKind.PART:
        inputs[name] = earlier  # as in `Config.limit = 10 * Config.unit`
    bodies = statement.bodies
    if value.digest is None:
        bodies = bodies.union(*(each.bodies for writes in inputs.values() for each in writes))
    return GlobalWrite(statement, run, has_run, earlier, inputs, value, bodies)


def overwrites(statement: CellStatement, run: CellRun, old: GlobalWrite) -> bool:
    """Return whether a statement leaves nothing of an earlier write of its global."""
    match statement.kind:
        case WriteKind.CUMULATIVE:
            return False
        case WriteKind.REPEATABLE:
            return old.run is not run and old.statement.text == statement.text
        case WriteKind.PART:
            return old.run is not run and old.statement.target == statement.target
        case WriteKind.CONDITIONAL:
            return old.run is not run and old.run.key == run.key
    return True


def _find_inputs(reads: Reads, scope: Mapping[str, Provenance]) -> dict[str, Provenance]:
    """Return the globals that code reads, also through the functions that it may call."""
    while True:
        inputs = {name: scope[name] for name in sorted(reads.names) if name in scope}
        extended = reads
        for name, writes in inputs.items():
            for write in writes:
                for body in write.bodies:
                    if _may_run(body, write, reads, is_called=name in reads.called):
                        extended |= body.reads
        if extended == reads:
            return inputs
        reads = extended


def _may_run(body: FunctionBody, holder: GlobalWrite, reads: Reads, *, is_called: bool) -> bool:
    if body.is_app_logic or (body.is_wrapper and body in holder.statement.bodies):
        return False
    needs_no_name = not body.method or body.method.startswith("__")
    return body.method in reads.attributes or (is_called and needs_no_name)
