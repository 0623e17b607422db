"""`Recorded`: what went into one call of an app and what came out, in the numbers of the chain.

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
from grail.contract.any_token.amounts import Amounts
from grail.contract.maps.hashes import NOTE_PART
from grail.contract.maps.journal import EventShape, Numbers
from grail.contract.plain.around import Around, Found, Met, reached

if TYPE_CHECKING:
    from grail.contract.description import Description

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

    def with_all_tokens(self, amounts: Amounts) -> tuple[Numbers, Effects]:
        """Return the tokens that the pool does not name, and the effects with a place for each."""
        moved = amounts.moved((*self.before, *self.after), self.paid, self.received)
        if not moved.tokens:
            return (), self
        sides = self.before, self.after
        had, has = ([(*coin[:2], moved.holds(coin)) for coin in side] for side in sides)
        paid, got = moved.paid(self.paid), [(moved.place(at), n) for at, n in self.received]
        return moved.tokens, self._replace(before=had, after=has, paid=paid, received=got)

    def gets(self) -> list[int]:
        """Return what the sender gets, in the order of the pool's `holds`."""
        gets = [self.minted] + [0] * (len(self.after[0][2]) - 1)
        taken, left = ([pair[side] for pair in self.escrows] for side in (0, 1))
        for coins, sign in (([*self.before, *taken], 1), ([*self.after, *left], -1)):
            for _, _, holds in coins:
                own = *holds[: len(gets) - 1], holds[-1]
                gets = [had + sign * n for had, n in zip(gets, own, strict=True)]
        for _, place, units in self.paid:
            if isinstance(place, int):
                gets[place] -= units
        for place, units in self.received:
            if isinstance(place, int):
                gets[place] += units
        return gets


class Seen(dict[Numbers, Numbers]):
    """The entries of a map that one call needs. Its length is that of the whole map."""

    def __init__(self, entries: Mapping[Numbers, Numbers | None], size: int) -> None:
        super().__init__((key, value) for key, value in entries.items() if value is not None)
        self._size = size

    def __len__(self) -> int:
        return self._size


@dataclass(eq=False, repr=False)
class Recorded:
    """One call. The fields up to `scope`, and `around`, are the arguments of `PlainApp.run`.

    - `pool` is None for a deployment on a chain.
    - `python` is the `PlainApp` of the app's class. It is None if only the description is at hand.
    - `effects` is None if the app refused.
    - `app` identifies the app on its network.
    - `called` has the calls that it made of other apps on a chain, each with that app's field.
    """

    name: str
    pool: CoinNumbers | None
    arguments: Mapping[str, Any]
    maps: Sequence[Content]
    height: int
    sender: int
    scope: tuple[int, int]
    python: Any = None
    description: Description | None = None
    effects: Effects | None = None
    app: Any = None
    around: Around | None = field(default=None, kw_only=True)
    called: list[tuple[str, Recorded]] = field(default_factory=list, kw_only=True)
    raised: Sequence[TracebackType] | None = field(default=None, kw_only=True)
    """The app's steps in the traceback of a refusal, once the call has run as plain Python."""

    @property
    def has_secrets(self) -> bool:
        """Whether an argument is a secret or a note."""
        return any(map(is_secret, self.arguments.values()))

    @cached_property
    def replay(self) -> Any:
        """The call's `Replay` as plain Python, or None if the class is not at hand."""
        return None if self.python is None else self.python.replay(self)

    def show(self) -> None:
        """Run an accepted call as plain Python, if it prints or if a debugger may stop in it."""
        if self.python is not None:
            deferred.defer_to_caller_thread(self._show)

    def _show(self) -> None:
        apps = self.python, *(each.app for each in reached(self.around))
        if any(each.code.has_looks for each in apps) or _is_debugged():
            self.replay.show()

    def steps(self) -> Sequence[TracebackType]:
        """Return the app's steps in the traceback of a refusal. This also shows its prints."""
        return self.replay.steps if self.replay else ()

    @property
    def explanation(self) -> str:
        """The lines that refused the call, with their values. Empty without the class."""
        return self.replay.explanation if self.replay else ""

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle only the explanation of a refusal. The arguments may be secret."""
        return Explained, (self.explanation,)

    def __repr__(self) -> str:
        return f"<a call of {self.name}>"


class Explained(NamedTuple):
    """What is left of a `Recorded` in another process."""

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


def _is_debugged() -> bool:
    if (monitoring := getattr(sys, "monitoring", None)) and monitoring.get_tool(0):
        return True  # 0 is `sys.monitoring.DEBUGGER_ID`
    tracer: Any = sys.gettrace()
    return (getattr(tracer, "__module__", "") or "").startswith(_DEBUGGERS)


def inputs_of(tx: Any) -> Recorded:
    """Return the record of a `PlainCall` without its effects. Its maps may have changed since."""
    app, name, pool, given = tx.inputs
    names = app.methods[name].types if name in app.methods else ()
    maps = [Seen(each._reads, len(each._content)) for each in tx.maps]  # noqa: SLF001 -- public names belong to the app's methods
    arguments = dict(zip(names, given, strict=False))
    first = name, pool, arguments, maps, int(tx.height), tx.sender_number, tx.scope, app
    if tx.around is None:
        return Recorded(*first)
    runs, met = [*_runs_in(tx)], Met({}, {})
    for found in (each for run in (tx, *(run for _, run in runs)) for each in run.met):
        if found.new is None:
            met.apps[found.around.token] = _seen(found, runs, met)
        else:
            met.children[found.app.layout.app.__name__] = found
    return Recorded(*first, around=_as_seen(tx.around, runs, met))


def _runs_in(tx: Any) -> Iterator[tuple[int, Any]]:
    for token, run in tx.inner:
        yield token, run
        yield from _runs_in(run)


def _as_seen(around: Around, runs: Sequence[tuple[int, Any]], met: Met) -> Around:
    """Return the other apps with only those entries of their maps that these runs have read."""
    apps = {name: _seen(found, runs, met) for name, found in around.apps.items()}
    return around._replace(apps=apps, beyond=around.beyond and met)


def _seen(found: Found, runs: Sequence[tuple[int, Any]], met: Met) -> Found:
    own = [run.maps for token, run in runs if token == found.around.token]
    maps = [
        Seen({key: n for each in own for key, n in each[at]._reads.items()}, len(content))  # noqa: SLF001
        for at, content in enumerate(found.maps)
    ]
    return found._replace(maps=maps, around=_as_seen(found.around, runs, met))
