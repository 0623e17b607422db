"""The past of a simulation: the histories of its apps, its receipts, and traces."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import cache, partial
from typing import Any, NamedTuple

from grail.calls.tracebacks import find_rejection
from grail.client.app_coins import merge_with_app_fields
from grail.client.maps.views import Event, Published, convert_for_json
from grail.client.results.app_history import (
    AppEvent,
    History,
    add_field_columns,
    flatten_events,
    make_reorg_error,
    read_history_limits,
    read_since_argument,
)
from grail.contract.app_class.any_token.amounts import insert_before_sats
from grail.contract.app_class.call import DEPLOY
from grail.contract.datatypes.abi.scalars import OWNER, U64, U128
from grail.contract.datatypes.abi.types import Scalar
from grail.contract.execution.debug.python_records import record_acceptance
from grail.contract.execution.debug.trace import (
    CallTraceBuilder,
    Trace,
    get_rejected_call,
    make_no_trace_error,
)
from grail.contract.execution.plain.coins import Coin
from grail.display.amounts import Denomination
from grail.display.frames import Columns, rows_to_columns
from grail.errors import InvalidInput
from grail.payments.receipt import Receipts
from grail.protocol.charms.app import Contract
from grail.simulation.engine.log import Log
from grail.simulation.engine.plans import Plan
from grail.simulation.engine.rows import (
    ACTION,
    EMPTY_JOURNAL,
    FIRST_FIELD,
    HEIGHT,
    JOURNAL,
    SENDER,
    DeployStep,
    Journal,
    read_journal,
    read_stages,
)
from grail.simulation.engine.world import CHEAT, AppState, World
from grail.simulation.reading.views import Views, Writes
from grail.simulation.receipts import Simulated, SimulatedPayment


class LoggedCall(NamedTuple):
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
    is_sender_hidden: bool = False
    stage: int = 0


def read_logged_call(state: AppState, index: int) -> LoggedCall:
    """Return a row of an app's log."""
    height, action, sender, stored_journal, *rest = state.log[index]
    journal = read_journal(stored_journal)
    field_count = len(state.pool.fields)
    token_count = len(state.tokens)
    main_utxo = Coin(
        0, tuple(rest[:field_count]), tuple(rest[field_count : field_count + token_count])
    )
    gets = rest[field_count + token_count : field_count + 2 * token_count]
    arguments = rest[field_count + 2 * token_count :]
    main_utxo = main_utxo._replace(
        holds=state.app.plain.amounts.build_holds(main_utxo, journal.held_shares)
    )
    count = len(state.app.plain.methods[action].types)
    all_gets = insert_before_sats(gets, journal.other_gets.values())
    all_tokens = insert_before_sats(state.tokens, journal.other_gets)
    return LoggedCall(
        height,
        action,
        sender,
        journal.writes or [{}] * len(state.maps),
        journal.events,
        journal.answer,
        main_utxo,
        all_gets,
        arguments[:count],
        all_tokens,
        journal.is_sender_hidden,
        journal.stage,
    )


class SimulatedEvent(Simulated, AppEvent):
    """An action in a simulation's history. It has no txid."""

    def _transaction_as_dict(self) -> dict[str, Any]:
        return {}


def list_receipts(world: World, *, is_funded: bool) -> Receipts:
    """Return a receipt for each transaction so far. As on a chain, its only result is `events`."""
    receipts = Receipts()
    action_counts = Counter[bytes]()

    @cache
    def open_views(key: bytes) -> Views:
        return Views(world, world.apps[key]).with_cached_names()

    def read_next_action(key: bytes) -> tuple[str, tuple[Event, ...]]:
        state = world.apps[key]
        row = state.log[action_counts[key]]
        action_counts[key] += 1
        label = f"{world.get_app_name(state.app)} {row[ACTION]}"
        journal = read_journal(row[JOURNAL])
        if not journal.events:
            return label, ()
        views = open_views(key)
        writes = journal.writes or [{}] * len(state.maps)
        has_decimals = views.has_call_decimals(writes, journal.events)
        return label, tuple(views.events(journal.events, has_decimals=has_decimals))

    for step in world.steps:
        kind, *parts = step
        events: tuple[Event, ...] = ()
        if kind == DEPLOY:
            key = DeployStep.from_row(step).key
            _, events = read_next_action(key)
            label = f"{world.apps[key].app.outline.name} {DEPLOY}"
        elif kind == "use":
            actions = list[tuple[str, tuple[Event, ...]]]()
            for apps, callees in read_stages(step):
                actions += map(read_next_action, apps)
                action_counts.update(callees)
            label = parts[-1] if type(parts[-1]) is str else actions[0][0]
            events = tuple(event for _, emitted in actions for event in emitted)
        elif kind == "order":
            _height, _owner, key, *_ = parts
            app = world.apps[key].app
            assert app.outline.escrow is not None
            label = f"{world.get_app_name(app)} {app.outline.escrow.name}"
        elif kind != CHEAT and (kind != "wallet" or is_funded):
            label = _RECEIPT_NAMES.get(kind) or kind
        else:
            continue
        receipts.append(SimulatedPayment(label, events=events))
    return receipts


_RECEIPT_NAMES = {
    "wallet": "payment",
    "faucet": "payment",
    "issue": "token issue",
    "take back": "recovery",
}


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

    def __getitem__(self, index: int, /) -> AppEvent:
        row = read_logged_call(self._state, index)
        views = self._views
        has_decimals = views.has_call_decimals(row.writes, row.events)
        return SimulatedEvent(
            height=row.height + 1,
            action=row.action,
            stage=row.stage,
            state=views.make_coin_view(row.pool),
            sender=None if row.is_sender_hidden else views.owner(row.sender),
            gets=views.make_gets(row.gets, row.tokens, by_name=True),
            wrote=views.wrote(row.writes),
            _entry_labels=views.label_writes(row.writes),
            events=views.events(row.events, has_decimals=has_decimals),
            _has_decimals=has_decimals,
            _formatter=views.make_display_formatter(row.pool),
        )

    def columns(self) -> Columns:
        """The columns of a real network's history, without `txid` and `stage`."""
        log = self._state.log
        tokens = self._views.token_names
        journals = list(map(read_journal, log.read_column(JOURNAL)))
        leading_columns: dict[str, Any] = {
            "height": [height + 1 for height in log.read_column(HEIGHT)]
        }
        senders = zip(self._decode_column(OWNER, log.read_column(SENDER)), journals, strict=True)
        leading_columns |= {
            "action": log.read_column(ACTION),
            "sender": [None if journal.is_sender_hidden else sender for sender, journal in senders],
        }
        published, events = self._journal(journals)
        holdings_start = FIRST_FIELD + len(self._state.pool.fields)
        holdings = {
            f"holds {name}": log.read_column(holdings_start + i) for i, name in enumerate(tokens)
        }
        for row, journal in enumerate(journals):
            for token, units in journal.held_shares.items():
                if (name := f"holds {self._views.format_token_name(token)}") not in holdings:
                    holdings[name] = [0] * len(log)
                holdings[name][row] = units
        columns = merge_with_app_fields(
            leading_columns | published,
            self._fields(),
            {n: c for n, c in holdings.items() if any(c)},
        )
        flows = {
            name: log.read_column(i) for i, name in enumerate(tokens, holdings_start + len(tokens))
        }
        for row, journal in enumerate(journals):
            for token, units in journal.other_gets.items():
                if (name := self._views.format_token_name(token)) not in flows:
                    flows[name] = [0] * len(log)
                flows[name][row] = units
        for name, gets in flows.items():
            if any(gets):
                columns[f"paid {name}"] = [-n if n < 0 else 0 for n in gets]
                columns[f"got {name}"] = [max(0, n) for n in gets]
        columns |= events
        return add_field_columns(columns, self[len(log) - 1]) if log else columns

    def _decode_column(self, type_: Scalar, numbers: list[int]) -> list[Any]:
        if type_ in [U64, U128]:
            return numbers
        decoded = {n: convert_for_json(type_.to_python(n, self._views)) for n in set(numbers)}
        return [*map(decoded.__getitem__, numbers)]

    def _fields(self) -> dict[str, list[Any]]:
        main_utxo = self._state.app.outline.main_utxo
        log = self._state.log
        indexes = range(FIRST_FIELD, FIRST_FIELD + len(main_utxo.fields))
        fields = main_utxo.format_fields(
            indexes, lambda type_, index: self._decode_column(type_, log.read_column(index))
        )
        return {
            name: [*map(list, zip(*column, strict=True))] if name in main_utxo.lists else column
            for name, column in fields.items()
        }

    def _journal(self, journals: list[Journal]) -> tuple[dict[str, Any], dict[str, Any]]:
        """Return the columns `wrote` and `events`, and those with the values of events."""
        if not any(journal.writes or journal.events or journal.answer for journal in journals):
            return {}, {}
        views = self._views.with_cached_names()
        published = list[Any]()
        counts = list[Any]()
        cells = list[Any]()
        for journal in journals:
            wrote, events = (
                ({}, ())
                if journal is EMPTY_JOURNAL
                else (views.wrote(journal.writes), views.events(journal.events))
            )
            published.append(Published(wrote=wrote, events=events)._journal_as_dict())  # noqa: SLF001
            counts.append(Counter(f"emits {event.name}" for event in events) if events else {})
            cells.append(flatten_events(events) if events else {})
        return rows_to_columns(published), rows_to_columns(counts, 0) | rows_to_columns(cells)


class LogBookmark(NamedTuple):
    """Where a simulated history ends: after `end` rows of `log`, and not below a height."""

    contract: Contract
    above: int
    log: Log
    end: int


def count_actions_up_to(log: Log, height: int, minimum: int = 0) -> int:
    """Return the number of actions in the blocks up to a height. It reads only the later rows."""
    count = len(log) if height >= 0 else minimum
    while count > minimum and log[count - 1][HEIGHT] >= height:
        count -= 1
    return count


def build_history(
    world: World, state: AppState, limit: int | None, since: object, confirmations: int
) -> History:
    """Return a simulated app's actions, the oldest first, each with the app's state after it.

    See `grail.client.chain.history_reader.read_app_history` for the arguments.
    """
    limit, confirmations = read_history_limits(limit, confirmations)
    log = state.log
    contract = state.app.contract
    start = read_since_argument(since, contract, LogBookmark)
    bookmark = LogBookmark(contract, start, log, 0) if isinstance(start, int) else start
    if not log.starts_with(bookmark.log, bookmark.end):
        raise make_reorg_error(world.get_app_name(state.app))
    first = count_actions_up_to(log, bookmark.above, bookmark.end)
    end = (
        count_actions_up_to(log, world.height + 1 - confirmations, first)
        if confirmations
        else len(log)
    )
    first = first if limit is None else max(first, end - limit)
    history = History(rows := LoggedRows(world, state))
    if end - first < len(log):
        history = history[first:end]
    history._bookmark = bookmark._replace(log=rows.log, end=end)  # noqa: SLF001 -- as on a chain
    return history


def build_trace(world: World, subject: Any) -> Trace:
    """Trace a simulated call from its receipt, preview or rejection; by default, the last call."""
    if rejection := find_rejection(subject):
        call = get_rejected_call(rejection)
        if not isinstance(call.app, tuple):
            raise InvalidInput(
                "got a rejection from another network", hint="pass it to that network"
            )
        return Trace(calls=[_make_tracer(*call.app).build_trace(call, rejection=str(rejection))])
    steps = getattr(subject, "steps", None) or [subject]
    plans: Any = world.last if subject is None else [getattr(step, "plan", None) for step in steps]
    if not plans or not all(isinstance(plan, Plan) for plan in plans):
        raise make_no_trace_error(
            "the simulation" if subject is None else f"this {type(subject).__name__}"
        )
    calls = []
    for plan in plans:
        top_call = record_acceptance(plan.tx)
        calls.append(_make_tracer(plan.world, plan.state).build_trace(top_call))
        calls += [
            _make_tracer(callee.world, callee.state).called(record_acceptance(callee.tx), top_call)
            for callee in plan.called
            if not callee.is_adapter
        ]
    return Trace(calls=calls)


def _make_tracer(world: World, state: AppState) -> CallTraceBuilder:
    def find_denomination(number: int) -> Denomination | None:
        # `name_of` has each token's first name, which one with other decimals may have taken.
        is_known = world.labels.decimals and number in world.directory.tokens
        return world.get_denomination(number) if is_known else None

    name = world.get_app_name(state.app)
    views = Views(world, state)
    find_token = partial(views.formatter.find_stored_token, views.token)
    name_of = world.directory.name_of
    return CallTraceBuilder(state.app.outline, name, name_of, find_denomination, find_token)
