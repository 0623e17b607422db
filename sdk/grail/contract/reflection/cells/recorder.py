"""Records a notebook's cells, so that a deploy can tell whether a class uses an outdated value.

`import grail` starts one recorder for each shell. It builds a `CellHistory` from IPython's events:
IPython's own history has neither the ids of cells nor the places at which they failed.
"""

from __future__ import annotations

import functools
import hashlib
import sys
import threading
from dataclasses import replace
from itertools import islice
from types import CodeType, FrameType, ModuleType
from typing import Any, NamedTuple

from grail.contract.reflection.cells.history import CellHistory, CellRun, ValueSummary
from grail.contract.reflection.cells.statements import (
    CellPosition,
    CellStatement,
    WriteKind,
    parse_cell,
)
from grail.runtime.cell_names import read_cell_id, read_request_metadata
from grail.runtime.code_origin import APP_CODE, find_module_origin

_MAX_DIGESTED_SIZE = 10_000
"""A value with more items or characters is compared by the code that has computed it."""

_CACHED_FUNCTION = type(functools.cache(len))


class _StartedCell(NamedTuple):
    run: CellRun
    statements: list[CellStatement]
    object_ids: dict[str, int]
    """The globals' objects before the run."""
    thread: int


def attach_recorder() -> CellRecorder | None:
    """Return the recorder of this process's IPython shell, if any. The first call starts it."""
    shell = getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()
    if not hasattr(shell, "events") or not hasattr(shell, "transform_cell"):
        return None
    return _find_recorder(shell) or CellRecorder(shell)


def _find_recorder(shell: Any) -> CellRecorder | None:
    owners = (getattr(each, "__self__", None) for each in shell.events.callbacks["post_run_cell"])
    return next((owner for owner in owners if isinstance(owner, CellRecorder)), None)


class CellRecorder:
    """Records each run of a cell. The shell's callbacks keep it alive."""

    def __init__(self, shell: Any) -> None:
        self._shell = shell
        self._history = CellHistory()
        self._running_cell: _StartedCell | None = None
        """The running cell. `_history` gets it only when it ends."""
        self._deleted_cells = self._read_deleted_cells()
        """The ids of the cells that the front end's last request reported as deleted."""
        self._add_earlier_cells()
        shell.events.register("pre_run_cell", self._before_cell)
        shell.events.register("post_run_cell", self._after_cell)

    @property
    def namespace(self) -> dict[str, Any]:
        """A copy of the notebook's globals, without IPython's own, such as `_3`."""
        hidden = self._shell.user_ns_hidden
        return {
            name: value
            for name, value in self._shell.user_ns.copy().items()
            if isinstance(name, str) and not (name in hidden and hidden[name] is value)
        }

    def read_history(self) -> tuple[CellHistory, CellRun | None]:
        """Return the history up to the running statement, and the running cell."""
        history = self._history.copy()
        if (started := self._running_cell) is None:
            return history, None
        frame = _find_cell_frame(started.thread)
        position = _get_position(frame.f_code, frame.f_lasti) if frame else None
        run = replace(started.run, stopped_at=position)
        self._add_run(history, started._replace(run=run))
        return history, run

    def _add_earlier_cells(self) -> None:
        """Take the cells from before `import grail` from IPython, without ids or failures."""
        sources = getattr(self._shell.history_manager, "input_hist_parsed", [])
        cells = list(enumerate(sources))[1:]
        running = cells.pop() if cells and _find_cell_frame(threading.get_ident()) else None
        for number, source in cells:
            run = CellRun(self._history.run_count, number, None, source.rstrip())
            self._history.add_run(run, parse_cell(source))
        if running:
            self._start(*running, cell_id=None)

    def _before_cell(self, info: Any) -> None:
        if _find_cell_frame(threading.get_ident()):
            return  # a magic such as `%%capture` runs a cell inside the cell
        namespace = self.namespace
        for name in self._history.current.keys() - namespace.keys():  # after `del` or `%reset`
            del self._history.current[name]
        self._history.set_filled_caches(
            [name for name in self._history.current if _has_cached_results(namespace[name])]
        )
        self._add_deletions()
        number = len(getattr(self._shell.history_manager, "input_hist_parsed", ()))
        cell_id = getattr(info, "cell_id", None)
        self._start(number if info.store_history else None, self._transform(info), cell_id)

    def _transform(self, info: Any) -> str:
        """Return a cell as plain Python. Only IPython 9 passes that to its events."""
        try:
            source = getattr(info, "transformed_cell", None)
            return str(source or self._shell.transform_cell(info.raw_cell))
        except Exception:  # noqa: BLE001 -- IPython reports it as the cell's error
            return str(info.raw_cell)

    def _add_deletions(self) -> None:
        """Record each deleted cell as a run of an empty one, but only at its first report.

        JupyterLab also reports a cell that was cut and pasted, and repeats that in every request of
        one "Run All", even after the cell's own run.
        """
        deleted_cells = self._read_deleted_cells()
        for cell_id in sorted(deleted_cells - self._deleted_cells):
            self._history.add_run(CellRun(self._history.run_count, None, cell_id, ""))
        self._deleted_cells = deleted_cells

    def _read_deleted_cells(self) -> set[str]:
        return set(read_request_metadata(self._shell).get("deletedCells") or ())

    def _start(self, number: int | None, source: str, cell_id: str | None) -> None:
        cell_id = cell_id or read_cell_id(self._shell)
        run = CellRun(self._history.run_count, number, cell_id, source.rstrip())
        object_ids = {name: id(value) for name, value in self.namespace.items()}
        self._running_cell = _StartedCell(
            run, parse_cell(source), object_ids, threading.get_ident()
        )

    def _after_cell(self, result: Any) -> None:
        started = self._running_cell
        if started is None or _find_cell_frame(threading.get_ident()):
            return
        self._running_cell = None
        # The result is None if an interrupt has cancelled a cell with `await`.
        cell_id = getattr(getattr(result, "info", None), "cell_id", None)
        run = replace(started.run, cell_id=started.run.cell_id or cell_id)
        if result is None or not result.success:
            position = _locate_error(getattr(result, "error_in_exec", None))
            run = replace(run, stopped_at=position, has_failed=True)
        self._add_run(self._history, started._replace(run=run))

    def _add_run(self, history: CellHistory, cell: _StartedCell) -> None:
        namespace = self.namespace
        rebound = {name for name in namespace if id(namespace[name]) != cell.object_ids.get(name)}
        written = rebound | (namespace.keys() & {each.name for each in cell.statements})
        values = {name: _summarize_value(namespace[name]) for name in written}
        statements = [each for each in cell.statements if not _is_library_call(each, namespace)]
        history.add_run(cell.run, statements, values, rebound)
        for write in list(history.cache_inputs):
            # The cell may have filled the cache again, so its size does not tell.
            if f"{write.statement.name}.cache_clear()" in cell.run.source:
                del history.cache_inputs[write]


def _is_library_call(statement: CellStatement, namespace: dict[str, Any]) -> bool:
    """Recognize `os.remove(..)` or `sys.path.append(..)`, which update no value of the author."""
    owner = namespace.get(statement.name)
    if statement.kind is not WriteKind.CUMULATIVE or type(owner) is not ModuleType:
        return False
    return find_module_origin(owner.__name__) not in APP_CODE


def _has_cached_results(value: Any) -> bool:
    return type(value) is _CACHED_FUNCTION and value.cache_info().currsize > 0


def _find_cell_frame(thread: int) -> FrameType | None:
    """Return the frame of the outermost cell that a thread runs. A deploy has another thread."""
    frame = sys._current_frames().get(thread)  # noqa: SLF001 -- there is no public way
    cell_frame = None
    while frame and (caller := frame.f_back):
        is_run_by_shell = caller.f_code.co_qualname == "InteractiveShell.run_code"
        if is_run_by_shell and frame.f_code.co_name.startswith("<"):
            cell_frame = frame
        frame = caller
    return cell_frame


def _locate_error(error: BaseException | None) -> CellPosition:
    """Return where a cell has raised an error. The first entry of the traceback is IPython's."""
    if error is None or error.__traceback__ is None or error.__traceback__.tb_next is None:
        return 0, 0
    entry = error.__traceback__.tb_next
    return _get_position(entry.tb_frame.f_code, entry.tb_lasti)


def _get_position(code: CodeType, offset: int) -> CellPosition:
    line, _, column, _ = next(islice(code.co_positions(), offset // 2, None))
    return line or 0, column or 0


def _summarize_value(value: object) -> ValueSummary:
    """Digest only built-in types, so that no code of the author runs."""
    digest = hashlib.sha256()
    items: list[Any] = [value]
    for item in items:
        kind = type(item)
        if kind is int:
            text = hex(item)  # `repr` raises for very large integers
        elif item is None or kind in (bool, float):
            text = repr(item)
        elif kind in (str, bytes) and len(item) <= _MAX_DIGESTED_SIZE:
            text = ascii(item)
        elif kind in (list, tuple, dict) and len(items) + len(item) <= _MAX_DIGESTED_SIZE:
            text = f"{kind.__name__} of {len(item)}"
            items += item.items() if kind is dict else item
        else:
            return ValueSummary(id(value))
        digest.update(f"{text},".encode())
    return ValueSummary(id(value), digest.digest())
