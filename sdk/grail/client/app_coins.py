"""Shows the coins that the operators guard for an app: their fields, and what they hold.

One of these coins, called the app's pool, holds the app's own state and tokens. An escrow is a coin
that a user has left for the app to take, such as an order.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, cast

from grail.bitcoin import addresses
from grail.client.app_arguments import CoinHandle
from grail.client.apps import owners
from grail.client.maps.views import MapView, Read, SetView, plain, published, told
from grail.contract.abi import scalars
from grail.contract.abi.composites import ListOf
from grail.contract.abi.results import result_type
from grail.contract.abi.scalars import OWNER, U64
from grail.contract.abi.types import AbiType, Scalar
from grail.contract.app_bytes import UNSTATED
from grail.contract.bytes32.halves import whole_fields
from grail.contract.description import HASHES, Method, Outcome, PaymentOut, Payout
from grail.contract.maps.journal import Column
from grail.contract.own_tokens import identity
from grail.display import Cell, Renderable, Table, amount, text_of
from grail.draft.app_call import NO_COIN, AppOnChain, Planned
from grail.draft.draft import CARRIER
from grail.draft.escrow import OpenEscrow
from grail.errors import InvalidInput, escaped
from grail.markup import is_member
from grail.payments.session import Session
from grail.protocol.charms.app import TOKEN, App, script_fe
from grail.protocol.charms.fact_list import Fact, Name
from grail.types import OutPoint, TxOut
from grail.wallet.coins import Coin
from grail.wallet.named_values import ByOwner, Gets, OwnerName, TokenName
from grail.wallet.payee import scripts

Answer = int | bool | str | tuple[Any, ...] | None
"""A method's return value. Owners and tokens are names, as in the fields of a `CoinView`."""


class Holds(Gets):
    """What a coin holds. It can be called, as `self.holds(gold)` in an app's class."""

    def __call__(self, token: object) -> int:
        """Return the units of a token, or the sats. Raises `InvalidInput` for an unknown name."""
        if token not in self and self._labels is not None and self._key(token) != "sats":
            self._labels.token(cast(Any, token))
        return int(self.get(token, 0))


@dataclass(frozen=True, repr=False)
class CoinView(Renderable):
    """A guarded coin of an app, such as its pool or a loan; or an escrow that waits for the app.

    Each field is also an attribute, such as `loan.debt`. A field with the name of another
    attribute, such as `what`, is only in `fields`. `holds` has the units by token or by its name.
    An owner or a token is a name that also equals the thing itself: `loan.owner == alice`.
    """

    what: str
    fields: Mapping[str, Any]
    holds: Mapping[str, int]
    handle: CoinHandle | OutPoint
    _warning: str = field(default="", compare=False, kw_only=True)

    def __post_init__(self) -> None:
        vars(self)["holds"] = Holds(self.holds, getattr(self.holds, "_labels", None))

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):  # pickle and copy ask for such names before any field is set
            raise AttributeError(name)
        if name not in self.fields:
            raise AttributeError(f"{self.what} has no {name!r}: it has {', '.join(self.fields)}")
        return self.fields[name]

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        stale = {"stale because": self._warning} if self._warning else {}
        fields = {name: plain(value) for name, value in self.fields.items()}
        return {**fields, "holds": dict(self.holds), **stale}

    def _title(self) -> str:
        return f"{self.what}\n{self._warning}" if self._warning else self.what

    def _head(self) -> Sequence[str]:
        return ("field", "value")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        rows: list[Sequence[Cell]] = [(name, _text(value)) for name, value in self.fields.items()]
        held = [amount(units, token) for token, units in self.holds.items()]
        return rows + [("holds", each) for each in held or ["nothing"]]


class Positions(Table, list[CoinView]):
    """A table of an app's guarded coins, without its pool."""

    def _title(self) -> str:
        return "positions"

    def _head(self) -> Sequence[str]:
        return ("what", *dict.fromkeys(name for each in self for name in each.fields), "holds")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        names = self._head()[1:-1]
        return [
            (
                each.what,
                *(_cell(each.fields.get(name)) for name in names),
                units_told(each.holds),
            )
            for each in self
        ]


class CoinViews:
    """Makes views of an app's coins, with this machine's names for tokens and owners."""

    def __init__(self, session: Session, app: AppOnChain, name: str) -> None:
        self._session = session
        self._app = app
        self._name = name
        self._owners: dict[int, OwnerName] = {}

    def of(self, coin: Coin) -> CoinView:
        """The view of a coin on the chain."""
        units = {app: n for app, n in coin.charms.items() if app.tag == TOKEN}
        return self._view(coin.charms[self._app.contract.nft], units, coin.sats, coin)

    def after(self, outcome: Outcome) -> list[CoinView]:
        """The views of the app's guarded coins after an action. The pool is the first.

        Their handles have seen a coin at `NO_COIN`, so they follow that coin through later changes.
        """
        app, pool = self._app, self._pool(outcome)
        return [
            self.of(
                Coin(
                    NO_COIN,
                    TxOut(outcome.value(coin.sats), b""),
                    {
                        app.contract.nft: app.state(outcome, coin.kind, coin.fields),
                        **app.units(outcome, coin.units, pool),
                    },
                )
            )
            for coin in outcome.way.coins
        ]

    def with_maps(self, pool: CoinView, outcome: Outcome | None, read: Read) -> CoinView:
        """The view of the pool with the app's maps as fields, after the writes of `outcome`."""
        app = self._app if outcome is None else self._app.after(outcome, self._app.pool)
        maps = {
            tree.shape.name: (SetView if tree.shape.is_set else MapView)(
                tree.shape, tree.entries, self.part, read
            )
            for tree in app.trees_at(app.pool)
        }
        return replace(pool, fields={**pool.fields, **maps})

    def published(self, of: Coin | Outcome) -> dict[str, Any]:
        """The fields of `Published`, for an action's outcome or for the pool that it made."""
        state = self._pool(of) if isinstance(of, Outcome) else of.charms[self._app.contract.nft]
        return published(self._app.description.journal, state, self.part)

    def part(self, column: Column, number: int) -> Any:
        """A part of a key, a value or an event, as a field of its type is shown."""
        stored = number.to_bytes(32) if column.type == "id" else number
        return self._field(column.abi, stored)

    def escrow(self, escrow: OpenEscrow) -> CoinView:
        """The view of an escrow that waits for the app."""
        left = self._app.description.escrow
        assert left is not None
        names = [name for name, _ in left.fields]
        fields: dict[str, Any] = {"owner": self.owner(script_fe(escrow.terms.owner_script))}
        own = dict(list(zip(names, escrow.terms.numbers, strict=True))[1:])
        fields = beside(fields, own, {"take_back_at": escrow.take_back_at or "no block yet"})
        coin = escrow.coin
        units = {app: coin.units(app) for app in coin.charms}
        return CoinView(left.name, fields, self._held(units, coin.sats), coin.outpoint)

    def answer(self, method: Method, outcome: Outcome) -> Answer:
        """What a method returned, shown as a field of that type would be."""
        if outcome.way.answer is None:
            return None
        value = outcome.result
        stated = outcome.way.answer_type
        type_ = result_type(stated) if stated else self._passed_on(method, outcome, value)
        return cast(Answer, type_.to_python(value, self))

    def _passed_on(self, method: Method, outcome: Outcome, value: int) -> Scalar:
        """The type of the input that a method returned. Methods cannot compute owners or tokens."""
        for source, given in (*outcome.facts.items(), *outcome.private.items()):
            if given != value or value < HASHES:
                continue
            type_ = _input_type(method, source) if isinstance(source, str) else None
            if isinstance(source, Fact) and source.number == Name.SIGNER:
                type_ = OWNER
            elif isinstance(source, Fact) and source.number == Name.STATE:
                _, kind, _, at = cast("tuple[int, ...]", source.args)
                coin = self._app.description.coins[kind]
                own = {identity.ADDRESS: OWNER, identity.TOKEN: scalars.TOKEN}
                type_ = own.get(coin.fields[at][0], coin.types[at])
            if isinstance(type_, Scalar) and type_.name in UNSTATED:
                return type_
        return U64

    def gets(self, planned: Planned) -> dict[str, int]:
        """What the sender of an action receives, by token; negative for what the sender pays."""
        gets = dict(sorted((self._app.shown(app), n) for app, n in planned.flows.items()))
        return self._gets(gets | ({"sats": planned.sats} if planned.sats else {}))

    def _gets(self, units: Mapping[str, int]) -> Gets:
        return Gets(units, self._session.labels)

    def paid(
        self, outcome: Outcome, answered: Sequence[OpenEscrow], sender: bytes | None = None
    ) -> dict[str, dict[str, int]]:
        """What people receive from an action, by receiver and token.

        Payments and payouts to the script `sender` are left out, because `gets` has them.
        """
        own = None if sender is None else script_fe(sender)
        way, pool = outcome.way, self._pool(outcome)
        owners = [script_fe(escrow.terms.owner_script) for escrow in answered]
        outputs: list[tuple[int, PaymentOut | Payout]] = [*zip(owners, way.payouts, strict=False)]
        outputs += [(outcome.value(each.to), each) for each in way.payments]
        found: dict[str, dict[str, int]] = {}
        for owner, output in (each for each in outputs if each[0] != own):
            gets = found.setdefault(self.owner(owner), self._gets({}))
            held = self._app.units(outcome, output.units, pool)
            sats = outcome.value(output.sats)
            # without tokens, no sats are set aside to carry them, so all sats count
            for token, units in (self._held(held, sats) if held else {"sats": sats}).items():
                gets[token] = gets.get(token, 0) + units
        return ByOwner(found)

    @staticmethod
    def _pool(outcome: Outcome) -> list[int]:
        """The pool's fields after an action. They determine which tokens the app uses."""
        return [outcome.value(terms) for terms in outcome.way.coins[0].fields]

    def _view(
        self, state: Sequence[Any], units: Mapping[App, int], sats: int, seen: Coin
    ) -> CoinView:
        app, kind = self._app, state[0]
        held = app.description.coins[kind]
        fields = held.shown(whole_fields(held.means, state[1:]), self._field)
        serial = int(fields.get("serial", 0))
        handle = CoinHandle(kind, serial, app.contract, seen)
        return CoinView(held.name if kind else self._name, fields, self._held(units, sats), handle)

    def _field(self, type_: Scalar, stored: int | bytes) -> Any:
        if type(type_) is Scalar:  # this version does not know the type
            return stored.hex() if isinstance(stored, bytes) else stored
        return type_.to_python(
            int.from_bytes(stored) if isinstance(stored, bytes) else stored, self
        )

    def token(self, number: int) -> TokenName | None:
        """The token with this number, if this machine knows it."""
        if number not in self._app.tokens:
            return None
        return TokenName(self._app.shown(token := self._app.tokens[number]), token)

    def owner(self, number: int) -> OwnerName:
        """The owner with this number: a name, else an address, else the number."""
        if not number:
            return OwnerName("nobody", 0)
        if number not in self._owners:
            name, script = self._wallets.get(number) or self._apps.get(number, ("", None))
            script, address = script or self._session.ledger.owner_script(number), ""
            if script is not None:
                with suppress(InvalidInput):  # a prover may name any output, such as an OP_RETURN
                    address = addresses.to_address(script, self._session.network.chain.hrp)
            self._owners[number] = OwnerName(name or address or f"{number:064x}", number, address)
        return self._owners[number]

    @cached_property
    def _wallets(self) -> dict[int, tuple[str, bytes | None]]:
        found = scripts(self._session.store, self._session.network.chain)
        apps = owners.by_number(self._session)
        return apps | {script_fe(script): (name, script) for script, name in found.items()}

    @cached_property
    def _apps(self) -> dict[int, tuple[str, bytes | None]]:
        """The apps that can be owners, and that have a name on this machine."""
        ledger, found = self._session.ledger, dict[int, tuple[str, bytes | None]]()
        owning = {vk for vk, bundle in ledger.bundles.items() if bundle.receives}
        for contract in (
            (each for each in ledger.contracts() if each.vk in owning) if owning else ()
        ):
            if "/" not in (name := self._app.shown(contract.token)):
                script = self._app.context.guard(contract).script_pubkey
                is_taken = any(name == wallet for wallet, _ in self._wallets.values())
                found[script_fe(script)] = f"app {name}" if is_taken else name, script
        return found

    def _held(self, units: Mapping[App, int], sats: int) -> dict[str, int]:
        """An output's units by token name, and its sats beyond the 1,000 that carry tokens."""
        found = {self._app.shown(app): n for app, n in units.items()}
        return self._gets(found | ({"sats": sats - CARRIER} if sats > CARRIER else {}))


def _input_type(method: Method, name: str) -> AbiType | None:
    """The type of a private input that is a parameter, or a value in a list."""
    of, *places = name.replace("]", "").split("[")
    if places and isinstance(listed := method.types.get(of), ListOf):
        return listed.types[int(places[1]) if len(places) > 1 else 0]
    return method.types.get(name)


def serial_of(coin: CoinView) -> tuple[int, int]:
    """A coin's kind and its serial number; zeros for the pool and for escrows."""
    handle = coin.handle
    return (handle.kind, handle.serial) if isinstance(handle, CoinHandle) else (0, 0)


def _cell(value: int | bool | str | list[int] | None) -> Cell:
    if isinstance(value, MapView | SetView):
        return told(value)
    if is_member(value) or (isinstance(value, list) and any(map(is_member, value))):
        return str(plain(value))
    return escaped(str(value)) if isinstance(value, bool | list | str | bytes) else value


def _text(value: Any) -> str:
    return "None" if value is None else text_of(_cell(value))


def beside(
    first: Mapping[str, Any], fields: Mapping[str, Any], last: Mapping[str, Any] | None = None
) -> dict[str, Any]:
    """The SDK's values around an app's fields. If both have an `x`, the app's becomes `field x`."""
    ours = {*first, *(last or ())}
    own = {f"field {name}" if name in ours else name: value for name, value in fields.items()}
    return {**first, **own, **(last or {})}


def units_told(held: Mapping[str, int]) -> str:
    """Units of tokens, as one line of text."""
    return ", ".join(amount(units, token) for token, units in held.items())


def coin_told(coin: CoinView) -> str:
    """A coin's fields and what it holds, as one line of text."""
    fields = [f"{name} {_text(value)}" for name, value in coin.fields.items() if name != "serial"]
    return ", ".join([*fields, f"holds {units_told(coin.holds) or 'nothing'}"])


def flow_rows(gets: Mapping[str, int]) -> list[Sequence[Cell]]:
    """What a sender receives and pays, with a row for each token."""
    return [("gets" if n > 0 else "pays", amount(abs(n), token)) for token, n in gets.items()]


def pool_changes(before: CoinView | None, after: CoinView) -> dict[str, tuple[str, str]]:
    """The old and the new text of each field and holding that differs, apart from maps.

    Without `before`, these are all of them, except `last_block` and the SDK's unused counters.
    """
    tokens = {**(before.holds if before else {}), **after.holds}

    def values(pool: CoinView) -> dict[str, Any]:
        return {**pool.fields, **{f"holds {token}": pool.holds.get(token, 0) for token in tokens}}

    new = values(after)
    unused = {"last_block": new.get("last_block"), "shares": 0, "opened": 0}
    old = values(before) if before else unused
    return {
        name: (_text(old.get(name, "")), _text(value))
        for name, value in new.items()
        if not isinstance(value, MapView | SetView) and (name not in old or old[name] != value)
    }
