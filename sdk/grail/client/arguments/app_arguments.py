"""Converts the arguments of an app's method to the numbers and coins of the app's rules.

Invalid arguments raise an error before a transaction is built. The error names the action, the
parameter and the expected value.
"""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

import hashlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import dataclass, field, replace
from functools import partial
from numbers import Integral
from typing import Any

from grail.calls.missing_arguments import ArgumentKind, describe_skipped
from grail.client.adapters.naming import AdaptedExchange, strip_adapter_note
from grail.client.apps.messages import read_signed_message
from grail.client.arguments.amount_checks import (
    TokenLister,
    WrittenAmount,
    reject_decimal_arguments,
)
from grail.client.arguments.amount_tokens import AmountTokens
from grail.client.arguments.list_arguments import expand_list_arguments, expand_signed_groups
from grail.client.arguments.private_arguments import mask_errors
from grail.client.guards.leaf_values import flatten_inputs
from grail.client.lists.defaults import find_parameter_defaults
from grail.client.lists.entries import ParsedEntries, read_list_argument
from grail.client.max_amount.request import MaxAmount, MaxRequest, read_max_request
from grail.client.prices.feed import CalleeFeeds, FeedBackend, NoPrices, PriceFeed
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.secret import Secret
from grail.contract.compiled.description import Description, Method
from grail.contract.datatypes.abi.composites import (
    NOTE_PART,
    CoinReferenceType,
    EscrowsType,
    ForeignCoinType,
    GuardedCoinsType,
    ListOf,
    SignedMessageType,
)
from grail.contract.datatypes.abi.message_shape import SIGNATURE_INPUTS
from grail.contract.datatypes.abi.scalars import APP, OWNER, TOKEN, Integer
from grail.contract.datatypes.abi.types import AbiType, prefix_errors
from grail.contract.datatypes.maps.hashes import Note
from grail.contract.datatypes.maps.journal import Column
from grail.contract.datatypes.values import NOBODY
from grail.display.hidden_fields import Hidden
from grail.errors import InvalidInput
from grail.payments.receipt import Opened
from grail.protocol.charms import app as charms
from grail.protocol.charms.app import App, Contract, script_fe
from grail.protocol.charms.public_inputs import MAX_ROWS
from grail.runtime.web_wording import add_web_wording
from grail.types import OutPoint
from grail.user_input.amount_text import AmountText
from grail.user_input.quantities import MAX
from grail.wallet.amount_formatter import Declarations
from grail.wallet.amount_reader import parse_amount
from grail.wallet.coins import Coin
from grail.wallet.named_values import OwnerName
from grail.wallet.names import Labels

_CHOOSE_HINT = "choose from app.positions"

_KEY_DIGITS = 64

_APP_HINT = add_web_wording(
    "pass the result of deploy(), or the app's name", web="pass the app's name or id"
)


@dataclass(frozen=True)
class CoinHandle:
    """Identifies a guarded coin by its kind and its serial number, which never change.

    `contract` is the app of the coin, and `seen` is the coin as the user saw it. Both are None if
    the user typed only the serial number. Without `seen`, a call cannot notice that the coin has
    changed.
    """

    kind: int
    serial: int
    contract: Contract | None = field(default=None, compare=False)
    seen: Hidden[Coin | None] = None

    def __post_init__(self, seen: Coin | None) -> None:  # type: ignore[override]
        vars(self)["seen"] = seen


@dataclass(frozen=True)
class Arguments:
    """The arguments of a call.

    - `coins`: the guarded coins, in the order of the method's parameters.
    - `private`: the proof's private inputs: all other arguments as numbers, by parameter name.
    - `escrows`: the outpoints of the escrows, such as orders, that the action spends.
    - `note_apps`: the ids of the apps for which wallets have derived the call's notes.
    - `foreign`: the coins of other apps, by parameter name, each with the number of its app field.
    - `types`: the types of the method's parameters.
    - `amounts`: the numbers that the user wrote with a token, where the app states none.
    - `decimals`: in a deploy, those of the app's own token.
    - `standing_prices`: the signed prices that the caller has omitted, by parameter name.
    - `max_request`: the amount that is "max". Its number in `private` is 0 until a search.
    - `max_amount`: the result of that search.
    """

    coins: tuple[CoinHandle, ...]
    private: Mapping[str, int] = field(repr=False)
    escrows: tuple[OutPoint, ...] = ()
    note_apps: frozenset[bytes] = frozenset()
    foreign: Mapping[str, tuple[int, CoinHandle]] = field(default_factory=dict)
    types: Mapping[str, AbiType] = field(default_factory=dict, compare=False, repr=False)
    amounts: Sequence[WrittenAmount] = field(default=(), compare=False, repr=False)
    decimals: int = field(default=0, repr=False)
    standing_prices: Mapping[str, Mapping[str, int]] = field(
        default_factory=dict, compare=False, repr=False
    )
    max_request: MaxRequest | None = field(default=None, repr=False)
    max_amount: MaxAmount | None = field(default=None, compare=False, repr=False)

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update({"standing_prices": {}} | state)  # missing before pickles 6

    def flatten(self) -> dict[str, int]:
        """Return the private inputs by path, with each record replaced by its fields."""
        return flatten_inputs(self.types, self.private)

    def with_max(self, largest: MaxAmount) -> Arguments:
        """Return the arguments with a search's number, and with the request for a later search."""
        private = {**self.private, largest.parameter: largest.stored}
        return replace(self, private=private, max_request=largest.later_request, max_amount=largest)

    def details(self) -> list[object]:
        """The arguments that identify a call, so that a repeated call is recognised.

        Parameters with several numbers, such as a signed price, are left out, because an oracle's
        signature may differ when the call is repeated. A note counts by a hash of its secret, and
        a message by its signature, which is the same each time. "max" counts as the word, because
        a repeat would find another number, and pay again.
        """
        notes = {
            name.partition(".")[0]: hashlib.sha256(
                b"grail/intent" + secret.to_bytes(32)
            ).hexdigest()
            for name, secret in self.private.items()
            if name.endswith(NOTE_PART)
        }
        foreign_coins = (coin for _, coin in self.foreign.values())
        coins = [[coin.kind, coin.serial] for coin in (*self.coins, *foreign_coins)]
        escrows = [outpoint.serialize() for outpoint in self.escrows]
        words = {self.max_request.parameter: MAX} if self.max_request else {}
        inputs = sorted({**self.private, **notes, **words}.items())
        stable_inputs = [
            [name, str(value)]
            for name, value in inputs
            if name.partition(".")[2] in ("", SIGNATURE_INPUTS[-1])
        ]
        details: list[object] = [coins, escrows, stable_inputs]
        return [*details, self.decimals] if self.decimals else details


class ArgumentReader:
    """Checks and converts the arguments of calls to one app on one network. It is a `Resolver`."""

    def __init__(
        self,
        description: Description,
        labels: Labels,
        script_of: Callable[[Any], bytes],
        register_script: Callable[[bytes], object] = lambda _: None,
        is_only_token: Callable[[App], bool] = lambda _: False,
        *,
        list_tokens: TokenLister = lambda _: (),
        read_state: Callable[[], tuple[Sequence[int], int]] = lambda: ((), 0),
        get_declarations: Callable[[], Declarations] = dict,
        price_backend: FeedBackend | None = None,
        callee_feeds: CalleeFeeds | None = None,
        resolve_exchange: Callable[[int], int] | None = None,
    ) -> None:
        """`script_of` returns the script of a payee, or of an app's `Contract`.

        `register_script` learns the script of each owner in a signed message. `is_only_token` is
        true for a token that is known to be no app's. `resolve_exchange` returns the number of an
        exchange's adapter. See `AmountTokens` for the other keywords.
        """
        self._register_script = register_script
        self._is_only_token = is_only_token
        self._resolve_exchange = resolve_exchange
        self.amounts = AmountTokens(description, labels, list_tokens, read_state, get_declarations)
        self.prices = PriceFeed(self.amounts, price_backend or NoPrices(), callee_feeds)
        self._description = description
        self._labels = labels
        self._script_of = script_of

    def read(
        self,
        method: Method,
        given: Sequence[object],
        named: Mapping[str, object],
        *,
        allow_max: bool = False,
    ) -> Arguments:
        """Read the arguments of a call. Raises `InvalidInput`, which names the wrong parameters.

        With `allow_max`, the caller must search for the number of the result's `max_request`.
        """
        named = expand_list_arguments(self._description, method, named)
        given, named = expand_signed_groups(method, given, named)
        types = method.types
        names = list(types)
        values = dict(zip(names, given, strict=False)) | dict(named)
        standing_prices = self.prices.sign(method, [name for name in names if name not in values])
        values |= standing_prices
        duplicates = [name for name in names[: len(given)] if name in named]
        defaults = {name: n for name, n in method.defaults.items() if name not in values}
        missing = [name for name in names if name not in values and name not in defaults]
        unknown = [name for name in named if name not in names]
        if len(given) > len(names) or duplicates or missing or unknown:
            problems = [f"{name} is missing" for name in missing]
            fields = _collect_field_names(self._description) if method.name == DEPLOY else set()
            problems += [
                f"{name} " + ("has its value in the class" if name in fields else "is unknown")
                for name in unknown
            ]
            problems += [f"{name} is given twice" for name in duplicates]
            problems += [f"too many arguments: got {len(given)}"] * (len(given) > len(names))
            expected = ", ".join(f"{name} ({type_.expected})" for name, type_ in types.items())
            hint = f"give {expected or 'no arguments'}"
            kinds = {name: _get_value_kinds(types[name]) for name in names if name not in named}
            if missing and (skipped := describe_skipped(kinds, given)):
                hint = f"{skipped}: {hint}"
            if price_hint := self.prices.suggest_setting(method, missing):
                hint += f"; {price_hint}"
            if method.name == DEPLOY:
                hint += _suggest_empty_maps(self._description, missing)
            fixed = [name for name in unknown if name in fields]
            hint += _suggest_removing_defaults(self._description, fixed)
            error = InvalidInput(f"{method.name}: {', '.join(problems)}", hint=hint)
            if len(missing) == len(problems) and not price_hint:
                error.with_code("missing_arguments", names=" ".join(missing))
            raise error
        if max_request := read_max_request(method, values, is_allowed=allow_max):
            values[max_request.parameter] = 0
        values = self.amounts.written_prices.convert_arguments(method, values)
        coins: list[CoinHandle] = []
        private: dict[str, int] = dict(defaults)
        escrows: list[OutPoint] = []
        foreign: dict[str, tuple[int, CoinHandle]] = {}
        lists: dict[str, ParsedEntries] = {}
        for name in (name for name in names if name in values):
            value = values[name]
            type_ = types[name]
            if isinstance(type_, ListOf):
                with mask_errors(method, name), prefix_errors(method.name):
                    value, lists[name] = self._read_list(method, name, type_, value)
            with mask_errors(method, name), prefix_errors(method.name, name):
                match type_:
                    case EscrowsType():
                        escrows += _read_escrows(type_, value)
                    case GuardedCoinsType():
                        coins += self._read_coins(type_, value)
                    case ForeignCoinType():
                        foreign[name] = self._read_foreign_coin(type_, value)
                    case SignedMessageType():
                        private |= self._read_signed_message(name, type_, value)
                    case _:
                        private |= type_.build_private_inputs(name, value, self)
        if len(set(coins)) != len(coins) or len(set(escrows)) != len(escrows):
            raise InvalidInput(f"{method.name}: one coin is given twice")
        if method.name == DEPLOY:
            self._check_tokens_distinct(private)
        apps = (value.app for value in values.values() if isinstance(value, Note))
        note_apps = frozenset(filter(None, apps))
        arguments = Arguments(
            tuple(coins),
            private,
            tuple(escrows),
            note_apps,
            foreign,
            dict(types),
            standing_prices=standing_prices,
            max_request=max_request,
        )
        if self._labels.decimals:
            # `check_entries` checks lists, and the maps of a deploy.
            maps = {shape.name for shape in self._description.maps if method.name == DEPLOY}
            for name in sorted(values.keys() - lists.keys() - maps):
                list_tokens = partial(self.amounts.list_argument_tokens, method, name, private)
                reject_decimal_arguments(self._labels, {name: values[name]}, list_tokens)
        amounts = list[WrittenAmount]()
        for name, value in (values | lists).items():
            if type(value) is not int and name not in standing_prices:
                with mask_errors(method, name), prefix_errors(method.name):
                    amounts += self.amounts.check_argument(method, name, value, private)
        return replace(arguments, amounts=amounts) if amounts or lists else arguments

    def check_lists(
        self, lists: Iterable[ParsedEntries], deploy: Arguments | None = None
    ) -> list[ParsedEntries]:
        """Check the amounts in the entries for an app's fields. See `check_entries`."""
        inputs, decimals = (deploy.private, deploy.decimals) if deploy else ({}, 0)
        return [self.amounts.check_field_entries(parsed, inputs, decimals) for parsed in lists]

    def reject_decimal_fields(self, values: Mapping[str, object]) -> None:
        """Reject a `Decimal` among fields' values. See `reject_decimal_arguments`."""
        reject_decimal_arguments(self._labels, values, self.amounts.list_tokens)

    def _get_plain_app(self) -> Any:
        """Return the `PlainApp` of the app's class, or None if the user has not given the class."""
        return self._description.python

    def _read_list(
        self, method: Method, name: str, list_type: ListOf, value: object
    ) -> tuple[object, ParsedEntries]:
        has_records = any(type_.children for type_ in list_type.types)
        plain_app = self._get_plain_app() if has_records else None
        if plain_app is None:
            return read_list_argument(name, list_type, value, self.part)
        defaults = find_parameter_defaults(plain_app, method.name, name)
        return read_list_argument(name, list_type, value, self.part, defaults)

    def part(self, name: str, column: Column, value: object) -> int:
        """Read a part of a key or a value. Errors begin with the map's `name`, if it is given."""
        if not name:
            return column.abi.from_python(value, self)
        with prefix_errors(name, column.name):
            return column.abi.from_python(value, self)

    def script(self, owner: Any) -> bytes:
        """Return the script of a wallet, an address or an app."""
        if isinstance(contract := getattr(owner, "contract", None), Contract):
            return self._script_of(contract)
        if not isinstance(owner, str) and not hasattr(owner, "script"):
            raise OWNER.make_value_error(owner)
        return self._script_of(owner)

    def owner(self, given: Any) -> int:
        """Return the stored number of an owner."""
        is_nobody = given is NOBODY or (isinstance(given, OwnerName) and not given.number)
        return 0 if is_nobody else script_fe(self.script(given))

    def token(self, given: Any) -> int:
        """Return the stored number of a token."""
        given = getattr(given, "token", given)
        token = self._labels.resolve_app(given) if isinstance(given, str) else given
        if not isinstance(token, App) or token.tag != charms.TOKEN:
            raise TOKEN.make_value_error(token, "pass its name, or the result of issue()")
        return token.fe

    def app(self, given: Any) -> int:
        """Return the stored number of an app."""
        hint = _APP_HINT
        if isinstance(given, Opened):  # the result of create_pool()
            given = given.pool
        token = getattr(given, "token", given)
        token = self._labels.resolve_app(token) if isinstance(token, str) else token
        if not isinstance(token, App):
            raise APP.make_value_error(given, hint)
        if self._is_only_token(token):
            problem = f"got the token {self._labels.format_token(token)}"
            raise InvalidInput(f"{problem}, expected an app", hint=hint)
        return self.token(given)

    def exchange(self, given: Any) -> int:
        """Return the stored number of a `grail.Exchange`: that of its adapter, if it needs one."""
        if isinstance(given, AdaptedExchange):
            given = given.adapter
        elif type(given) is str:
            given = strip_adapter_note(given)
        number = self.app(given)
        return number if self._resolve_exchange is None else self._resolve_exchange(number)

    def without_adapters(self) -> ArgumentReader:
        """Return a reader that leaves exchanges as they are, for a deploy that adapts them."""
        reader = copy(self)
        reader._resolve_exchange = None  # noqa: SLF001 -- the same class
        return reader

    def units(self, text: AmountText) -> int:
        """Return the smallest units of an amount such as `1.5 USD`."""
        return parse_amount(self._labels, text).units

    def oracle_key(self, given: Any) -> object:
        """Return the key of an oracle, a wallet or a wallet's name. Other values stay the same."""
        if isinstance(given, str) and len(given) < _KEY_DIGITS and not given.isdecimal():
            with suppress(InvalidInput):  # the type's own error says what it expects
                self.script(given)
                return self.prices.derive_signer(given).key
        elif isinstance(getattr(given, "script", None), bytes) and hasattr(given, "set_price"):
            name = given.name if hasattr(given, "name") else given.account.name
            if self.script(given) != self.script(name):
                raise InvalidInput(
                    f"got a wallet {name} of another machine", hint=f"use net.wallet({name!r})"
                )
            return self.prices.derive_signer(name).key
        return getattr(given, "key", given)

    def seal(self, number: int, salt: int) -> int:
        """Return the commitment to a secret number."""
        return Secret(number, salt).seal

    def _read_signed_message(
        self, name: str, type_: SignedMessageType, value: object
    ) -> dict[str, int]:
        message = read_signed_message(type_.shape, value)
        for script in message.scripts:
            self._register_script(script)
        return {
            f"{name}.{part}": n for part, n in zip(type_.shape.inputs, message.inputs, strict=True)
        }

    def _check_tokens_distinct(self, private: Mapping[str, int]) -> None:
        main_utxo = self._description.main_utxo
        field_by_token = dict[int, str]()
        for (name, _), type_ in zip(main_utxo.fields, main_utxo.types, strict=True):
            if type_ is not TOKEN or name not in private:
                continue
            if (first_field := field_by_token.setdefault(private[name], name)) != name:
                raise InvalidInput(
                    f"{DEPLOY}: {first_field} and {name} are the same token",
                    hint="pass a different token for each field",
                )

    def _read_coins(self, type_: GuardedCoinsType, value: object) -> list[CoinHandle]:
        values = value if type_.is_list or isinstance(value, list | tuple) else [value]
        if not isinstance(values, list | tuple) or len(values) != len(type_.kinds):
            raise type_.make_value_error(value, _CHOOSE_HINT, f"{len(type_.kinds)} coins in a list")
        handles = []
        for item, kind in zip(values, type_.kinds, strict=True):
            if (handle := _to_coin_handle(item, kind)) is None or handle.kind != kind:
                raise type_.make_value_error(
                    item, _CHOOSE_HINT, f"a {self._description.coins[kind].name}"
                )
            handles.append(handle)
        return handles

    def _read_foreign_coin(self, type_: ForeignCoinType, value: object) -> tuple[int, CoinHandle]:
        """Read another app's coin. A bare serial number gets kind 0: only that app knows it."""
        if (handle := _to_coin_handle(value, 0)) is None or getattr(
            value, "what", type_.coin
        ) != type_.coin:
            hint = f"choose from the positions of the app {type_.field}"
            raise type_.make_value_error(value, hint, f"a {type_.coin}")
        return [name for name, _ in self._description.main_utxo.fields].index(type_.field), handle


def _get_value_kinds(type_: object) -> ArgumentKind:
    """The kinds of values that users give for a type."""
    if type_ is TOKEN:
        return ArgumentKind.ANY_TOKEN
    if type_ is OWNER:
        return ArgumentKind.PAYEE
    if isinstance(type_, CoinReferenceType):
        return ArgumentKind.NUMBER | ArgumentKind.OTHER
    return ArgumentKind.NUMBER if isinstance(type_, Integer) else ArgumentKind.ANY


def _to_coin_handle(value: object, kind: int) -> CoinHandle | None:
    """The handle of a coin's view, or of a serial number in any type of integer."""
    handle = getattr(value, "handle", value)
    if isinstance(handle, CoinHandle):
        return handle
    if isinstance(handle, Integral) and not isinstance(handle, bool):
        return CoinHandle(kind, int(handle))
    return None


def _collect_field_names(description: Description) -> set[str]:
    """Return the names that an app's class declares: of its fields, lists, maps and sets."""
    main_utxo = description.main_utxo
    maps = [shape.name for shape in description.maps]
    return {*dict(main_utxo.fields), *filter(None, main_utxo.lists), *maps}


def _suggest_removing_defaults(description: Description, fields: Sequence[str]) -> str:
    """Return a sentence to append to a deploy's hint, if it got fields that the class has set."""
    shapes = {shape.name: shape for shape in description.maps}
    main_utxo = description.main_utxo
    hint = ""
    for name in fields:
        if name in shapes and shapes[name].is_set:
            advice = "give it the default Set(...) in"
        elif name in shapes:
            advice = "give it the default Map(...) in"
        elif name in main_utxo.lists:
            advice = f"give it the default [...] * {main_utxo.lists.count(name)} in"
        else:
            advice = "remove its default from"
        hint += f". To choose {name} at the deploy, {advice} the class"
    return hint


def _suggest_empty_maps(description: Description, missing: Sequence[str]) -> str:
    """Return a sentence to append to a deploy's hint, if it lacks maps or sets."""
    arguments = [
        shape.name + ("=set()" if shape.is_set else "={}")
        for shape in description.maps
        if shape.name in missing
    ]
    return f". To start empty, pass {', '.join(arguments)}" if arguments else ""


def _read_escrows(type_: EscrowsType, value: object) -> list[OutPoint]:
    """The escrows that an action settles: one, or a list of at most `MAX_ROWS`."""
    values = value if type_.is_list and isinstance(value, list | tuple) else [value]
    handles = [getattr(item, "handle", item) for item in values]
    outpoints = [handle for handle in handles if isinstance(handle, OutPoint)]
    if len(outpoints) != len(handles) or not 1 <= len(outpoints) <= MAX_ROWS:
        expected = (
            f"1 to {MAX_ROWS} of {type_.what} in a list" if type_.is_list else f"one {type_.what}"
        )
        raise type_.make_value_error(value, _CHOOSE_HINT, expected)
    return outpoints
