"""What a run as plain Python needs beyond its own app: other apps, and the payments that wait."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Protocol

Waiting = Mapping[int, Sequence[int]]
"""The payments that wait for an app, the largest first, by their token's number. Sats are 0."""


class Around(NamedTuple):
    """An app's numbers as a token and as an owner, its payments, and the apps of its fields.

    `beyond` finds the apps that it calls through an interface, and makes its children.
    """

    token: int
    owner: int
    waiting: Waiting
    apps: Mapping[str, Found]
    beyond: Beyond | None = None


class Found(NamedTuple):
    """Another app, as a transaction finds it: its `PlainApp`, and arguments of `PlainApp.run`.

    For a child, `new` has what its network needs in order to keep it.
    """

    app: Any
    pool: Any
    maps: Sequence[Any]
    scope: tuple[int, int]
    around: Around
    new: Any = None


class Request(NamedTuple):
    """A call through an interface. `least` has its bounds: what the callee must at least give.

    Amounts are by the numbers of tokens, and None stands for sats. A negative one is taken.
    """

    signature: Any
    arguments: Sequence[int]
    least: Mapping[int | None, int]


class Reply(NamedTuple):
    """What a callee returns, as stored numbers, and what it gives its caller."""

    results: Sequence[int]
    gets: Mapping[int | None, int]


Replier = Callable[[Request], Reply]
"""Stands in for a callee whose class is not at hand."""


class Beyond(Protocol):
    """The apps of a network that no field fixes."""

    def find(self, token: int, /) -> Found | Replier | None:
        """Return the app with this token, or None."""

    def child(self, app: Any, /) -> Found:
        """Return a new app with the rules of a `PlainApp`. It has no pool yet."""


class Met(NamedTuple):
    """The apps that an earlier run has met, for the same run again. Children are by class name."""

    apps: dict[int, Found | Replier]
    children: dict[str, Found]

    def find(self, token: int, /) -> Found | Replier | None:
        """See `Beyond`."""
        return self.apps.get(token)

    def child(self, app: Any, /) -> Found:
        """See `Beyond`. A refused run may not have come so far."""
        unknown = Found(app, None, (), (0, 0), Around(1, 1, {}, {}))
        found = self.children.get(app.layout.app.__name__, unknown)
        return found._replace(app=app, maps=[{} for _ in app.maps])


class Called(NamedTuple):
    """A call of another app. `tx` is its `PlainCall`. `field` is empty unless a field fixes it."""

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
    """Yield the apps that an app's fields name, at any depth, and those that its run has `Met`."""
    yield from _named(around)
    if around is not None and isinstance(around.beyond, Met):
        for found in (*around.beyond.apps.values(), *around.beyond.children.values()):
            if isinstance(found, Found) and found.app is not None:
                yield from (found, *_named(found.around))


def _named(around: Around | None) -> Iterator[Found]:
    for found in around.apps.values() if around else ():
        yield found
        yield from _named(found.around)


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
