"""The history of an app: one entry for each action."""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable, Sequence
from dataclasses import dataclass, field
from numbers import Number
from operator import attrgetter
from typing import Any, NamedTuple, Protocol, cast

from grail.client.app_coins import (
    CoinView,
    diff_main_utxo,
    format_field_value,
    format_flows,
    format_units_note,
    get_displayed_fields,
    list_displayed_tokens,
    make_flow_rows,
    merge_with_app_fields,
)
from grail.client.maps.views import Event, Published, convert_for_json, has_result_decimals
from grail.client.results.history_card import HistoryRow, render_history
from grail.client.results.record_frames import build_field_columns
from grail.contract.app_class.call import DEPLOY
from grail.display import Cell, Renderable, Table, format_cell_text
from grail.display.amounts import NO_DECIMALS, UNITS_NOTE, format_held, get_denominations
from grail.display.frames import (
    Columns,
    columns_to_frame,
    list_numeric_columns,
    plot_columns,
    rows_to_columns,
)
from grail.errors import InvalidInput, Reorganised, escaped
from grail.markup import Html, card
from grail.markup.long_tables import select_ends
from grail.protocol.charms.app import Contract
from grail.types import BlockHash, OutPoint, Txid
from grail.user_input.quantities import read_integer, read_optional_limit
from grail.wallet.ledger import Ledger
from grail.wallet.named_values import Gets, label_owner

MAX_ROWS = 200
"""Maximum number of actions that a history's table shows in full."""

ROWS_AT_EACH_END = 10
"""Number of the oldest and of the newest actions that a longer history shows."""

_OTHER_STAGE_LABEL = "tx stage"

type ActionKey = tuple[Txid, int]
"""What identifies an action of one app on a chain: its txid and its stage."""


@dataclass(frozen=True, repr=False)
class AppEvent(Published, Renderable):
    """An action of an app, and the app's main UTXO (its state) after the action.

    `height` is None while the action is unconfirmed. `sender` is the owner whom the action saw as
    `tx.sender`, or else the one owner whose coins paid for it. It is None if there is no such
    owner. `state` lacks the app's maps: `wrote` has the changes to them. `gets` is what the sender
    received from the app, in units by token; negative for what the sender paid, without the fee.
    `stage` counts from 0. It tells apart the actions of one app in one transaction.
    """

    height: int | None
    action: str
    txid: Txid
    state: CoinView
    sender: str | None = None
    gets: Gets = field(default_factory=Gets, kw_only=True)
    stage: int = field(default=0, kw_only=True)

    def as_dict(self) -> dict[str, Any]:
        """Plain values, including each field of the main UTXO and each token that it held."""
        summary = {"height": self.height, "action": self.action, **self._transaction_as_dict()}
        holdings = {f"holds {token}": units for token, units in self.state.holds.items()}
        fields = {name: convert_for_json(value) for name, value in self.state.fields.items()}
        return merge_with_app_fields(
            {**summary, "sender": convert_for_json(self.sender), **self._journal_as_dict()},
            fields,
            holdings,
        )

    def _transaction_as_dict(self) -> dict[str, Any]:
        return {"txid": str(self.txid), self._stage_label: self.stage}

    @property
    def _stage_label(self) -> str:
        """An app's own field `stage` keeps its name."""
        return _OTHER_STAGE_LABEL if "stage" in self.state.fields else "stage"

    def _title(self) -> str:
        return f"{self.action} of {self.state.what}\n{_format_actions_note([self])}".rstrip()

    def _rows(self) -> Sequence[Sequence[Cell]]:
        values = {
            name: value
            for name, value in self.as_dict().items()
            if name not in self._journal_as_dict()
        }
        if not self.stage:
            values.pop(self._stage_label, None)
        for name, value in get_displayed_fields(self.state).items():
            label = f"field {name}" if f"field {name}" in values else name
            values[label] = format_field_value(value)
        values["sender"] = label_owner(self.sender)
        for token in list_displayed_tokens([self.state]):
            values[f"holds {token.name}"] = format_held(self.state.holds[token.name], token)
        return [
            *((name, escaped(format_cell_text(value))) for name, value in values.items()),
            *make_flow_rows(self.gets),
            *self._format_journal_rows(),
        ]

    def _format_writes_and_events(self) -> str:
        return "; ".join(
            f"{verb} {text}" if verb == "removes" else text
            for verb, text in self._format_journal_rows()
        )


def _format_actions_note(actions: Sequence[AppEvent]) -> str:
    """Say what bare numbers count, also if only a write or an event names a token with decimals."""
    if note := format_units_note(actions[-1].state):
        return note
    return UNITS_NOTE if any(map(has_result_decimals, actions)) else ""


class Rows(Protocol):
    """A sequence of actions that can also give its columns, without making each row."""

    def __len__(self) -> int: ...

    def __getitem__(self, index: int, /) -> AppEvent: ...

    def columns(self) -> Columns:
        """The columns, named as `build_history_columns` names them."""


_LIST_METHODS = "append", "clear", "copy", "extend", "insert", "pop", "remove", "reverse", "sort"


class History(Table, Sequence[AppEvent]):
    """The actions of an app, the oldest first. It makes all rows only when it is used as a list."""

    _may_omit_rows = False  # `_rows` has its own limit

    _bookmark: Any = None
    """Where `app.history(since=..)` goes on. A slice has none."""

    _slice_start: tuple[AppEvent, CoinView | None] | None = None
    """A slice's first action, and the state before it."""

    def __init__(self, rows: Rows) -> None:
        self._source = rows

    def __len__(self) -> int:
        return len(self._source)

    def __getitem__(self, index: Any) -> Any:
        selection = range(len(self))[index]
        if isinstance(selection, range):
            return self._slice(selection)
        return self._source[selection]

    def _slice(self, positions: range) -> AppHistory:
        actions = AppHistory(self[position] for position in positions)
        if actions:
            actions._slice_start = actions[0], self._get_state_before(positions[0])  # noqa: SLF001 -- a subclass
        return actions

    def _get_state_before(self, position: int) -> CoinView | None:
        """Return the state before an action, or None if this history does not have it."""
        if position > 0:
            return cast(CoinView, self[position - 1].state)
        first_action, state = self._slice_start or (None, None)
        return state if first_action is self[0] else None  # a list's methods may have moved it

    def __getattr__(self, name: str) -> Any:
        if name not in _LIST_METHODS:
            raise AttributeError(f"a history has no {name!r}", name=name, obj=self)
        if not isinstance(self._source, AppHistory):
            self._source = AppHistory(self)
        # Jedi takes `return getattr(x, name)` for a proxy, and completes `x` too. Here `x` is a
        # history again, so Tab would recurse for many seconds.
        return attrgetter(name)(self._source)

    def __dir__(self) -> list[str]:
        return sorted({*super().__dir__(), *_LIST_METHODS})

    def __eq__(self, other: object) -> bool:
        return isinstance(other, list | History) and [*self] == [*other]

    __hash__: Any = object.__hash__

    def __add__(self, other: Any) -> Any:
        return [*self, *other]

    def __radd__(self, other: Any) -> Any:
        return [*other, *self]

    def columns(self) -> Columns:
        """The columns of `to_frame()`, as plain sequences."""
        return self._source.columns()

    def to_frame(self, *, whole_tokens: bool = False) -> Any:
        """A pandas DataFrame with a row for each action. Raises `Unavailable` without pandas.

        It has the pool's fields, `holds T`, `paid T` and `got T` for each token, and `emits E` and
        `E.value` for each event. A record's fields also have columns, such as `curve.price`. Sums
        and products of its integers are exact. With `whole_tokens`, the columns of tokens with
        decimals and of zkBTC are floats, in whole tokens and BTC; fields and events stay in units.
        """
        table = columns_to_frame(self.columns(), labels=["height"])
        return self._scale_amount_columns(table, in_btc=True) if whole_tokens else table

    def plot(self, *columns: str, y: str | Sequence[str] = (), **style: Any) -> Any:
        """Plot columns of `to_frame()` over the actions, and return matplotlib's axes.

        Without `columns` or `y`, it plots the pool's holdings and fields that change. `style` goes
        to `DataFrame.plot`, such as `x="height"` or `logy=True`. For the price of an exchange,
        use `net.prices(app).plot()`.
        """
        table = self.to_frame().rename_axis("action")
        names = [*columns, *([y] if isinstance(y, str) else y)]
        if not names:
            numeric_names = list_numeric_columns(table)
            state_columns = sorted(name for name in numeric_names if name.startswith("holds "))
            state_columns += [
                name for name in numeric_names if _is_field_column(name, table.columns)
            ]
            names = [
                name for name in state_columns if table[name].min() != table[name].max()
            ] or state_columns
        return plot_columns(self._scale_amount_columns(table), names, **style)

    def _scale_amount_columns(self, table: Any, *, in_btc: bool = False) -> Any:
        """Convert the columns that name a token with decimals to whole tokens."""
        tokens = NO_DECIMALS
        # Each row of a lazy history knows all tokens. An unpickled row knows only its own.
        for action in self if isinstance(self, list) else self[-1:]:
            tokens = tokens | get_denominations(action.state.holds) | get_denominations(action.gets)
        names = (column.partition(" ")[2] for column in table.columns)
        tokens = tokens.with_btc() if in_btc else tokens.select_for_display(names)
        for column in table.columns:
            verb, _, name = column.partition(" ")
            if verb in ("holds", "paid", "got") and name in tokens.decimals:
                table[column] = table[column].astype(float) / tokens.get_denomination(name).scale
        return table

    def _render_card(self) -> Iterable[Html]:
        positions, omitted = select_ends(range(len(self)))
        if not positions:
            return [card.heading("History", note="no calls")]
        actions = [self[position] for position in positions]
        rows = [
            HistoryRow(
                action.height,
                action.action,
                action.sender,
                action.gets,
                self._get_state_before(position),
                action.state,
                action._format_writes_and_events(),  # noqa: SLF001 -- a class of this module
            )
            for position, action in zip(positions, actions, strict=True)
        ]
        return render_history(rows, omitted, _format_actions_note(actions))

    def _select_visible_actions(self) -> list[AppEvent]:
        if len(self) <= MAX_ROWS:
            return list(self)
        return [*self[:ROWS_AT_EACH_END], *self[-ROWS_AT_EACH_END:]]

    def _title(self) -> str:
        note = _format_actions_note(self._select_visible_actions()) if len(self) else "no actions"
        if len(self) <= MAX_ROWS:
            return f"history\n{note}".rstrip()
        ends = f"the first and the last {ROWS_AT_EACH_END} of {len(self):,} actions"
        return f"history\n{ends}; to_frame() has all\n{note}".rstrip()

    def _head(self) -> Sequence[str]:
        return [*self._build_table_columns()]

    def _rows(self) -> Sequence[Sequence[Cell]]:
        columns = self._build_table_columns()
        rows = [*zip(*columns.values(), strict=True)]
        if len(rows) < len(self):
            gap = tuple("..." if name == "action" else None for name in columns)
            rows.insert(ROWS_AT_EACH_END, gap)
        return rows

    def _build_table_columns(self) -> dict[str, Sequence[Cell]]:
        actions = self._select_visible_actions()
        previous_states = [None, *(action.state for action in actions)]
        if actions:
            previous_states[0] = self._get_state_before(0)
        if len(actions) < len(self):
            previous_states[ROWS_AT_EACH_END] = self._get_state_before(len(self) - ROWS_AT_EACH_END)
        optional = {
            "paid": [format_flows(action.gets, -1) for action in actions],
            "got": [format_flows(action.gets, 1) for action in actions],
            "events and map writes": [action._format_writes_and_events() for action in actions],  # noqa: SLF001 -- a class of this module
        }
        return {
            "height": [action.height or "unconfirmed" for action in actions],
            "action": [action.action for action in actions],
            "sender": [label_owner(action.sender) for action in actions],
            **{name: cells for name, cells in optional.items() if any(cells)},
            "state changes": [*map(_format_changed_values, previous_states, actions)],
        }


class AppHistory(list[AppEvent], History):
    """The actions of an app, the oldest first, as a list."""

    def __getitem__(self, index: Any) -> Any:
        if isinstance(index, slice):
            return self._slice(range(len(self))[index])
        return super().__getitem__(index)

    def columns(self) -> Columns:
        """The columns of `to_frame()`, as plain sequences."""
        return build_history_columns(self)

    def __repr__(self) -> str:
        return History.__repr__(self)


def build_history_columns(actions: Sequence[AppEvent]) -> dict[str, list[Any]]:
    """The columns of a history: those of `as_dict`, then the payments, then the events' values.

    An amount that an action lacks is 0, and an event's value is None.
    """
    columns = rows_to_columns([action.as_dict() for action in actions])
    if actions:
        columns["sender"] = [action.sender for action in actions]
    columns |= rows_to_columns(
        [{f"holds {token}": n for token, n in action.state.holds.items()} for action in actions], 0
    )
    for token, amounts in rows_to_columns([action.gets for action in actions], 0).items():
        columns[f"paid {token}"] = [max(-n, 0) for n in amounts]
        columns[f"got {token}"] = [max(n, 0) for n in amounts]
    counts = [Counter(f"emits {event.name}" for event in action.events) for action in actions]
    values = [flatten_events(action.events) for action in actions]
    columns |= rows_to_columns(counts, 0) | rows_to_columns(values)
    return add_field_columns(columns, actions[-1]) if actions else columns


def add_field_columns(columns: dict[str, list[Any]], last: AppEvent) -> dict[str, list[Any]]:
    """Append a column for each field of the records in a history's state and events."""
    fields = {
        f"field {name}" if f"field {name}" in columns else name: value
        for name, value in last.state.fields.items()
    }
    lists = [name for name, value in fields.items() if isinstance(value, list)]
    values = {name: cells for name, cells in columns.items() if name in fields or "." in name}
    return columns | build_field_columns(values, lists)


def flatten_events(events: Sequence[Event]) -> dict[str, Any]:
    """The values of one action's events by column: `Sent.to`, and `Sent[2].to` for a second one."""
    cells: dict[str, Any] = {}
    counts: Counter[str] = Counter()
    for event in events:
        counts[event.name] += 1
        label = event.name if counts[event.name] == 1 else f"{event.name}[{counts[event.name]}]"
        cells |= {
            f"{label}.{name}": convert_for_json(value) for name, value in event.values.items()
        }
    return cells


def _is_field_column(column: str, all_columns: Container[str]) -> bool:
    """Whether a column has a field of the state, or a part of one such as `curve.price`."""
    if column == "stage" and "txid" in all_columns:
        return _OTHER_STAGE_LABEL in all_columns
    root = column.partition(".")[0].partition("[")[0]
    is_event_value = root != column and f"emits {root}" in all_columns
    return root != "height" and root.removeprefix("field ").isidentifier() and not is_event_value


def _format_changed_values(before: CoinView | None, action: AppEvent) -> str:
    changes = diff_main_utxo(before, action.state)
    text = ", ".join(f"{name} {new}" for name, (_, new) in changes.items())
    is_change_unknown = before is None and action.action != DEPLOY
    return f"full state: {text}" if text and is_change_unknown else text


class Bookmark(NamedTuple):
    """A cursor that marks where a history read from the chain ends.

    - `above`: the height that `since=` began with.
    - `read`: the newest output of the pool that was read. Another app's read also makes one.
    - `action`: the txid of the newest action.
    - `block`: the height and hash of the newest block that has one of the actions.
    """

    contract: Contract
    above: int
    read: OutPoint | None = None
    action: Txid | None = None
    block: tuple[int, BlockHash] | None = None

    def is_intact(self, ledger: Ledger) -> bool:
        """Whether no action so far was undone. Each spends the previous one's main UTXO."""
        if self.block is not None:
            height, block = self.block
            if height > ledger.height or ledger.get_block(height)[0] != block:
                return False
        return self.action is None or ledger.is_live(self.action)


def read_history_limits(max_rows: object, confirmations: object) -> tuple[int | None, int]:
    """Check a history's row limit and its number of confirmations. Raises `InvalidInput`."""
    counts = read_optional_limit(max_rows, "actions"), read_integer(confirmations, "blocks")
    for name, count in zip(("most", "confirmations"), counts, strict=True):
        if count is not None and count < 0:
            raise InvalidInput(f"history: got {name}={count:,}, expected 0 or more")
    return counts


def read_since_argument(since: object, contract: Contract, kind: type = Bookmark) -> Any:
    """Return a history's bookmark, or else a height: -1 for None. Raises `InvalidInput`."""
    if since is None or isinstance(since, Number):
        return -1 if since is None else read_integer(since, "blocks")
    bookmark = since._bookmark if isinstance(since, History) else None  # noqa: SLF001 -- a class of this module
    if bookmark is None or bookmark.contract != contract:
        actual = "another app's history" if bookmark else f"a {type(since).__name__}"
        raise InvalidInput(
            f"since: got {actual}, expected a height, or an earlier result of this app's history()",
            hint="pass the last result, not a row or a slice: new = app.history(since=new)",
        )
    if not isinstance(bookmark, kind):
        raise InvalidInput(
            "since: a fork and its network cannot continue each other's histories",
            hint="pass a block height",
        )
    return bookmark


def make_reorg_error(app_name: str) -> Reorganised:
    """Return the error for a history that cannot be continued."""
    return Reorganised(
        f"{app_name}: some actions in the history passed as since= were undone, "
        "or are no longer in their block",
        hint="discard them, and read app.history() again. With confirmations=6, a history has only "
        "final actions",
    )
