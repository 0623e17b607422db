"""Lets code in the event loop leave work for the thread that waits for the call.

A debugger must stop in the user's own thread: in the event loop, it would also stop the network.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import wraps

_deferred_callbacks: ContextVar[list[Callable[[], None]] | None] = ContextVar(
    "left for later", default=None
)


def defer_to_caller_thread(callback: Callable[[], None]) -> None:
    """Run a function when the blocking call has succeeded. Without such a call, run it now."""
    if (callbacks := _deferred_callbacks.get()) is None:
        callback()
    else:
        callbacks.append(callback)


@contextmanager
def discard_deferred_callbacks() -> Iterator[None]:
    """Drop the work that the `with` block defers, for calls that have no user's thread."""
    callbacks: list[Callable[[], None]] = []
    reset_token = _deferred_callbacks.set(callbacks)
    try:
        yield
    finally:
        _deferred_callbacks.reset(reset_token)
        callbacks.clear()  # timers keep copies of the context


def runs_deferred_callbacks[**P, T](call: Callable[P, T]) -> Callable[P, T]:
    """Decorate a blocking call, so that it runs the deferred callbacks after it succeeds."""

    @wraps(call)
    def wrapper(*args: P.args, **kwargs: P.kwargs) -> T:
        callbacks: list[Callable[[], None]] = []
        reset_token = _deferred_callbacks.set(callbacks)
        try:
            result = call(*args, **kwargs)
        finally:
            _deferred_callbacks.reset(reset_token)
            # Timers keep copies of the context, which must not keep a dropped network alive.
            due_callbacks = callbacks.copy()
            callbacks.clear()
        for callback in due_callbacks:
            callback()
        return result

    return wrapper
