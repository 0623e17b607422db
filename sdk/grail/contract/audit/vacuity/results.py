"""Checks an invariant's result, since Python takes almost any object for true.

A list may mean "there is one", as `step.events("Paid")` does. So a collection is an error only when
it hides a false condition. `grail.verification.results` restates this for proofs.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Iterator, ValuesView
from typing import Any

from grail.contract.audit.views import to_builtin_value

HINT = "return one condition; join several with `and` or all(), and put a message in the docstring"

NONE_PROBLEM = "it returns None, which counts as false"
NONE_HINT = "return a condition on every path, or write only `assert` statements and no result"


def check_result(result: object, action: str) -> None:
    """Raise `TypeError` for a result that is true only by its type. `action` is `step.action`."""
    is_message = type(result) is str and result not in {"", action}
    if is_message or isinstance(result, Iterator) or callable(result):
        raise TypeError(f"{describe_result(result)}: {HINT}")
    if hides_false(result):
        kind = type(result).__name__
        raise TypeError(f"it returns a {kind} that hides a false condition: {HINT}")


def hides_false(value: object) -> bool:
    """Return whether a value is a collection with a false condition."""
    return not all(_find_conditions(value))


def is_suspect(result: object) -> bool:
    """Return whether a result is true by its type, but was probably meant to be a condition."""
    if isinstance(result, Awaitable | AsyncIterator):
        return True
    if type(result) is tuple and any(type(item) is int for item in result):
        return True
    return bool(_find_conditions(result))


def describe_result(result: object) -> str:
    """Say why a result is no condition."""
    return f"it returns a {type(result).__name__}, which is true whatever it contains"


def _has_message(value: object) -> bool:
    return type(value) is tuple and any(type(item) is str for item in value)


def _find_conditions(value: Any) -> list[bool]:
    """Return the conditions in a collection. Maps, records and coins have none."""
    if type(value) is dict:
        value = value.values()
    if type(value) not in {tuple, list, set, frozenset} and not isinstance(value, ValuesView):
        return []
    has_message = _has_message(value)
    conditions = []
    for item in map(to_builtin_value, value):
        if type(item) is bool or (has_message and type(item) is not str):
            conditions.append(bool(item))
        if type(item) is list or _has_message(item):
            conditions += _find_conditions(item)
    return conditions
