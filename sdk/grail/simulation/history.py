"""The past of a simulation: the histories of its apps, its receipts, and traces.

A row of an app's log has the call's height, the action, the sender and the journal; then
the pool's fields and holdings after the call; then what the sender got; then the arguments. The
journal is None, or has the writes to each map, the events, the answer, and what the sender got of
tokens that the pool does not name. A fifth part says that a chain would not show the sender. A
sixth has the pool's shares of the apps in its fields.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any, NamedTuple

from grail.client.app_coins import beside
from grail.client.app_history import (
    AppEvent,
    History,
    flatten_events,
    make_reorg_error,
    read_history_limits,
    read_since_argument,
)
from grail.client.maps.views import Published, plain
from grail.contract.abi.scalars import OWNER, U64, U128
from grail.contract.abi.types import Scalar
from grail.contract.any_token.amounts import widened
from grail.contract.call import DEPLOY
from grail.contract.debug.of_python import accepted
from grail.contract.debug.trace import Trace, Tracer, no_call, refused_call
from grail.contract.plain.coins import Coin
from grail.display.frames import Columns, columns_of
from grail.errors import InvalidInput, Unsatisfied
from grail.payments.receipt import Receipts
from grail.protocol.charms.app import Contract
from grail.simulation.log import Log
from grail.simulation.plans import Plan
from grail.simulation.receipts import Simulated, SimulatedPayment
from grail.simulation.views import Views, Writes
from grail.simulation.world import AppState, World

FIRST_FIELD = 4


class Logged(NamedTuple):
    """A row of an app's log. `gets` is in the order of `tokens`."""

    height: int
    action: str
    sender: int
    writes: Writes
    events: Sequence[Any]
    answer: tuple[str | type, int] | None
    pool: Coin
    gets: Sequence[int]
    arguments: Sequence[Any]
    tokens: Sequence[int]


def logged(state: AppState, at: int) -> Logged:
    """Return a row of an app's log."""
    height, action, sender, journal, *rest = state.log[at]
    fields, tokens = len(state.pool.fields), len(state.tokens)
    pool = Coin(0, tuple(rest[:fields]), tuple(rest[fields : fields + tokens]))
    gets, arguments = rest[fields + tokens : fields + 2 * tokens], rest[fields + 2 * tokens :]
    writes, events, answer, others = (
        journal[:4] if journal else ([{}] * len(state.maps), (), None, {})
    )
    pool = pool._replace(holds=state.app.plain.amounts.holding(pool, _kept(journal)))
    count = len(state.app.plain.methods[action].types)
    got, of = widened(gets, others.values()), widened(state.tokens, others)
    return Logged(height, action, sender, writes, events, answer, pool, got, arguments[:count], of)


class SimulatedEvent(Simulated, AppEvent):
    """An action in a simulation's history. It has no txid."""

    def _transaction_as_dict(self) -> dict[str, Any]:
        return {}


def _kept(journal: Sequence[Any] | None) -> dict[int, int]:
    return journal[5] if journal and journal[5:] else {}


def is_hidden(journal: Sequence[Any] | None) -> bool:
    """Whether the journal of a row says that a chain would not show the sender."""
    return journal is not None and any(journal[4:5])


def receipts_of(world: World, *, is_funded: bool) -> Receipts:
    """Return a receipt for each transaction so far. As on a chain, these lack actions' results."""
    found, actions = Receipts(), Counter[bytes]()

    def acted(key: bytes) -> str:
        state = world.apps[key]
        actions[key] += 1
        return f"{world.app_name(state.app)} {state.log[actions[key] - 1][1]}"

    for kind, *parts in world.steps:
        if kind == DEPLOY:
            actions[parts[0]] += 1
            found.append(SimulatedPayment(f"{world.apps[parts[0]].app.outline.name} {DEPLOY}"))
        elif kind == "use":
            first, *_ = (acted(key) for key in parts if type(key) is bytes)
            actions.update(key for part in parts if type(part) is tuple for key in part)
            found.append(SimulatedPayment(parts[-1] if type(parts[-1]) is str else first))
        elif kind == "order":
            app = world.apps[parts[2]].app
            assert app.outline.escrow is not None
            found.append(SimulatedPayment(f"{world.app_name(app)} {app.outline.escrow.name}"))
        elif kind != "wallet" or is_funded:
            found.append(SimulatedPayment(_WHAT.get(kind) or kind))
    return found


_WHAT = {"wallet": "payment", "faucet": "payment", "issue": "token issue", "take back": "recovery"}


class LoggedRows:
    """The actions that an app has had so far. Later actions do not change this."""

    def __init__(self, world: World, state: AppState) -> None:
        self._state = AppState(
            state.app, state.tokens, state.pool, state.maps, log=state.log.copy()
        )
        self._views = Views(world, self._state)

    @property
    def log(self) -> Log:
        """The rows in plain numbers."""
        return self._state.log

    def __len__(self) -> int:
        return len(self._state.log)

    def __getitem__(self, at: int, /) -> AppEvent:
        row, views = logged(self._state, at), self._views
        return SimulatedEvent(
            height=row.height + 1,
            action=row.action,
            state=views.coin(row.pool),
            sender=None if is_hidden(self._state.log[at][3]) else views.owner(row.sender),
            gets=views.units(row.gets, row.tokens, by_name=True),
            wrote=views.wrote(row.writes),
            events=views.events(row.events),
        )

    def columns(self) -> Columns:
        """The columns of a real network's history, without `txid`."""
        log, tokens = self._state.log, self._views.token_names
        first: dict[str, Any] = {"height": [height + 1 for height in log.column(0)]}
        senders = zip(self._shown(OWNER, log.column(2)), log.column(3), strict=True)
        first |= {
            "action": log.column(1),
            "sender": [None if is_hidden(j) else s for s, j in senders],
        }
        published, events = self._journal(log.column(3))
        at = FIRST_FIELD + len(self._state.pool.fields)
        held = {f"holds {name}": log.column(at + i) for i, name in enumerate(tokens)}
        for row, journal in enumerate(log.column(3)):
            for token, units in _kept(journal).items():
                if (name := f"holds {self._views.shown(token)}") not in held:
                    held[name] = [0] * len(log)
                held[name][row] = units
        columns = beside(
            first | published, self._fields(), {n: c for n, c in held.items() if any(c)}
        )
        flows = {name: log.column(i) for i, name in enumerate(tokens, at + len(tokens))}
        for row, journal in enumerate(log.column(3)):
            for token, units in journal[3].items() if journal else ():
                if (name := self._views.shown(token)) not in flows:
                    flows[name] = [0] * len(log)
                flows[name][row] = units
        for name, gets in flows.items():
            if any(gets):
                columns[f"paid {name}"] = [-n if n < 0 else 0 for n in gets]
                columns[f"got {name}"] = [max(0, n) for n in gets]
        return columns | events

    def _shown(self, type_: Scalar, numbers: list[int]) -> list[Any]:
        if type_ in [U64, U128]:
            return numbers
        shown = {n: plain(type_.to_python(n, self._views)) for n in set(numbers)}
        return [*map(shown.__getitem__, numbers)]

    def _fields(self) -> dict[str, list[Any]]:
        pool, log = self._state.app.outline.coins[0], self._state.log
        places = range(FIRST_FIELD, FIRST_FIELD + len(pool.fields))
        fields = pool.shown(places, lambda type_, at: self._shown(type_, log.column(at)))
        return {
            name: [*map(list, zip(*column, strict=True))] if name in pool.lists else column
            for name, column in fields.items()
        }

    def _journal(self, journals: list[Any]) -> tuple[dict[str, Any], dict[str, Any]]:
        """Return the columns `wrote` and `events`, and those with the values of events."""
        if not any(journal and any(journal[:3]) for journal in journals):
            return {}, {}
        views = self._views.remembering()
        published, counts, cells = list[Any](), list[Any](), list[Any]()
        for journal in journals:
            wrote, events = (
                (views.wrote(journal[0]), views.events(journal[1])) if journal else ({}, ())
            )
            published.append(Published(wrote=wrote, events=events)._journal_as_dict())  # noqa: SLF001
            counts.append(Counter(f"emits {event.name}" for event in events) if events else {})
            cells.append(flatten_events(events) if events else {})
        return columns_of(published), columns_of(counts, 0) | columns_of(cells)


class LogBookmark(NamedTuple):
    """Where a simulated history ends: after `end` rows of `log`, and not below a height."""

    contract: Contract
    above: int
    log: Log
    end: int


def count_up_to(log: Log, height: int, least: int = 0) -> int:
    """Return the number of actions in the blocks up to a height. It reads only the later rows."""
    count = len(log) if height >= 0 else least
    while count > least and log[count - 1][0] >= height:
        count -= 1
    return count


def history_of(
    world: World, state: AppState, most: int | None, since: object, confirmations: int
) -> History:
    """See `grail.client.app_history.history`."""
    most, confirmations = read_history_limits(most, confirmations)
    log, contract = state.log, state.app.contract
    start = read_since_argument(since, contract)
    old = LogBookmark(contract, start, log, 0) if isinstance(start, int) else start
    if not log.starts_with(old.log, old.end):
        raise make_reorg_error(world.app_name(state.app))
    first = count_up_to(log, old.above, old.end)
    end = count_up_to(log, world.height + 1 - confirmations, first) if confirmations else len(log)
    first = first if most is None else max(first, end - most)
    history = History(rows := LoggedRows(world, state))
    if end - first < len(log):
        history = history[first:end]
    history._bookmark = old._replace(log=rows.log, end=end)  # noqa: SLF001 -- as on a chain
    return history


def trace_of(world: World, which: Any) -> Trace:
    """See `Simulation.trace`."""
    if isinstance(which, Unsatisfied):
        call = refused_call(which)
        if not isinstance(call.app, tuple):
            raise InvalidInput("got a refusal of another network", hint="give it to that network")
        return Trace(calls=[_tracer(*call.app).trace(call, refusal=str(which))])
    steps = getattr(which, "steps", None) or [which]
    plans: Any = world.last if which is None else [getattr(each, "plan", None) for each in steps]
    if not plans or not all(isinstance(each, Plan) for each in plans):
        raise no_call("the simulation" if which is None else f"this {type(which).__name__}")
    calls = []
    for plan in plans:
        own = accepted(plan.tx)
        calls.append(_tracer(plan.world, plan.state).trace(own))
        calls += [_tracer(p.world, p.state).called(accepted(p.tx), own) for p in plan.called]
    return Trace(calls=calls)


def _tracer(world: World, state: AppState) -> Tracer:
    return Tracer(state.app.outline, world.app_name(state.app), world.directory.name_of)
