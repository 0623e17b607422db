"""Keeps a user's debugger out of the compiler, whose runs of a method are no real calls."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any


@contextmanager
def use_trace_function(function: Any) -> Iterator[None]:
    """Run a block with this trace function, as `sys.settrace` takes it."""
    # debugpy replaces `sys.settrace` by a function that warns, and keeps the original here.
    holder = getattr(sys.modules.get("pydevd_tracing"), "TracingFunctionHolder", None)
    settrace = getattr(holder, "_original_tracing", None) or sys.settrace
    previous = sys.gettrace()
    settrace(function)
    try:
        yield
    finally:
        settrace(previous)


@contextmanager
def suspend_breakpoints() -> Iterator[None]:
    """Run a block in which no breakpoint of pdb or debugpy stops. Other tracers go on."""
    tracer = sys.gettrace()
    classes = type(getattr(tracer, "__self__", tracer)).__mro__
    is_debugger = any(
        class_.__module__ == "bdb" or "pydev" in class_.__module__ for class_ in classes
    )
    events = sys.monitoring.get_events(sys.monitoring.DEBUGGER_ID)
    if events:
        sys.monitoring.set_events(sys.monitoring.DEBUGGER_ID, 0)
    try:
        if is_debugger:
            with use_trace_function(None):
                yield
        else:
            yield
    finally:
        if events:
            sys.monitoring.set_events(sys.monitoring.DEBUGGER_ID, events)
