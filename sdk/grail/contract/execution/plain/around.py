"""The context of a call that runs as plain Python: other apps, and pending payments."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Protocol

PendingPayments = Mapping[int, Sequence[int]]
"""The payments that wait for an app, the largest first, by their token's number. Sats are 0."""


class PromptPayments(NamedTuple):
    """Payments `to=` an app that a trial lets arrive at once.

    `units` has the amounts of `token` by the app whose call brings them. Sats are the token 0.
    """

    token: int
    units: Mapping[int, int]


class CallContext(NamedTuple):
    """An app's token and owner ids, its pending payments, and the apps that its fields name.

    `resolver` finds the apps that it calls through an interface, and makes its children.
    """

    token: int
    owner: int
    waiting: PendingPayments
    apps: Mapping[str, ResolvedApp]
    resolver: AppResolver | None = None
    prompt_payments: PromptPayments | None = None


class ResolvedApp(NamedTuple):
    """Another app, as a transaction finds it: its `PlainApp`, and arguments of `PlainApp.run`.

    For a child, `new` has what its network needs in order to keep it.
    """

    app: Any
    main_utxo: Any
    maps: Sequence[Any]
    scope: tuple[int, int]
    around: CallContext
    new: Any = None


class InterfaceRequest(NamedTuple):
    """A call through an interface. `least` has what the callee must at least give.

    Amounts are by the numbers of tokens, and None stands for sats. A negative one is taken.
    """

    signature: Any
    arguments: Sequence[int]
    least: Mapping[int | None, int]
    may_take_less: bool = True
    """False for a `tx.swap` without `partial=True`: the callee must take exactly its bound."""


class InterfaceReply(NamedTuple):
    """What a callee returns, as stored numbers, and what it gives its caller."""

    results: Sequence[int]
    gets: Mapping[int | None, int]


class InterfaceCall(NamedTuple):
    """A finished call through an interface. `callee` is the number of the app's own token."""

    callee: int
    request: InterfaceRequest
    reply: InterfaceReply


CalleeStub = Callable[[InterfaceRequest], InterfaceReply]
"""Stands in for a callee whose class is not at hand."""


class AppResolver(Protocol):
    """Resolves the apps that no field names: those behind an interface, and new children."""

    def find(self, token: int, /) -> ResolvedApp | CalleeStub | None:
        """Return the app with this token, or None."""

    def child(self, app: Any, /) -> ResolvedApp:
        """Return a new app with the rules of a `PlainApp`. It has no main UTXO yet."""


class ReplayResolver(NamedTuple):
    """Resolves the apps that an earlier run used, for its replay. Children are by class name."""

    apps: dict[int, ResolvedApp | CalleeStub]
    children: dict[str, ResolvedApp]

    def find(self, token: int, /) -> ResolvedApp | CalleeStub | None:
        """Return the recorded app or stub with this token, or None."""
        return self.apps.get(token)

    def child(self, app: Any, /) -> ResolvedApp:
        """Return the recorded child of this app's class, with empty maps.

        Returns a placeholder if a rejected run did not get this far.
        """
        placeholder = ResolvedApp(app, None, (), (0, 0), CallContext(1, 1, {}, {}))
        child_app = self.children.get(app.layout.app.__name__, placeholder)
        return child_app._replace(app=app, maps=[{} for _ in app.maps])


class NestedCall(NamedTuple):
    """A call of another app. `tx` is its `PlainCall`, and `field` its app field, if any."""

    field: str
    callee: ResolvedApp
    tx: Any


class AppRead(NamedTuple):
    """A read of an app as the transaction finds it. `read` repeats it on another run."""

    token: int
    what: str
    read: Callable[[Any], Any]
    numbers: object


def iter_reachable_apps(context: CallContext | None) -> Iterator[ResolvedApp]:
    """Yield the apps that an app's fields name, at any depth, and those that its run resolved."""
    yield from _walk_field_apps(context)
    if context is not None and isinstance(context.resolver, ReplayResolver):
        for app in (*context.resolver.apps.values(), *context.resolver.children.values()):
            if isinstance(app, ResolvedApp) and app.app is not None:
                yield from (app, *_walk_field_apps(app.around))


def _walk_field_apps(context: CallContext | None) -> Iterator[ResolvedApp]:
    for app in context.apps.values() if context else ():
        yield app
        yield from _walk_field_apps(app.around)


def walk_nested_calls(tx: Any) -> Iterator[NestedCall]:
    """Yield the calls of a `PlainCall` at any depth, each before those that it made."""
    for nested_call in tx.called:
        yield nested_call
        yield from walk_nested_calls(nested_call.tx)


def add_pending_payment(payments: PendingPayments, token: int, units: int) -> PendingPayments:
    """Return these payments and one more."""
    return {**payments, token: sorted([*payments.get(token, ()), units], reverse=True)}


def remove_collected_payments(
    payments: PendingPayments, collected_counts: Mapping[int, int]
) -> PendingPayments:
    """Return the payments that are left after a run has taken so many of each token."""
    remaining = {
        token: units[collected_counts.get(token, 0) :] for token, units in payments.items()
    }
    return {token: units for token, units in remaining.items() if units}
