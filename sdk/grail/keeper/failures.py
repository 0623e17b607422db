"""Records the errors of a keeper's handlers, and tells them apart from network outages."""

from __future__ import annotations

import traceback
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from grail.calls.tracebacks import get_app_traceback_entries, is_internal_frame
from grail.display import Cell, Renderable, notebook
from grail.errors import NodeError, QuorumNotReached, Unavailable
from grail.runtime.code_origin import (
    Origin,
    find_origin,
    list_packages,
)

WARMING_UP = -28
"""The error code of a Bitcoin node that is still starting."""

FIRST_PAUSE, LONGEST_PAUSE = 1.0, 60.0
"""Seconds between two tries during an outage. The pause doubles after each try."""


def is_outage(error: BaseException) -> bool:
    """Whether an error only says that the node or too many operators are unreachable."""
    if isinstance(error, QuorumNotReached):
        return error.rule in ("QuorumNotReached", "ViewStale")
    if isinstance(error, NodeError):
        return error.code == WARMING_UP
    return type(error) is Unavailable and error.is_node


def compute_next_pause(pause: float) -> float:
    """Return the pause that follows this one in an outage. Before the first, it is 0."""
    return min(max(2 * pause, FIRST_PAUSE), LONGEST_PAUSE)


@dataclass(repr=False)
class Failure(Renderable):
    """An error of a handler. It was raised `times` times at `place`, last after block `height`."""

    handler: str
    height: int
    place: str
    error: Exception
    times: int = 1

    @property
    def origin(self) -> tuple[str, str, type]:
        """The handler, the line and the error's type."""
        return self.handler, self.place, type(self.error)

    @property
    def message(self) -> str:
        """The error's place, type and text."""
        return ": ".join(filter(None, (self.place, type(self.error).__name__, str(self.error))))

    def _title(self) -> str:
        return f"error of {self.handler}"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        rows = [
            ("block", f"{self.height:,}"),
            ("times", f"{self.times:,}"),
            ("error", self.message),
        ]
        hint = getattr(self.error, "hint", "")
        return [*rows, ("hint", hint)] if hint else rows


def locate_error(error: Exception) -> str:
    """Return the last line of the user's own code in a traceback, or an empty string."""
    if notebook.get_ipython_shell() is not None and (cell := notebook.place_of(error)):
        return cell
    app_frames = {step.tb_frame for step in get_app_traceback_entries(error)}
    lines = [
        (frame.f_globals["__name__"], frame.f_code.co_filename, line)
        for frame, line in traceback.walk_tb(error.__traceback__)
        if frame not in app_frames
        and "__name__" in frame.f_globals
        and not is_internal_frame(frame)
    ]
    if not lines:
        return ""
    handler_module, file, line = lines[0]
    packages = list_packages([handler_module])  # the handler may be installed
    for module, inner_file, inner_line in lines:
        if find_origin(module, inner_file, packages) is Origin.AUTHOR:
            file = inner_file
            line = inner_line
    return f"{Path(file).name}, line {line}"
