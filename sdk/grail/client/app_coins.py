"""Shows the coins that the operators guard for an app: their fields, and what they hold.

One of these coins, called the app's pool, holds the app's own state and tokens. An escrow is a coin
that a user has left for the app to take, such as an order.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import InitVar, dataclass, field, replace
from functools import cached_property
from itertools import chain
from operator import attrgetter
from typing import Any, Literal, Protocol, cast

from grail.bitcoin import addresses
from grail.client.adapters.naming import AdaptedExchange
from grail.client.apps.result_types import find_result_type
from grail.client.arguments.app_arguments import CoinHandle
from grail.client.chain.apps import owners
from grail.client.chain.apps.known_adapters import name_adapter
from grail.client.guards.leaf_values import read_state_fields
from grail.client.maps.views import (
    MapView,
    Read,
    SetView,
    convert_for_json,
    has_map_decimals,
    published,
    told,
)
from grail.client.results.record_frames import build_field_columns
from grail.contract.app_class.call import DEPLOY
from grail.contract.compiled.claims import HASHES
from grail.contract.compiled.description import Method
from grail.contract.compiled.execution_paths import Outcome, PaymentOut, Payout
from grail.contract.datatypes.abi.record import Record
from grail.contract.datatypes.abi.results import parse_result_type
from grail.contract.datatypes.abi.scalars import OWNER, U64
from grail.contract.datatypes.abi.types import Scalar, join_path
from grail.contract.datatypes.bytes32.halves import join_field_pieces
from grail.contract.datatypes.maps.journal import Column
from grail.display import Cell, Renderable, Table, format_amount, format_cell_text
from grail.display.amounts import (
    UNITS_NOTE,
    Denomination,
    Denominations,
    format_held,
    get_denominations,
    get_display_denominations,
)
from grail.display.frames import make_frame, rows_to_columns
from grail.draft.app_call import NO_COIN, AppOnChain, Planned
from grail.draft.draft import CARRIER
from grail.draft.escrow import OpenEscrow
from grail.errors import InvalidInput, escaped
from grail.markup import is_enum_member
from grail.markup.long_tables import select_ends
from grail.payments.session import Session
from grail.pickling.enum_holders import EnumHolder
from grail.protocol.charms.app import TOKEN, App, script_fe
from grail.types import OutPoint, TxOut
from grail.wallet.amount_formatter import (
    UNDECLARED,
    AmountFormatter,
    FormattedAmount,
)
from grail.wallet.coins import Coin
from grail.wallet.named_tokens import has_token_with_decimals
from grail.wallet.named_values import ByOwner, Gets, OwnerName, TokenName
from grail.wallet.payee import map_scripts_to_names

INTERNAL_FIELDS = frozenset({"last_block", "opened", "shares"})
"""The fields that the SDK adds to the state of every app."""

Answer = int | bool | str | tuple[Any, ...] | None
"""A method's return value. Owners and tokens are names, as in the fields of a `CoinView`."""


class Holds(Gets):
    """What a coin holds. It can be called, as `self.holds(gold)` in an app's class."""

    def __call__(self, token: object) -> int:
        """Return the units of a token, or the sats. Raises `InvalidInput` for an unknown name."""
        if token not in self and self._labels is not None and self._resolve_key(token) != "sats":
            self._labels.resolve_token(cast(Any, token))
        return int(self.get(token, 0))


_VIEW_MEMBERS = ("what", "fields", "holds", "handle")


class CoinSource(Protocol):
    """Has the attributes in `_VIEW_MEMBERS`, and decodes each when it is first read."""

    @property
    def formatter(self) -> AmountFormatter:
        """The formatter of the app's amounts."""

    def has_field(self, name: str) -> bool:
        """Whether `fields` has this key."""

    def get_field(self, name: str) -> Any:
        """Return `fields[name]`, without decoding the other fields."""


@dataclass(frozen=True, repr=False)
class CoinView(EnumHolder, Renderable):
    """A guarded coin of an app, such as its main UTXO or a loan; or an open escrow.

    Each field is also an attribute, such as `loan.debt`. A field with the name of another
    attribute, such as `what`, is only in `fields`. `holds` has the units by token or by its name.
    An owner or a token is a name that also equals the thing itself: `loan.owner == alice`.
    """

    _may_omit_rows = False

    what: str
    fields: Mapping[str, Any]
    holds: Gets
    handle: CoinHandle | OutPoint
    _warning: str = field(default="", compare=False, kw_only=True)
    # As a field, it would appear in frames and in `asdict`.
    _formatter: InitVar[AmountFormatter] = field(default=UNDECLARED, kw_only=True)

    _source = cast(CoinSource | None, None)  # see `make_lazy_view`; an annotation would add a field

    def __post_init__(self, _formatter: AmountFormatter) -> None:  # type: ignore[override]
        if _formatter.declarations:
            super().__dict__["_formatter"] = _formatter
        super().__dict__["holds"] = Holds(self.holds, getattr(self.holds, "_labels", None))

    @property
    def __dict__(self) -> dict[str, Any]:  # type: ignore[override]
        """Complete a lazy view, so that `vars`, `dir` and pickles see an ordinary one."""
        attributes = super().__dict__
        if (source := self._source) is not None:
            attributes.update({name: getattr(source, name) for name in _VIEW_MEMBERS}, _warning="")
            if source.formatter.declarations:
                attributes["_formatter"] = source.formatter
            attributes.pop("_source", None)
        return attributes

    def __getstate__(self) -> dict[str, Any]:
        return vars(self)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):  # pickle and copy ask for such names before any field is set
            raise AttributeError(name)
        if (source := self._source) is not None:
            if name in _VIEW_MEMBERS:
                return getattr(source, name)
            if source.has_field(name):
                return source.get_field(name)
        if name not in self.fields:
            raise AttributeError(f"{self.what} has no {name!r}: it has {', '.join(self.fields)}")
        return self.fields[name]

    def __dir__(self) -> list[str]:
        return sorted({*super().__dir__(), *self.fields})

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        stale = {"stale because": self._warning} if self._warning else {}
        fields = {name: convert_for_json(value) for name, value in self.fields.items()}
        tokens = get_denominations(self.holds).select(self.holds)
        decimals = tokens.as_dict("token decimals" if "decimals" in fields else "decimals")
        return {**fields, "holds": dict(self.holds), **decimals, **stale}

    def _title(self) -> str:
        return "\n".join(filter(None, (self.what, self._warning, format_units_note(self))))

    def _head(self) -> Sequence[str]:
        return ("field", "value")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        fields = get_displayed_fields(self)
        names = list(fields)
        if self.fields.keys() >= INTERNAL_FIELDS:  # the main UTXO: the author's fields come first
            names.sort(key=lambda name: name in INTERNAL_FIELDS)
        rows: list[Sequence[Cell]] = [(name, format_field_value(fields[name])) for name in names]
        tokens = get_display_denominations(self.holds)
        holdings = [
            format_amount(units, tokens.get_denomination(token))
            for token, units in self.holds.items()
        ]
        return rows + [("holds", holding) for holding in holdings or ["nothing"]]


def _get_formatter(coin: CoinView) -> AmountFormatter:
    return cast(AmountFormatter, vars(coin).get("_formatter", UNDECLARED))


def get_displayed_fields(coin: CoinView) -> Mapping[str, Any]:
    """Return a coin's fields as displays show them: see `AmountFormatter`.

    The SDK's counter of shares needs no declaration.
    """
    handle = coin.handle
    if not isinstance(handle, CoinHandle) or handle.kind or handle.contract is None:
        return _get_formatter(coin).format_fields(coin.what, coin.fields)
    fields = _get_formatter(coin).format_fields(DEPLOY, coin.fields)
    decimals = get_denominations(coin.holds).get_denomination(str(handle.contract.token)).decimals
    if shares := coin.fields.get("shares"):
        token = Denomination(coin.what, decimals)
        fields["shares"] = FormattedAmount(shares, token) if decimals else shares
    return fields


def format_units_note(*coins: CoinView) -> str:
    """Say what bare numbers count, if these coins hold or name a token with decimals."""
    for coin in coins:
        tokens = get_denominations(coin.holds)
        if not tokens.decimals:
            continue
        values = list(coin.fields.values())
        if (
            tokens.select(coin.holds).decimals
            or has_token_with_decimals(values, tokens)
            or any(map(has_map_decimals, values))
        ):
            if _get_formatter(coin).declarations:
                return UNITS_NOTE
            return "amounts in fields, maps and events are in the smallest units"
    return ""


def make_lazy_view(source: CoinSource) -> CoinView:
    """Return a view that decodes only the parts that are read."""
    view = object.__new__(CoinView)
    object.__setattr__(view, "_source", source)
    return view


class Positions(Table, list[CoinView]):
    """A table of an app's guarded coins, without its main UTXO."""

    _note = ""

    @classmethod
    def for_empty_pool(cls) -> Positions:
        """Return an empty table that says where a pool's providers find their positions."""
        positions = cls()
        positions._note = "This lists no liquidity. For a provider's, call wallet.liquidity(pool)."
        return positions

    def to_frame(self) -> Any:
        """A pandas DataFrame with a row for each coin. Raises `Unavailable` without pandas."""
        return make_frame(
            self._head(), self._format_rows(self, attrgetter("fields")), build_record_columns(self)
        )

    def _title(self) -> str:
        return f"positions\n{self._note or format_units_note(*self)}".rstrip()

    def _head(self) -> Sequence[str]:
        return ("what", *dict.fromkeys(name for coin in self for name in coin.fields), "holds")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return self._format_displayed_rows(self)

    def _select_rows(self) -> tuple[Sequence[Sequence[Cell]], int]:
        coins, omitted = select_ends(self)
        return self._format_displayed_rows(coins), omitted

    def _format_displayed_rows(self, coins: Sequence[CoinView]) -> Sequence[Sequence[Cell]]:
        tokens = Denominations(
            {token.name: token.decimals for token in list_displayed_tokens(coins)}
        )
        return self._format_rows(coins, get_displayed_fields, tokens)

    def _format_rows(
        self,
        coins: Sequence[CoinView],
        get_fields: Callable[[CoinView], Mapping[str, Any]],
        tokens: Denominations | None = None,
    ) -> Sequence[Sequence[Cell]]:
        names = self._head()[1:-1]
        return [
            (
                coin.what,
                *map(_to_table_cell, map(get_fields(coin).get, names)),
                format_units_line(coin.holds, tokens),
            )
            for coin in coins
        ]


def build_record_columns(coins: Sequence[CoinView]) -> dict[str, list[Any]]:
    """Return a column for each field of the records in these coins, such as `curve.price`."""
    rows = []
    lists: set[str] = set()
    for coin in coins:
        fields = coin.fields.items()
        rows.append(
            {
                name: convert_for_json(value)
                for name, value in fields
                if isinstance(value, tuple | list)
            }
        )
        lists |= {name for name, value in fields if isinstance(value, list)}
    return build_field_columns(rows_to_columns(rows), lists)


class CoinViews:
    """Makes views of an app's coins, with this machine's names for tokens and owners."""

    def __init__(self, session: Session, app: AppOnChain, name: str) -> None:
        self._session = session
        self._app = app
        self._name = name
        self.classes = app.description.author_classes
        self._owners: dict[int, OwnerName] = {}

    def make_formatter(self, main_state: Sequence[Any]) -> AmountFormatter:
        """Return the formatter of the app's amounts, for a state of its main UTXO."""
        if not self._app.get_declarations():
            return UNDECLARED
        main_utxo = self._app.description.main_utxo
        return self._app.make_formatter(read_state_fields(main_utxo, main_state))

    def _make_formatter_after(self, outcome: Outcome) -> AmountFormatter:
        if not self._app.get_declarations():
            return UNDECLARED
        return self._app.make_formatter(self._evaluate_main_fields(outcome))

    @cached_property
    def formatter(self) -> AmountFormatter:
        """The formatter of the app's amounts in its present state."""
        return self._app.make_formatter(self._app.pool_fields)

    def decode_coin(self, coin: Coin, formatter: AmountFormatter | None = None) -> CoinView:
        """The view of a coin on the chain."""
        units = {app: n for app, n in coin.charms.items() if app.tag == TOKEN}
        return self._build_view(
            coin.charms[self._app.contract.nft], units, coin, formatter or self.formatter
        )

    def after(self, outcome: Outcome) -> list[CoinView]:
        """The views of the app's guarded coins after an action. The main UTXO is the first.

        Their handles have seen a coin at `NO_COIN`, so they follow that coin through later changes.
        """
        app = self._app
        main_fields = self._evaluate_main_fields(outcome)
        formatter = self._make_formatter_after(outcome)
        return [
            self.decode_coin(
                Coin(
                    NO_COIN,
                    TxOut(outcome.evaluate_terms(coin.sats), b""),
                    {
                        app.contract.nft: app.state(outcome, coin.kind, coin.fields),
                        **app.evaluate_units(outcome, coin.units, main_fields),
                    },
                ),
                formatter,
            )
            for coin in outcome.way.coins
        ]

    def with_maps(self, pool: CoinView, outcome: Outcome | None, read: Read) -> CoinView:
        """The main UTXO's view with the app's maps as fields, after the writes of `outcome`."""
        app = self._app if outcome is None else self._app.after(outcome, self._app.pool)
        maps = {
            tree.shape.name: (SetView if tree.shape.is_set else MapView)(
                tree.shape,
                tree.entries,
                self.part,
                read,
                self.classes,
                has_decimals=self.has_decimals,
                get_formatter=lambda: _get_formatter(pool),
            )
            for tree in app.trees_at(app.pool)
        }
        return replace(pool, fields={**pool.fields, **maps})

    def published(self, of: Coin | Outcome) -> dict[str, Any]:
        """The fields of `Published`, for an action's outcome or the main UTXO that it made."""
        state = (
            self._evaluate_main_fields(of)
            if isinstance(of, Outcome)
            else of.charms[self._app.contract.nft]
        )
        coin_fields: Iterable[int] = ()
        if isinstance(of, Outcome):
            coin_fields = (
                of.evaluate_terms(terms) for coin in of.way.coins for terms in coin.fields
            )
            formatter = self._make_formatter_after(of)
        else:
            formatter = self.make_formatter(state)
        return published(
            self._app.description.journal,
            state,
            self.part,
            self.classes,
            has_decimals=lambda tokens: self.has_decimals(chain(tokens, coin_fields)),
            formatter=formatter,
        )

    def has_decimals(self, numbers: Iterable[int]) -> bool:
        """Whether the main UTXO or one of these stored numbers names a token with decimals."""
        return self._app.has_decimals or self._app.has_decimals_among(numbers)

    def part(self, column: Column, number: int) -> Any:
        """Decode one column of a key, a value or an event, like a field of the same type."""
        stored = number.to_bytes(32) if column.type == "id" else number
        return self._decode_field(column.abi, stored)

    def decode_escrow(self, escrow: OpenEscrow) -> CoinView:
        """The view of an escrow that waits for the app."""
        escrow_class = self._app.description.escrow
        assert escrow_class is not None
        names = [name for name, _ in escrow_class.fields]
        fields: dict[str, Any] = {"owner": self.owner(script_fe(escrow.terms.owner_script))}
        app_fields = dict(list(zip(names, escrow.terms.numbers, strict=True))[1:])
        fields = merge_with_app_fields(
            fields, app_fields, {"take_back_at": escrow.take_back_at or "no block yet"}
        )
        coin = escrow.coin
        units = {app: coin.units(app) for app in coin.charms}
        return CoinView(  # type: ignore[call-arg]  # mypy misses the InitVar
            escrow_class.name,
            fields,
            self._label_holdings(units, coin.sats),
            coin.outpoint,
            _formatter=self.formatter,
        )

    def answer(self, method: Method, outcome: Outcome) -> Answer:
        """Decode a method's return value, like a field of the same type."""
        if outcome.way.answer is None:
            return None
        value = outcome.result
        declared_type = outcome.way.answer_type
        type_ = (
            parse_result_type(declared_type)
            if declared_type
            else self._infer_return_type(method, outcome, value)
        )
        return cast(Answer, type_.to_python(value, self))

    def _infer_return_type(self, method: Method, outcome: Outcome, value: int) -> Scalar:
        """The type of a result for which the description states none."""
        if value < HASHES:
            return U64
        type_ = find_result_type(self._app.description, method, outcome)
        if type_ is not None:
            return type_
        # The description has no types for what a method reads from other apps.
        return U64 if self._session.ledger.find_owner_script(value) is None else OWNER

    def gets(self, planned: Planned) -> Gets:
        """What the sender of an action receives, by token; negative for what the sender pays."""
        gets = dict(sorted((self._app.shown(app), n) for app, n in planned.flows.items()))
        return self._make_gets(gets | ({"sats": planned.sats} if planned.sats else {}))

    def _make_gets(self, units: Mapping[str, int]) -> Gets:
        return Gets(units, self._session.labels)

    def paid(
        self, outcome: Outcome, answered: Sequence[OpenEscrow], sender: bytes | None = None
    ) -> dict[str, Gets]:
        """What people receive from an action, by receiver and token.

        Payments and payouts to the script `sender` are left out, because `gets` has them.
        """
        sender_id = None if sender is None else script_fe(sender)
        path = outcome.way
        main_fields = self._evaluate_main_fields(outcome)
        owners = [script_fe(escrow.terms.owner_script) for escrow in answered]
        outputs: list[tuple[int, PaymentOut | Payout]] = [*zip(owners, path.payouts, strict=False)]
        outputs += [(outcome.evaluate_terms(payment.to), payment) for payment in path.payments]
        by_owner: dict[str, Gets] = {}
        for owner, output in (pair for pair in outputs if pair[0] != sender_id):
            gets = by_owner.setdefault(self.owner(owner), self._make_gets({}))
            token_units = self._app.evaluate_units(outcome, output.units, main_fields)
            sats = outcome.evaluate_terms(output.sats)
            # without tokens, no sats are set aside to carry them, so all sats count
            for token, units in (
                self._label_holdings(token_units, sats) if token_units else {"sats": sats}
            ).items():
                gets[token] = gets.get(token, 0) + units
        return ByOwner(by_owner)

    @staticmethod
    def _evaluate_main_fields(outcome: Outcome) -> list[int]:
        """The main UTXO's fields after an action. They determine which tokens the app uses."""
        return [outcome.evaluate_terms(terms) for terms in outcome.way.main_utxo_after.fields]

    def _build_view(
        self, state: Sequence[Any], units: Mapping[App, int], coin: Coin, formatter: AmountFormatter
    ) -> CoinView:
        app = self._app
        kind = state[0]
        coin_class = app.description.coins[kind]
        fields = coin_class.format_fields(
            join_field_pieces(coin_class.means, state[1:]), self._decode_field
        )
        serial = int(fields.get("serial", 0))
        handle = CoinHandle(kind, serial, app.contract, coin)
        return CoinView(  # type: ignore[call-arg]  # mypy misses the InitVar
            coin_class.name if kind else self._name,
            fields,
            self._label_holdings(units, coin.sats),
            handle,
            _formatter=formatter,
        )

    def _decode_field(self, type_: Scalar, stored: int | bytes) -> Any:
        if type(type_) is Scalar:  # this version does not know the type
            return stored.hex() if isinstance(stored, bytes) else stored
        return type_.to_python(
            int.from_bytes(stored) if isinstance(stored, bytes) else stored, self
        )

    def token(self, number: int) -> TokenName | None:
        """The token with this number, if this machine knows it."""
        return self._app.name_token(number)

    def adapted_exchange(self, number: int) -> AdaptedExchange | None:
        """An adapter as users see it, or None for any other app."""
        return name_adapter(self._session, number)

    def owner(self, number: int) -> OwnerName:
        """The owner with this number: a name, else an address, else the number."""
        if not number:
            return OwnerName("nobody", 0)
        if number not in self._owners:
            name, script = self._wallet_owners.get(number) or self._app_owners.get(
                number, ("", None)
            )
            script = script or self._session.ledger.find_owner_script(number)
            address = ""
            if script is not None:
                with suppress(InvalidInput):  # a prover may name any output, such as an OP_RETURN
                    address = addresses.to_address(script, self._session.network.chain.hrp)
            labels = self._session.labels
            label = labels.owners.get(script, "") if script and not name else ""
            self._owners[number] = OwnerName(
                name or address or f"{number:064x}",
                number,
                address,
                _label=label if label in labels.class_wallets else "",
            )
        return self._owners[number]

    @cached_property
    def _wallet_owners(self) -> dict[int, tuple[str, bytes | None]]:
        names_by_script = map_scripts_to_names(self._session.store, self._session.network.chain)
        apps = owners.index_app_owners(self._session)
        return apps | {
            script_fe(script): (name, script) for script, name in names_by_script.items()
        }

    @cached_property
    def _app_owners(self) -> dict[int, tuple[str, bytes | None]]:
        """The apps that can be owners, and that have a name on this machine."""
        ledger = self._session.ledger
        app_owners = dict[int, tuple[str, bytes | None]]()
        receiving_vks = {vk for vk, bundle in ledger.bundles.items() if bundle.receives}
        for contract in (
            (candidate for candidate in ledger.list_contracts() if candidate.vk in receiving_vks)
            if receiving_vks
            else ()
        ):
            if "/" not in (name := self._app.shown(contract.token)):
                script = self._app.context.get_guarded_address(contract).script_pubkey
                is_taken = any(name == wallet for wallet, _ in self._wallet_owners.values())
                app_owners[script_fe(script)] = f"app {name}" if is_taken else name, script
        return app_owners

    def _label_holdings(self, units: Mapping[App, int], sats: int) -> Gets:
        """An output's units by token name, and its sats beyond the 1,000 that carry tokens."""
        units_by_name = {self._app.shown(app): n for app, n in units.items()}
        return self._make_gets(units_by_name | ({"sats": sats - CARRIER} if sats > CARRIER else {}))


def get_kind_and_serial(coin: CoinView) -> tuple[int, int]:
    """A coin's kind and its serial number; zeros for the main UTXO and for escrows."""
    handle = coin.handle
    return (handle.kind, handle.serial) if isinstance(handle, CoinHandle) else (0, 0)


def _to_table_cell(value: int | bool | str | list[int] | None) -> Cell:
    if isinstance(value, FormattedAmount):
        return value
    if isinstance(value, MapView | SetView):
        return told(value)
    if is_enum_member(value) or (isinstance(value, list) and any(map(is_enum_member, value))):
        return str(convert_for_json(value))
    return escaped(str(value)) if isinstance(value, bool | list | str | bytes) else value


def format_field_value(value: Any) -> str:
    """Format the value of a coin's field as one line."""
    return "None" if value is None else format_cell_text(_to_table_cell(value))


def merge_with_app_fields(
    first: Mapping[str, Any], fields: Mapping[str, Any], last: Mapping[str, Any] | None = None
) -> dict[str, Any]:
    """Merge the SDK's values with an app's fields. On a clash, the app's `x` is `field x`."""
    sdk_names = {*first, *(last or ())}
    app_fields = {
        f"field {name}" if name in sdk_names else name: value for name, value in fields.items()
    }
    return {**first, **app_fields, **(last or {})}


def format_units_line(held: Gets, tokens: Denominations | None = None) -> str:
    """Format amounts of tokens as one line."""
    tokens = tokens or get_denominations(held)
    return ", ".join(
        format_amount(units, tokens.get_denomination(token)) for token, units in held.items()
    )


def format_flows(gets: Gets, sign: Literal[-1, 1], tokens: Denominations | None = None) -> str:
    """Format what a sender pays (-1), or receives (1), as one line."""
    tokens = tokens or get_display_denominations(gets)
    return ", ".join(
        format_amount(abs(n), tokens.get_denomination(token))
        for token, n in gets.items()
        if n * sign > 0
    )


def format_coin_line(coin: CoinView) -> str:
    """Format a coin's fields and holdings as one line."""
    fields = [
        f"{name} {format_field_value(value)}"
        for name, value in get_displayed_fields(coin).items()
        if name != "serial"
    ]
    return ", ".join([*fields, f"holds {format_units_line(coin.holds) or 'nothing'}"])


def make_flow_rows(gets: Gets) -> list[Sequence[Cell]]:
    """What a sender receives and pays, with a row for each token."""
    tokens = get_display_denominations(gets)
    return [
        ("gets" if n > 0 else "pays", format_amount(abs(n), tokens.get_denomination(token)))
        for token, n in gets.items()
    ]


def iter_changed_parts(path: str, old: Any, new: Any) -> Iterator[tuple[str, Any, Any]]:
    """Yield the path and both values of what differs. Records are compared field by field."""
    if isinstance(old, Record) and isinstance(new, Record):
        for name, value in vars(new).items():
            yield from iter_changed_parts(join_path(path, name), vars(old)[name], value)
    elif old != new:
        yield path, old, new


def iter_changed_items(name: str, old: Any, new: Any) -> Iterator[tuple[str, Any, Any]]:
    """As `iter_changed_parts`, and compare lists of one length item by item."""
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for index, items in enumerate(zip(old, new, strict=True)):
            yield from iter_changed_parts(f"{name}[{index}]", *items)
    else:
        yield from iter_changed_parts(name, old, new)


def list_held_tokens(coins: Iterable[CoinView]) -> list[Denomination]:
    """Return the tokens that any of these coins holds."""
    tokens = (
        get_denominations(coin.holds).get_denomination(name)
        for coin in coins
        for name in coin.holds
    )
    return list(dict.fromkeys(tokens))


def list_displayed_tokens(coins: Iterable[CoinView]) -> list[Denomination]:
    """As `list_held_tokens`, for a display: see `Denominations.select_for_display`."""
    tokens = list_held_tokens(coins)
    decimals = {token.name: token.decimals for token in tokens if token.decimals}
    displayed = Denominations(decimals).select_for_display(decimals)
    return [displayed.get_denomination(token.name) for token in tokens]


def diff_main_utxo(before: CoinView | None, after: CoinView) -> dict[str, tuple[str, str]]:
    """The old and the new text of each field and holding that differs, apart from maps.

    Without `before`, these are all of them, except `last_block` and the SDK's unused counters.
    """
    tokens = list_displayed_tokens([before, after] if before else [after])

    def collect_values(coin: CoinView) -> dict[str, Any]:
        holdings = {f"holds {t.name}": format_held(coin.holds.get(t.name, 0), t) for t in tokens}
        return {**get_displayed_fields(coin), **holdings}

    new = collect_values(after)
    unused = {"last_block": new.get("last_block"), "shares": 0, "opened": 0}
    old = collect_values(before) if before else unused
    changes = {}
    for name, value in new.items():
        if isinstance(value, MapView | SetView):
            continue
        if name not in old:
            changes[name] = ("", format_field_value(value))
            continue
        for path, old_part, new_part in iter_changed_items(name, old[name], value):
            changes[path] = (format_field_value(old_part), format_field_value(new_part))
    return changes
