"""Applies an app's `AmountOf` and `PriceOf` to its values, for every display on every network.

The formatter returns a copy of a value in which each declared number is a `FormattedAmount` or a
`FormattedPrice`. Lists and records keep their shape, so a display lays the copy out as it would the
value. Programs, JSON and data frames never get such a copy.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Self

from grail.contract.app_class.call import DEPLOY
from grail.contract.compiled.description import SATS, CoinClass
from grail.contract.datatypes.abi.record import Record
from grail.contract.datatypes.abi.scalars import APP, TOKEN
from grail.contract.datatypes.abi.types import join_path
from grail.display.amounts import (
    BTC,
    NO_DECIMALS,
    NO_LIMIT,
    SATS_DENOMINATION,
    Denomination,
    Denominations,
    PriceScale,
    format_amount,
    format_amount_or_no_limit,
)
from grail.markup import NumberText
from grail.wallet.named_values import TokenName, label_owner

SHARES = "own_token"

RESULT = "return"
"""The name of a method's result in a path. No parameter can have it."""

PRICE_PREFIX = ".price."
"""Begins a price's key, before its path. The value begins with the base and the quote."""

_OLD_PRICE_PREFIX = ".price_column."
"""As `PRICE_PREFIX`, for the view results of a coin in pickles 6."""

Declarations = Mapping[str, str | None]
"""`AmountOf.token` by a number's path, such as `grant.terms.amount`.

A path begins with the name of a method, a class of coins or a signed message. The app's own fields
begin with `deploy`. All items of a list parameter, and all values of a map, have one path.
"""

Scopes = Sequence[Mapping[str, Any]]
"""The values around a number, by name: those of its record, and then those of its coin or call."""


class FormattedAmount(NumberText):
    """An exact amount as text, such as `250.00 USD`. Charts read its `units` and its `token`."""

    units: int
    token: Denomination

    def __new__(cls, units: int, token: Denomination) -> Self:
        """Format these units of a token."""
        instance = super().__new__(cls, cls._format(units, token))
        instance.units = units
        instance.token = token
        return instance

    @staticmethod
    def _format(units: int, token: Denomination) -> str:
        return format_amount(units, token)

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.units, self.token)

    def __repr__(self) -> str:
        return str(self)  # a list or a record prints it without quotes


class FormattedNoLimit(FormattedAmount):
    """The largest integer in an app's argument or field, which reads "no limit"."""

    @staticmethod
    def _format(units: int, token: Denomination) -> str:
        return format_amount_or_no_limit(units, token)


class FormattedPrice(NumberText):
    """An exact price as text, such as `1,900.00 USD per ETH`. `value` is the stored number."""

    value: int
    scale: PriceScale

    def __new__(cls, value: int, scale: PriceScale) -> Self:
        """Format a stored price."""
        instance = super().__new__(cls, scale.format_price(value))
        instance.value = value
        instance.scale = scale
        return instance

    def __reduce__(self) -> tuple[Any, ...]:
        return FormattedPrice, (self.value, self.scale)

    def __repr__(self) -> str:
        return str(self)


@dataclass(frozen=True, eq=False)
class AmountFormatter:
    """Formats the declared amounts of one app, with the names and decimals of one moment.

    `tokens` has the app's tokens by the names that `AmountOf` takes; None for an unknown one.
    """

    declarations: Declarations = field(default_factory=dict)
    tokens: Mapping[str, TokenName | None] = field(default_factory=dict)
    denominations: Denominations = NO_DECIMALS

    @classmethod
    def from_state(
        cls,
        declarations: Declarations,
        token_numbers: Mapping[str, int],
        name_token: Callable[[int], TokenName | None],
        denominations: Denominations,
    ) -> AmountFormatter:
        """Return the formatter for an app whose tokens `collect_token_numbers` has listed."""
        tokens = {name: name_token(number) for name, number in token_numbers.items()}
        ids = [str(token.token) for token in tokens.values() if token is not None]
        return cls(declarations, tokens, denominations.select_for_display(ids))

    def find_token(self, path: str, scopes: Scopes = ()) -> Denomination | None:
        """Return the token that is declared for a path; None if there is none, or it is unknown."""
        name = self.declarations.get(path)
        return None if name is None else self.resolve_token(name, scopes)

    def find_price_scale(self, path: str, scopes: Scopes = ()) -> PriceScale | None:
        """Return the scale of a path's `PriceOf`; None if there is none, or a token is unknown."""
        if pair := self._resolve_pair(PRICE_PREFIX + path, scopes):
            names = *(token.name for token in pair), *self.denominations.decimals
            return PriceScale.from_declared_pair(*pair, is_btc_taken=BTC.name in names)
        if pair := self._resolve_pair(_OLD_PRICE_PREFIX + path, scopes):
            # A result from pickles 6 has no declared pair.
            scale = PriceScale.from_pair(*pair)
            return scale if scale.has_decimals else None
        return None

    def _resolve_pair(self, key: str, scopes: Scopes) -> tuple[Denomination, Denomination] | None:
        names = (self.declarations.get(key) or "").split()[:2]
        match [self.resolve_token(name, scopes) for name in names]:
            case Denomination() as base, Denomination() as quote:
                return base, quote
        return None

    def find_stored_token(
        self, name_token: Callable[[int], TokenName | None], path: str, scope: Mapping[str, int]
    ) -> Denomination | None:
        """As `find_token`, for a scope that has the stored numbers of tokens."""
        return self.find_token(path, [{name: name_token(number) for name, number in scope.items()}])

    def resolve_token(self, name: str, scopes: Scopes = ()) -> Denomination | None:
        """Return the token that `AmountOf(name)` means, if it is known."""
        for values in (*scopes, self.tokens):
            # A number may have the name of the app's token, as a loan's `collateral` does.
            if name in values and isinstance(values[name], str | None):
                return self._to_denomination(values[name])
        return SATS_DENOMINATION if name == SATS else None

    def _to_denomination(self, name: str | None) -> Denomination | None:
        if not isinstance(name, TokenName):
            return None
        token_id = str(name.token)
        decimals = self.denominations.get_denomination(
            "zkBTC" if name == "zkBTC" else token_id
        ).decimals
        if name == token_id and not decimals:
            return None  # the bare number is right, and the id would fill the line
        return Denomination(str(name), decimals)

    def format_value(self, path: str, value: Any, scopes: Scopes = ()) -> Any:
        """Return a value for a display: with formatted amounts, and with classmates' names."""
        if type(value) is int:
            if (scale := self.find_price_scale(path, scopes)) is not None:
                return FormattedPrice(value, scale)
            token = self.find_token(path, scopes)
            if token is None:
                return value
            return (FormattedNoLimit if value == NO_LIMIT else FormattedAmount)(value, token)
        if isinstance(value, Record):
            record = Record.of(self.format_fields(path, vars(value), scopes[-1:]))
            record.__record_name__ = value.__record_name__
            return record
        if type(value) is list:
            return [self.format_value(path, item, scopes) for item in value]
        if type(value) is tuple:
            paths = (join_path(path, str(index)) for index in range(len(value)))
            return tuple(
                self.format_value(item_path, item, scopes)
                for item_path, item in zip(paths, value, strict=True)
            )
        return label_owner(value)

    def format_fields(
        self, path: str, values: Mapping[str, Any], scopes: Scopes = ()
    ) -> dict[str, Any]:
        """Format the fields of a coin or a record, or the arguments of a call."""
        return {
            name: self.format_value(join_path(path, name), value, (values, *scopes))
            for name, value in values.items()
        }

    def format_entry(self, map_name: str, value: Any) -> Any:
        """Format a value of one of the app's maps."""
        return self.format_value(join_path(DEPLOY, map_name), value, [self.tokens])

    def format_result(self, method_name: str, value: Any) -> Any:
        """Format what a method has returned."""
        return self.format_value(join_path(method_name, RESULT), value, [self.tokens])


UNDECLARED = AmountFormatter()
"""The formatter for an app that declares nothing, or whose class this machine has never had."""


def collect_token_numbers(
    main_utxo: CoinClass, fields: Sequence[int], own_token: int
) -> dict[str, int]:
    """Return the stored number of each of an app's tokens, by the name that `AmountOf` takes."""
    named_fields = zip(dict(main_utxo.fields), main_utxo.types, fields, strict=False)
    tokens = {name: number for name, type_, number in named_fields if type_ in (TOKEN, APP)}
    return {SHARES: own_token, **tokens}


def has_bare_number(values: Iterable[Any]) -> bool:
    """Whether formatted values still have a number without a unit."""
    return any(
        has_bare_number(value) if isinstance(value, tuple | list) else type(value) is int
        for value in values
    )
