"""Finds what the cells now say about a global that was read earlier.

A kernel sees only the cells that run. A run replaces the earlier runs of its cell. Without cell
ids, an edit looks like a later cell that reuses a name, so nothing counts as one.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from itertools import groupby

from grail.contract.reflection.cells.history import (
    CellHistory,
    CellRun,
    GlobalWrite,
    Provenance,
    overwrites,
)
from grail.contract.reflection.cells.statements import WriteKind


def apply_edits(history: CellHistory, read: Provenance, reader: CellRun | None) -> Provenance:
    """Return the writes that a cell would read in place of these after a restart.

    The result is empty if no cell defines the global any more. `reader` is None outside a cell.
    """
    writes: list[GlobalWrite] = []
    for _, group in groupby(read, lambda write: write.run.index):
        writes += _find_newest_version(history, tuple(group))
    if not writes:
        return _find_moved_definition(history, read[0].statement.name)
    writes += list(_iter_lost_updates(history, tuple(writes), reader))
    expected: Provenance = ()
    for write in dict.fromkeys(writes):
        kept = (old for old in expected if not overwrites(write.statement, write.run, old))
        expected = *kept, write
    return expected


def _find_newest_version(history: CellHistory, group: Provenance) -> Provenance:
    """Return the writes that have replaced a group of writes from one run."""
    newest = group[0]
    all_writes = history.writes[newest.statement.name]
    for write in all_writes:
        is_due = write.has_run or write.run.has_failed  # the running cell may yet reach the others
        if is_due and write.run.index > newest.run.index and write.run.key == newest.run.key:
            newest = write
    if _is_removed(history, newest):
        return ()
    if newest is group[0]:
        return group
    return tuple(write for write in all_writes if write.run is newest.run)


def _is_removed(history: CellHistory, write: GlobalWrite) -> bool:
    """Return whether the newest text of a write's cell does not write its global."""
    last_run = history.last_runs[write.run.key]
    if write.statement.kind is WriteKind.INDIRECT or last_run.source == write.run.source:
        return False
    if write.statement.is_import and "import *" in last_run.source:
        return False  # it binds the same object again, which leaves no write
    return all(other.run is not last_run for other in history.writes[write.statement.name])


def _find_moved_definition(history: CellHistory, name: str) -> Provenance:
    for write in reversed(history.writes[name]):
        if write.has_run and history.last_runs[write.run.key] is write.run:
            return write.provenance
    return ()


def _iter_lost_updates(
    history: CellHistory, writes: Provenance, reader: CellRun | None
) -> Iterator[GlobalWrite]:
    """Yield the updates in cells above the reader that a new run of the definition has undone.

    The order of the cells is unknown, so that of their first runs stands for it.
    """
    definition = writes[0]
    reader_index = history.first_runs[reader.key].index if reader else history.run_count
    all_writes = history.writes[definition.statement.name]
    for update in all_writes:
        run = update.run
        if not (update.has_run and update.earlier and history.last_runs[run.key] is run):
            continue
        was_undone = run.index < definition.run.index
        has_same_definition = update.earlier[0].run.key == definition.run.key
        is_above = history.first_runs[run.key].index < reader_index
        is_replaced = any(
            overwrites(other.statement, other.run, update) or other.run.key == run.key
            for other in writes[1:]
        )
        is_lost = was_undone and has_same_definition and is_above and not is_replaced
        if is_lost and update in _find_newest_version(history, (update,)):
            yield update


def have_same_result(first: Provenance, second: Provenance, by_identity: Collection[str]) -> bool:
    """Return whether two provenances gave equal constants, or ran equal code on equal inputs.

    Two runs never give the same result for the globals in `by_identity`.
    """
    pairs = [(first, second)]
    seen = set(pairs)
    for old, new in pairs:
        if old == new or _are_same_import(old, new):
            continue
        if (old_digest := _get_digest(old)) and (new_digest := _get_digest(new)):
            if old_digest != new_digest:
                return False
            continue
        if len(old) != len(new) or old[0].statement.name in by_identity:
            return False
        for old_write, new_write in zip(old, new, strict=True):
            if old_write.statement.text != new_write.statement.text:
                return False
            names = old_write.inputs.keys() & new_write.inputs.keys()
            inputs = {(old_write.inputs[name], new_write.inputs[name]) for name in names}
            pairs += inputs - seen
            seen |= inputs
    return True


def _are_same_import(old: Provenance, new: Provenance) -> bool:
    """Recognize two ways to import one object. Its module keeps it alive, so its id is unique."""
    if len(old) != 1 or len(new) != 1:
        return False
    has_import = old[0].statement.is_import or new[0].statement.is_import
    return has_import and old[0].value.object_id != 0 and old[0].value == new[0].value


def _get_digest(writes: Provenance) -> bytes | None:
    """Return the digest of the result, if the kernel has run exactly these writes."""
    return writes[-1].value.digest if writes and writes[-1].provenance == writes else None
