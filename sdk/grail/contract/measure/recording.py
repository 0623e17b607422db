"""Records the calls of apps that a program makes, for `pytest --grail-coverage`.

The wallet reports a call only where it hands the result or the refusal to its caller. So the runs
that the SDK makes for itself, such as quotes for the slippage limit, are never recorded.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from grail.contract.description import Description, Method, Outcome
from grail.contract.language.running import BRANCH
from grail.errors import Unsatisfied

Circuits = tuple[str | bytes, ...]
"""Identifies an app: the `origin` of its class, its name, and the hash of each circuit. The origin
is empty for an app that was opened, and not deployed."""

Ending = tuple[Circuits, str, tuple[bool, ...], int | None]
"""How a call ended: the app, the method, the results of its branches, and the first constraint of
the rule that refused it. The last is None if the call reached the end of its path. Such a
call has one more ending with `~n` for each side n of a merged branch that it took."""


@dataclass(eq=False)
class Recording:
    """The classes that a program deployed, and the endings of its calls."""

    deployed: list[type] = field(default_factory=list)
    endings: list[Ending] = field(default_factory=list)


_active: list[Recording] = []


@contextmanager
def recording() -> Iterator[Recording]:
    """Record the calls of all threads during the `with` block."""
    _active.append(recorded := Recording())
    try:
        yield recorded
    finally:
        _active.remove(recorded)


class _Methods(dict[str, Method]):
    """A description's methods, and the class that gave them. Two classes may compile alike."""

    origin = ""


def origin(app: type) -> str:
    """Where a class is defined. All classes that one function makes have one origin."""
    return f"{app.__module__}:{app.__qualname__}"


def circuits_of(description: Description) -> Circuits:
    """Identify an app. Unlike the app's id, this ignores the first entries of its maps."""
    digests = sorted(each.digest for each in description.compiled.circuits.values())
    return (getattr(description.methods, "origin", ""), description.name, *digests)


def deployed(app: type, description: Description) -> Description:
    """Record that the program deploys this class. Returns the description to use for its calls."""
    if not _active:
        return description
    for each in _active:
        each.deployed.append(app)
    methods = _Methods(description.methods)
    methods.origin = origin(app)
    return replace(description, methods=methods)


def accepted(description: Description, method: Method, outcome: Outcome) -> None:
    """Record a call that the app accepted, and each side of a merged branch that it took."""
    for each in _active:
        path = outcome.way
        guards = (side[2] for c in path.claims if c.message == BRANCH for side in c.sides)
        sides = [~number for number, guard in enumerate(guards) if outcome.value(guard)]
        called = circuits_of(description), method.name, path.answers
        each.endings += [(*called, last) for last in (None, *sides)]


@contextmanager
def refusals() -> Iterator[None]:
    """Record an app's refusal that leaves the `with` block."""
    try:
        yield
    except Unsatisfied as exc:
        if exc.ending:
            for each in _active:
                each.endings.append(exc.ending)
        raise
