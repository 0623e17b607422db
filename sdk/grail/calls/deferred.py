"""Lets code in the event loop leave work for the thread that waits for the call.

A debugger must stop in the user's own thread: in the event loop, it would also stop the network.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from functools import wraps
from typing import ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")

_left: ContextVar[list[Callable[[], None]] | None] = ContextVar("left for later", default=None)


def in_callers_thread(step: Callable[[], None]) -> None:
    """Run a function when the blocking call has succeeded. Without such a call, run it now."""
    if (steps := _left.get()) is None:
        step()
    else:
        steps.append(step)


def runs_deferred(call: Callable[P, T]) -> Callable[P, T]:
    """Decorate a function that waits for the event loop."""

    @wraps(call)
    def waiting_call(*args: P.args, **kwargs: P.kwargs) -> T:
        steps: list[Callable[[], None]] = []
        before = _left.set(steps)
        try:
            result = call(*args, **kwargs)
        finally:
            _left.reset(before)
        for step in steps:
            step()
        return result

    return waiting_call
