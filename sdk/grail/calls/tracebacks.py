"""Shortens the traceback of a broken rule or a wrong input to the caller's and the app's lines."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from types import FrameType, FunctionType, TracebackType

from grail.errors import InvalidInput, Unsatisfied

LIBRARIES = frozenset({"grail", "grail_devnet", "anyio", "contextlib", "concurrent"})
"""The packages whose frames are not the user's."""


def shorten(error: BaseException) -> None:
    """Replace the SDK's frames in an `Unsatisfied` by those of the app, where a debugger stops.

    Without the app's class, one frame stands for the line of its rule. `python -X dev` keeps the
    SDK's frames too. So do notebooks, which show errors in their own way.

    A plain `InvalidInput`, such as a mistake in an app's class, only loses the SDK's frames.
    """
    if not isinstance(error, Unsatisfied) and type(error) is not InvalidInput:
        return
    own, keeps_all = app_steps(error), sys.flags.dev_mode or _in_notebook()
    frames, kept, step = {each.tb_frame for each in own}, [], error.__traceback__
    while step is not None:
        package = str(step.tb_frame.f_globals.get("__name__")).partition(".")[0]
        if step.tb_frame not in frames and (keeps_all or package not in LIBRARIES):
            kept.append(step)
        step = step.tb_next
    places = [(each.tb_frame.f_code.co_filename, each.tb_lineno) for each in kept]
    file, line = (error.file, error.line) if isinstance(error, Unsatisfied) else ("", 0)
    if not own and not keeps_all and file and (file, line) not in places:
        own = [TracebackType(None, _frame_at(file, line), 0, line)]
    error.__traceback__ = chained([*kept, *own])


def app_steps(error: BaseException) -> Sequence[TracebackType]:
    """Return the steps of an error's traceback that ran an app's methods as plain Python."""
    return error.call.steps() if isinstance(error, Unsatisfied) and error.call else ()


def chained(steps: Sequence[TracebackType]) -> TracebackType | None:
    """Return a new traceback of these steps."""
    found = None
    for each in reversed(steps):
        found = TracebackType(found, each.tb_frame, each.tb_lasti, each.tb_lineno)
    return found


def _in_notebook() -> bool:
    ipython = sys.modules.get("IPython")
    return ipython is not None and ipython.get_ipython() is not None


def _frame_at(file: str, line: int) -> FrameType:
    """A frame that stands for a line of the app."""

    def rule() -> FrameType:
        return sys._getframe()  # noqa: SLF001 -- nothing else makes a frame

    # Each entry of this line table covers one instruction: the same line, and no columns.
    table = b"\xe8\x00" * (len(rule.__code__.co_code) // 2)
    code = rule.__code__.replace(
        co_filename=file, co_firstlineno=line, co_name="<rule>", co_linetable=table
    )
    frame: FrameType = FunctionType(code, {"sys": sys})()
    return frame
