"""What a run as plain Python needs beyond its own app: other apps, and the payments that wait."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

Waiting = Mapping[int, Sequence[int]]
"""The payments that wait for an app, the largest first, by their token's number. Sats are 0."""


class Around(NamedTuple):
    """An app's numbers as a token and as an owner, its payments, and the apps of its fields."""

    token: int
    owner: int
    waiting: Waiting
    apps: Mapping[str, Found]


class Found(NamedTuple):
    """Another app, as a transaction finds it: its `PlainApp`, and arguments of `PlainApp.run`."""

    app: Any
    pool: Any
    maps: Sequence[Any]
    scope: tuple[int, int]
    around: Around


class Called(NamedTuple):
    """A call of the app in a field. `tx` is that app's `PlainCall`."""

    field: str
    found: Found
    tx: Any


class Seen(NamedTuple):
    """A read of an app as the transaction finds it. `read` repeats it on another run."""

    token: int
    what: str
    read: Callable[[Any], Any]
    numbers: object


def reached(around: Around | None) -> Iterator[Found]:
    """Yield the apps that an app's fields name, at any depth."""
    for found in around.apps.values() if around else ():
        yield found
        yield from reached(found.around)


def callees(tx: Any) -> Iterator[Called]:
    """Yield the calls of a `PlainCall` at any depth, each before those that it made."""
    for called in tx.called:
        yield called
        yield from callees(called.tx)


def with_payment(waiting: Waiting, token: int, units: int) -> Waiting:
    """Return these payments and one more."""
    return {**waiting, token: sorted([*waiting.get(token, ()), units], reverse=True)}


def without_collected(waiting: Waiting, collected: Mapping[int, int]) -> Waiting:
    """Return the payments that are left after a run has taken so many of each token."""
    left = {token: units[collected.get(token, 0) :] for token, units in waiting.items()}
    return {token: units for token, units in left.items() if units}
