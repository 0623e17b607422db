"""The record of one call of an app: its inputs and effects, as the chain encodes them.

Making one is cheap. The call runs again only when somebody looks into it.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from types import TracebackType
from typing import TYPE_CHECKING, Any, NamedTuple

from grail.calls import deferred
from grail.contract.app_class.any_token.amounts import HoldsLayout
from grail.contract.datatypes.abi.composites import NOTE_PART
from grail.contract.datatypes.maps.journal import EventShape, Numbers
from grail.contract.execution.plain.around import (
    CallContext,
    ReplayResolver,
    ResolvedApp,
    iter_reachable_apps,
)

if TYPE_CHECKING:
    from grail.contract.compiled.description import Description

CoinNumbers = tuple[int, Numbers, Numbers]
"""A coin's kind, fields and holdings, as in `plain.coins.Coin`."""

Content = Mapping[Numbers, Numbers]

_DEBUGGERS = ("bdb", "pdb", "ipdb", "pudb", "IPython", "_pydev", "pydevd", "_pytest.debugging")


class Effects(NamedTuple):
    """What an accepted call did. `PlainCall` explains most fields.

    - `minted`: the app's own units that it created, less those that it burned.
    - `reads`: for each map, the entries that it looked at, as they were before. None is absent.
    - `received`: what its pool got from callees and waiting payments, by place. Sats are -1.
    """

    before: Sequence[CoinNumbers]
    after: Sequence[CoinNumbers]
    escrows: Sequence[tuple[CoinNumbers, CoinNumbers]]
    paid: Sequence[tuple[int, Any, int]]
    minted: int
    reads: Sequence[Mapping[Numbers, Numbers | None]]
    writes: Sequence[Content]
    events: Sequence[tuple[EventShape, Numbers]]
    answer: tuple[str, int] | None = None
    received: Sequence[tuple[Any, int]] = ()

    @property
    def main_utxo_after(self) -> CoinNumbers:
        """The main UTXO that the call leaves."""
        return self.after[0]

    def with_all_tokens(self, amounts: HoldsLayout) -> tuple[Numbers, Effects]:
        """Return the tokens outside the main UTXO's fields, and effects with a slot for each."""
        movements = amounts.build_token_order((*self.before, *self.after), self.paid, self.received)
        if not movements.tokens:
            return (), self
        sides = self.before, self.after
        inputs, outputs = ([(*coin[:2], movements.holds(coin)) for coin in side] for side in sides)
        payments = movements.paid(self.paid)
        receipts = [(movements.get_index(place), n) for place, n in self.received]
        return movements.tokens, self._replace(
            before=inputs, after=outputs, paid=payments, received=receipts
        )

    def gets(self) -> list[int]:
        """Return the sender's net amount of each token, in the order of the main UTXO's."""
        amounts = [self.minted] + [0] * (len(self.main_utxo_after[2]) - 1)
        escrow_inputs, payouts = ([pair[side] for pair in self.escrows] for side in (0, 1))
        for coins, sign in (([*self.before, *escrow_inputs], 1), ([*self.after, *payouts], -1)):
            for _, _, holdings in coins:
                coin_amounts = *holdings[: len(amounts) - 1], holdings[-1]
                amounts = [total + sign * n for total, n in zip(amounts, coin_amounts, strict=True)]
        for _, place, units in self.paid:
            if isinstance(place, int):
                amounts[place] -= units
        for place, units in self.received:
            if isinstance(place, int):
                amounts[place] += units
        return amounts


class Seen(dict[Numbers, Numbers]):
    """A partial snapshot of a map: the entries that one call needs, and the full length."""

    def __init__(self, entries: Mapping[Numbers, Numbers | None], size: int) -> None:
        super().__init__((key, value) for key, value in entries.items() if value is not None)
        self._size = size

    def __len__(self) -> int:
        return self._size


@dataclass(eq=False, repr=False)
class Recorded:
    """One call. The fields up to `scope`, and `around`, are the arguments of `PlainApp.run`.

    - `main_utxo` is None for a deployment on a chain.
    - `python` is the `PlainApp` of the app's class. It is None if only the description is at hand.
    - `effects` is None if the app refused.
    - `app` identifies the app on its network.
    - `called` has the calls that it made of other apps on a chain, each with that app's field.
    """

    name: str
    main_utxo: CoinNumbers | None
    arguments: Mapping[str, Any]
    maps: Sequence[Content]
    height: int
    sender: int
    scope: tuple[int, int]
    python: Any = None
    description: Description | None = None
    effects: Effects | None = None
    app: Any = None
    around: CallContext | None = field(default=None, kw_only=True)
    called: list[tuple[str, Recorded]] = field(default_factory=list, kw_only=True)
    raised: Sequence[TracebackType] | None = field(default=None, kw_only=True)
    """The app's steps in the traceback of a refusal, once the call has run as plain Python."""

    @property
    def private(self) -> tuple[str, ...]:
        """The names of the arguments that are declared `Private`."""
        app = self.description or self.python
        method = None if app is None else app.methods.get(self.name)
        return () if method is None else method.private

    @property
    def has_secrets(self) -> bool:
        """Whether an argument is a secret, a note, or private."""
        return bool(self.private) or any(map(is_secret, self.arguments.values()))

    @cached_property
    def replay(self) -> Any:
        """The call's `Replay` as plain Python, or None if the class is not at hand."""
        return None if self.python is None else self.python.replay(self)

    def show(self) -> None:
        """Run an accepted call as plain Python, if it prints or if a debugger may stop in it."""
        if self.python is not None:
            deferred.defer_to_caller_thread(self._replay_if_debugging)

    def _replay_if_debugging(self) -> None:
        apps = self.python, *(other.app for other in iter_reachable_apps(self.around))
        if any(app.code.has_looks for app in apps) or _is_debugger_attached():
            self.replay.show()

    def steps(self) -> Sequence[TracebackType]:
        """Return the app's frames in the traceback of a rejection. This also runs its prints."""
        return self.replay.steps if self.replay else ()

    @property
    def explanation(self) -> str:
        """The lines that rejected the call, with their values. Empty without the class."""
        return self.replay.explanation if self.replay else ""

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle only the explanation of a rejection. The arguments may be secret."""
        return Explained, (self.explanation,)

    def __repr__(self) -> str:
        return f"<a call of {self.name}>"


class Explained(NamedTuple):
    """The part of a `Recorded` that survives pickling: the explanation of its rejection."""

    explanation: str

    @staticmethod
    def steps() -> Sequence[TracebackType]:
        """Return no steps."""
        return ()


def is_secret(argument: object) -> bool:
    """Return whether the numbers of an argument are those of a secret or a note."""
    if type(argument) is int or not isinstance(argument, Mapping):
        return False
    return NOTE_PART in argument or argument.keys() >= {"number", "salt"}


def _is_debugger_attached() -> bool:
    if sys.monitoring.get_tool(sys.monitoring.DEBUGGER_ID):
        return True
    tracer: Any = sys.gettrace()
    return (getattr(tracer, "__module__", "") or "").startswith(_DEBUGGERS)


def record_call_inputs(tx: Any) -> Recorded:
    """Return the record of a `PlainCall` without its effects. Its maps may have changed since."""
    app, name, main_utxo, values = tx.inputs
    names = app.methods[name].types if name in app.methods else ()
    maps = [Seen(entries._reads, len(entries._content)) for entries in tx.maps]  # noqa: SLF001 -- public names belong to the app's methods
    arguments = dict(zip(names, values, strict=False))
    record_fields = (
        name,
        main_utxo,
        arguments,
        maps,
        int(tx.height),
        tx.sender_number,
        tx.scope,
        app,
    )
    if tx.around is None:
        return Recorded(*record_fields)
    runs = list(_walk_nested_calls(tx))
    resolver = ReplayResolver({}, {})
    all_runs = [tx, *(run for _, run in runs)]
    resolved_apps = (other for run in all_runs for other in run.met)
    for resolved_app in resolved_apps:
        if resolved_app.new is None:
            resolver.apps[resolved_app.around.token] = _snapshot_app(resolved_app, runs, resolver)
        else:
            resolver.children[resolved_app.app.layout.app.__name__] = resolved_app
    return Recorded(*record_fields, around=_snapshot_context(tx.around, runs, resolver))


def _walk_nested_calls(tx: Any) -> Iterator[tuple[int, Any]]:
    for token, run in tx.inner:
        yield token, run
        yield from _walk_nested_calls(run)


def _snapshot_context(
    context: CallContext, runs: Sequence[tuple[int, Any]], resolver: ReplayResolver
) -> CallContext:
    """Return the other apps with only those entries of their maps that these runs have read."""
    apps = {
        name: _snapshot_app(resolved_app, runs, resolver)
        for name, resolved_app in context.apps.items()
    }
    return context._replace(apps=apps, resolver=context.resolver and resolver)


def _snapshot_app(
    resolved_app: ResolvedApp, runs: Sequence[tuple[int, Any]], resolver: ReplayResolver
) -> ResolvedApp:
    maps_by_run = [run.maps for token, run in runs if token == resolved_app.around.token]
    maps = []
    for index, content in enumerate(resolved_app.maps):
        read_entries = {}
        for run_maps in maps_by_run:
            read_entries.update(run_maps[index]._reads)  # noqa: SLF001
        maps.append(Seen(read_entries, len(content)))
    return resolved_app._replace(
        maps=maps, around=_snapshot_context(resolved_app.around, runs, resolver)
    )
