"""Checks the name of an event in a simulation, which has no compiled list of an app's events."""

from __future__ import annotations

from contextlib import suppress
from contextvars import Context

from grail.calls.user_warnings import warn
from grail.contract.execution.tracer_checks.stand_ins import preserve_random_state
from grail.contract.pipeline.pooled_compiler import trace_event_names
from grail.contract.reflection.instructions import find_first_strings
from grail.errors import GrailError
from grail.keeper.backend import make_unknown_event_error
from grail.simulation.compiling import is_edited
from grail.simulation.engine.world import Deployed


def check_event_name(app: Deployed, app_name: str, event: str) -> None:
    """Raise `InvalidInput` if an app never emits `event`. Warn if that is only likely."""
    functions = app.plain.layout.code.functions
    literals = {
        name for function in functions for name in find_first_strings(function.__code__, "emit")
    }
    if event in literals:
        return
    names = _trace_names(app)  # slow, but it also finds computed names
    if names is None:
        message = (
            f"{app_name} has no tx.emit({event!r:.60}), so this event may never occur. "
            f"Check the spelling; it emits: {', '.join(sorted(literals)) or 'no literal name'}"
        )
        warn(UserWarning(message))
    elif event not in names:
        raise make_unknown_event_error(app_name, event, names)


def _trace_names(app: Deployed) -> list[str] | None:
    """Return all event names. None if the class does not compile, or changed after the deploy."""
    with suppress(GrailError), preserve_random_state():
        if not is_edited(app):
            return Context().run(trace_event_names, app.plain.rules.app)
    return None
