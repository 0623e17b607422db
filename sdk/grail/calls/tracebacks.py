"""Shortens the traceback of a broken rule to the caller's lines and the app's line."""

from __future__ import annotations

import sys
from types import FrameType, FunctionType, TracebackType

from grail.errors import Unsatisfied

LIBRARIES = frozenset({"grail", "grail_devnet", "anyio", "contextlib", "concurrent"})
"""The packages whose frames are not the user's."""


def shorten(error: BaseException) -> None:
    """Replace the SDK's frames in an `Unsatisfied` by a frame for the line of the app's rule.

    `python -X dev` keeps all frames. So do notebooks, which show errors in their own way.
    """
    if not isinstance(error, Unsatisfied) or sys.flags.dev_mode or _in_notebook():
        return
    kept, step = [], error.__traceback__
    while step is not None:
        if str(step.tb_frame.f_globals.get("__name__")).partition(".")[0] not in LIBRARIES:
            kept.append((step.tb_frame, step.tb_lasti, step.tb_lineno))
        step = step.tb_next
    places = [(frame.f_code.co_filename, line) for frame, _, line in kept]
    if error.file and (error.file, error.line) not in places:
        kept.append((_frame_at(error.file, error.line), 0, error.line))
    shorter = None
    for each in reversed(kept):
        shorter = TracebackType(shorter, *each)
    error.__traceback__ = shorter


def _in_notebook() -> bool:
    ipython = sys.modules.get("IPython")
    return ipython is not None and ipython.get_ipython() is not None


def _frame_at(file: str, line: int) -> FrameType:
    """A frame that stands for a line of the app. The app's code ran only when it was compiled."""

    def rule() -> FrameType:
        return sys._getframe()  # noqa: SLF001 -- nothing else makes a frame

    # Each entry of this line table covers one instruction: the same line, and no columns.
    table = b"\xe8\x00" * (len(rule.__code__.co_code) // 2)
    code = rule.__code__.replace(
        co_filename=file, co_firstlineno=line, co_name="<rule>", co_linetable=table
    )
    frame: FrameType = FunctionType(code, {"sys": sys})()
    return frame
