"""Records the calls of apps that a program makes, for `pytest --grail-coverage`.

The wallet reports a call only where it hands the result or the refusal to its caller. So the runs
that the SDK makes for itself, such as quotes for the slippage limit, are never recorded.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from grail.contract.compiled.description import Description, Method
from grail.contract.compiled.execution_paths import Outcome
from grail.contract.language.running import BRANCH_MESSAGE
from grail.errors import Unsatisfied

AppFingerprint = tuple[str | bytes, ...]
"""Identifies an app: the `format_class_origin` of its class, its name, and the hash of each
circuit. The origin is empty for an app that was opened, and not deployed."""

CallOutcome = tuple[AppFingerprint, str, tuple[bool, ...], int | None]
"""How a call ended: the app, the method, the results of its branches, and the first constraint of
the rule that refused it. The last is None if the call reached the end of its path. Such a
call has one more ending with `~n` for each side n of a merged branch that it took."""


@dataclass(eq=False)
class Recording:
    """The classes that a program deployed, and the outcomes of its calls."""

    deployed: list[type] = field(default_factory=list)
    endings: list[CallOutcome] = field(default_factory=list)


_active_recordings: list[Recording] = []


@contextmanager
def record_calls() -> Iterator[Recording]:
    """Record the calls of all threads during the `with` block."""
    _active_recordings.append(new_recording := Recording())
    try:
        yield new_recording
    finally:
        _active_recordings.remove(new_recording)


class _Methods(dict[str, Method]):
    """A description's methods, and their class's origin. Two classes may compile alike."""

    origin = ""


def format_class_origin(app: type) -> str:
    """Where a class is defined. All classes that one function makes have one origin."""
    return f"{app.__module__}:{app.__qualname__}"


def fingerprint_app(description: Description) -> AppFingerprint:
    """Identify an app. Unlike the app's id, this ignores the first entries of its maps."""
    digests = sorted(circuit.digest for circuit in description.compiled.circuits.values())
    return (getattr(description.methods, "origin", ""), description.name, *digests)


def record_deployment(app: type, description: Description) -> Description:
    """Record that the program deploys this class. Returns the description to use for its calls."""
    if not _active_recordings:
        return description
    for active_recording in _active_recordings:
        active_recording.deployed.append(app)
    methods = _Methods(description.methods)
    methods.origin = format_class_origin(app)
    return replace(description, methods=methods)


def record_accepted_call(description: Description, method: Method, outcome: Outcome) -> None:
    """Record a call that the app accepted, and each side of a merged branch that it took."""
    for active_recording in _active_recordings:
        path = outcome.way
        guards = (side[2] for c in path.claims if c.message == BRANCH_MESSAGE for side in c.sides)
        sides = [~number for number, guard in enumerate(guards) if outcome.evaluate_terms(guard)]
        call_key = fingerprint_app(description), method.name, path.answers
        active_recording.endings += [(*call_key, marker) for marker in (None, *sides)]


@contextmanager
def record_rejections() -> Iterator[None]:
    """Record an app's rejection that propagates out of the `with` block."""
    try:
        yield
    except Unsatisfied as exc:
        if exc.ending:
            for active_recording in _active_recordings:
                active_recording.endings.append(exc.ending)
        raise
