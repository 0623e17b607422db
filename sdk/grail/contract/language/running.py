"""What the values of the language know about the method that is running now."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, NoReturn

from grail.errors import InvalidInput
from grail.zk import location
from grail.zk.circuit import Field

BRANCH = "the call takes one side of this branch"
"""The message of the constraints of a merged branch. Its two values are the guards of its sides."""

NO_ITEM = "there is no such item"
"""The message of a table that lacks an index or a key."""

answering: ContextVar[Callable[[Any], bool]] = ContextVar("who answers an `if`")
"""While a method runs, holds the function that decides which branch an `if` takes on this path."""

running: ContextVar[Any] = ContextVar("running")
"""While a method is traced, holds its `TracedCall`."""

in_python: ContextVar[Any] = ContextVar("in_python", default=None)
"""While a method runs as plain Python, holds its `PlainCall`, which then does the computing."""

any_tokens: ContextVar[Any] = ContextVar("any_tokens", default=None)
"""While a method is traced whose app has coins of any token, holds its `AnyTokens`."""

with_apps: ContextVar[Any] = ContextVar("with_apps", default=None)
"""While a method is traced, holds its `OpenApps`, if it has any."""

skipping: ContextVar[bool] = ContextVar("skipping", default=False)
"""True while `grail.contract.branches` tests whether padding a list of orders with zeros changes
what a method does. During that test, `x - 0` and `0 // x` add no constraints."""

has_wide: ContextVar[bool] = ContextVar("has_wide", default=False)
"""True while a method runs whose app has a `U128` or an `I64`. `mul_div` then has no limit."""

merging: ContextVar[Any] = ContextVar("merging", default=None)
"""While a method is traced whose branches merge, holds its `Flow`."""


class NeedsValue(InvalidInput):
    """Python needs a value that is unknown. The compiler then tries `merging.by_value`."""


def record_error(error: InvalidInput) -> InvalidInput:
    """Return a compile error to raise. The trace keeps it, to see whether other code catches it."""
    if (call := running.get(None)) is not None:
        call.compile_errors.append(error)
    return error


def needs_value(what: str, instead: str) -> NoReturn:
    """Raise `NeedsValue` with the app's line."""
    error = InvalidInput if answering.get(None) is None else NeedsValue
    raise record_error(error(f"{location.place(*location.app_line())}: {what}", hint=instead))


def as_owner(value: Any) -> Any:
    """Return the running app as an owner, if the value is `self`; and else the value."""
    convert = getattr(type(value), "_as_owner", None)
    return value if convert is None else convert(value)


def fork(effect: str) -> None:
    """Call this before an effect that cannot merge. Calls with the effect get their own circuit."""
    if (flow := merging.get()) is not None:
        flow.fork(effect)


def guard() -> Field | None:
    """Return the value that is 1 if the call reaches the running line, or None if all calls do."""
    return None if (flow := merging.get()) is None else flow.circuit.guard


def by_kind(*operands: Any) -> Callable[..., Any] | None:
    """If one of these is a merged number of several kinds, return what applies a function."""
    for each in operands if merging.get() is not None else ():
        if apply := getattr(type(each), "_by_kind", None):
            return lambda function, **how: apply(function, *operands, **how)
    return None
