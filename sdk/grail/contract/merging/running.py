"""Calls a function of an app so that its branches merge."""

from __future__ import annotations

import sys
import traceback
from collections.abc import Callable, Iterable
from contextvars import ContextVar
from typing import Any, Protocol, TypeVar

from grail.contract.language import signs
from grail.contract.language.running import merging
from grail.contract.merging import hooks
from grail.contract.merging.flow import Flow
from grail.contract.merging.plan import NOWHERE, CannotMerge, Origins, Plan, origins_of
from grail.contract.traced.refusals import refusal_of
from grail.contract.watching.caught_errors import raise_caught_errors
from grail.contract.watching.outside import ChangedOutside
from grail.errors import InvalidInput, TooLarge, Unsatisfied
from grail.zk import location

_SHOWN_LINES = 6

_Result = TypeVar("_Result")

NEEDS_CONSTANT = "a constant that depends on a condition, and is used where Python needs its value"

_is_forking = ContextVar("is_forking", default=False)
"""True while a function runs whose branches do not merge."""


class TooManyWays(InvalidInput):
    """A method has too many execution paths, or too many branches on one of them."""


class Forked(Protocol):
    """A run of a method: the place and the cause of each branch of its execution path."""

    asked: list[tuple[str, int]]
    causes: list[str]


def too_many(what: str, runs: Iterable[Forked]) -> TooManyWays:
    """Return the error that names the effects which have forked in these runs."""
    lines: dict[str, set[tuple[str, int]]] = {}
    for each in runs:
        for line, cause in zip(each.asked, each.causes, strict=True):
            lines.setdefault(cause, set()).add(line)
    if lines.keys() == {""}:
        return TooManyWays(what, hint="in a loop, take a fixed number of steps")
    named = []
    for cause, places in lines.items():
        shown = ", ".join(location.place(*at) for at in sorted(places)[:_SHOWN_LINES])
        named.append(f"{cause or 'a branch of another app'} ({shown})")
    return TooManyWays(
        f"{what}. Each of these needs a circuit with it and one without: {'; '.join(named)}",
        hint="do it once and outside the `if`, with values that the `if` chooses; or split the "
        "action. Other branches cost no circuit",
    )


def without_leaks(how: Plan, trace: Callable[[], _Result]) -> _Result:
    """Trace a method. Raises `CannotMerge` for the branches whose sides leak a change.

    A table that the first trace fills for good is no leak: an id must not depend on a warm cache.
    """
    for _ in range(2):
        how.leaks.clear()
        try:
            result = trace()
        except InvalidInput:
            if not how.leaks:
                raise
        if not how.leaks:
            return result
    raise CannotMerge(how.leaks, "a side that changes a cache, or another thing outside the call")


def run(flow: Flow | None, function: Callable[..., Any], /, *given: Any, **named: Any) -> Any:
    """Call a function. Without a flow, each of its branches forks. Raises `CannotMerge`."""
    if flow is not None and _is_forking.get():  # only a flow can compute with its result
        raise TooManyWays("a method must merge if it calls one that merges")
    token = merging.set(flow)
    if flow is None:
        forking = _is_forking.set(True)
        try:
            with raise_caught_errors():
                return function(*given, **named)
        finally:
            _is_forking.reset(forking)
            merging.reset(token)
    noting = signs.noting.set(None)  # a merged number has the sign that Python gives it
    flow.entry = sys._getframe()  # noqa: SLF001 -- inspect.stack() is slow
    try:
        with raise_caught_errors():
            result = hooks.merged(function)(*given, **named)
        flow.finish()
    except (TooManyWays, TooLarge, ChangedOutside, Unsatisfied):
        raise
    except RecursionError as error:
        raise InvalidInput(
            f"{location.place(*location.raised_at(error))}: this recursion is too deep, or only "
            "the app's numbers end it",
            hint="write `for _ in range(32):` with the most rounds that it needs, and `break`",
        ) from None
    except Exception as error:
        if refusal_of(error) is not None:
            raise
        for suspects in (_suspects(error), flow.plan.constants):
            if suspects - flow.plan.forks.keys():
                raise CannotMerge(suspects, NEEDS_CONSTANT, error) from None
        raise
    finally:
        flow.entry = flow.circuit.guard = None
        signs.noting.reset(noting)
        merging.reset(token)
    return result


def _suspects(error: Exception) -> Origins:
    """Return the origins of the merged constants that the failing operation has got."""
    found = origins_of(getattr(error, "obj", None))
    for frame, _ in reversed([*traceback.walk_tb(error.__traceback__)]):
        if not location.is_of_language(frame):
            return found
        found |= origins_of(*frame.f_locals.values())
    return NOWHERE
