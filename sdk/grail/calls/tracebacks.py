"""Shortens the traceback of a broken rule or a wrong input to the caller's and the app's lines."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from types import FrameType, FunctionType, TracebackType

from grail.errors import InvalidInput, Unsatisfied
from grail.runtime.code_origin import (
    OURS,
    find_origin,
)

_CALL_WRAPPERS = frozenset({"anyio", "contextlib", "concurrent"})
"""The packages through which the SDK runs a user's call."""


def is_internal_frame(frame: FrameType) -> bool:
    """Return whether a frame is a part of how the SDK runs a call, and so not the user's."""
    module = str(frame.f_globals.get("__name__"))
    return find_origin(module) in OURS or module.partition(".")[0] in _CALL_WRAPPERS


def find_rejection(error: object) -> Unsatisfied | None:
    """Return an app's rejection: the error itself, or the cause of a failed swap or quote."""
    if isinstance(error, Unsatisfied):
        return error
    cause = error.__cause__ if isinstance(error, InvalidInput) else None
    return cause if isinstance(cause, Unsatisfied) and cause.call else None


def shorten_traceback(error: BaseException) -> None:
    """Replace the SDK's frames in an `Unsatisfied` by those of the app, where a debugger stops.

    Without the app's class, one frame stands for the line of its rule. `python -X dev` keeps the
    SDK's frames too. So do notebooks, which show errors in their own way.

    A plain `InvalidInput`, such as a mistake in an app's class, only loses the SDK's frames.
    If a rejection caused it, it also gets that rejection's `explanation`.
    """
    if not isinstance(error, Unsatisfied) and type(error) is not InvalidInput:
        return
    if type(error) is InvalidInput and (rejection := find_rejection(error)):
        shorten_traceback(rejection)
        vars(error)["explanation"] = rejection.explanation
    app_entries = get_app_traceback_entries(error)
    keeps_all = sys.flags.dev_mode or _is_in_notebook()
    app_frames = {entry.tb_frame for entry in app_entries}
    kept_entries = []
    current = error.__traceback__
    while current is not None:
        frame = current.tb_frame
        if frame not in app_frames and (keeps_all or not is_internal_frame(frame)):
            kept_entries.append(current)
        current = current.tb_next
    locations = [(entry.tb_frame.f_code.co_filename, entry.tb_lineno) for entry in kept_entries]
    file, line = (error.file, error.line) if isinstance(error, Unsatisfied) else ("", 0)
    if not app_entries and not keeps_all and file and (file, line) not in locations:
        app_entries = [TracebackType(None, _make_frame_at(file, line), 0, line)]
    error.__traceback__ = build_traceback([*kept_entries, *app_entries])


def get_app_traceback_entries(error: BaseException) -> Sequence[TracebackType]:
    """Return the entries of an error's traceback that ran an app's methods as plain Python."""
    return error.call.steps() if isinstance(error, Unsatisfied) and error.call else ()


def build_traceback(entries: Sequence[TracebackType]) -> TracebackType | None:
    """Return a new traceback of these entries."""
    head = None
    for entry in reversed(entries):
        head = TracebackType(head, entry.tb_frame, entry.tb_lasti, entry.tb_lineno)
    return head


def _is_in_notebook() -> bool:
    ipython = sys.modules.get("IPython")
    return ipython is not None and ipython.get_ipython() is not None


def _make_frame_at(file: str, line: int) -> FrameType:
    """A frame that stands for a line of the app."""

    def rule() -> FrameType:
        return sys._getframe()  # noqa: SLF001 -- nothing else makes a frame

    # Each entry of this line table covers one instruction: the same line, and no columns.
    line_table = b"\xe8\x00" * (len(rule.__code__.co_code) // 2)
    code = rule.__code__.replace(
        co_filename=file, co_firstlineno=line, co_name="<rule>", co_linetable=line_table
    )
    frame: FrameType = FunctionType(code, {"sys": sys})()
    return frame
