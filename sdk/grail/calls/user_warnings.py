"""Warnings that the user must get each time, at the line of the program that made the call.

`warnings.warn` cannot do that. A call runs in another thread than its caller, so no `stacklevel`
reaches the caller's line. And Python shows equal warnings of one line only once.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import Context, ContextVar, copy_context
from types import FrameType

from grail.calls.tracebacks import LIBRARIES

Place = tuple[str, int, str]
"""A file, a line, and the name of the module."""

Handler = Callable[[Warning], None]
"""Gets a warning in place of Python's filters. If it raises an error, the call is refused."""

_CALLER: ContextVar[Place | None] = ContextVar("the line that made the call", default=None)
_HANDLER: ContextVar[Handler | None] = ContextVar("the handler of warnings", default=None)


class PrivacyWarning(UserWarning):
    """A call would show its caller on the chain, or link two calls that should stay apart."""


def _caller() -> Place:
    if (known := _CALLER.get()) is not None:
        return known
    frame: FrameType = sys._getframe()  # noqa: SLF001 -- `inspect.stack()` reads source files
    while frame.f_back and str(frame.f_globals.get("__name__")).partition(".")[0] in LIBRARIES:
        frame = frame.f_back
    return frame.f_code.co_filename, frame.f_lineno, str(frame.f_globals.get("__name__"))


def callers_context() -> Context:
    """Return a copy of the context variables that knows the caller's line, for another thread."""
    context = copy_context()
    context.run(_CALLER.set, _caller())
    return context


def warn(warning: Warning) -> None:
    """Give a warning at the caller's line, even if that line has had the same warning before."""
    if (handler := _HANDLER.get()) is not None:
        handler(warning)
    else:
        file, line, module = _caller()
        warnings.warn_explicit(warning, type(warning), file, line, module)


@contextmanager
def handled_by(handler: Handler) -> Iterator[None]:
    """Pass the warnings of this task to `handler`. Other tasks and threads are not affected."""
    before = _HANDLER.set(handler)
    try:
        yield
    finally:
        _HANDLER.reset(before)
