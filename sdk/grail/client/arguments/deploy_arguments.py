"""Reads and checks the arguments of a deploy, on chains and in simulations."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from grail.apps.lending.first_price import PricedExchange, tell_first_price
from grail.apps.pool.locked_shares import check_locked_shares
from grail.calls.user_warnings import warn
from grail.client.apps.amount_declarations import has_first_price
from grail.client.arguments.amount_tokens import AmountTokens
from grail.client.arguments.app_arguments import ArgumentReader, Arguments
from grail.client.arguments.call_options import split_options
from grail.client.arguments.list_arguments import expand_list_arguments
from grail.client.exchanges.declarations import find_fee_declaration
from grail.client.guards.name_clashes import AppWarning, warn_of_hidden_names
from grail.client.lists.entries import ParsedEntries
from grail.client.maps.first_entries import read_lists, read_maps, read_plain_lists
from grail.client.prices.declarations import has_number_price
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.interfaces.constructors import get_initial_values
from grail.contract.compiled.description import Description
from grail.contract.datatypes.abi.scalars import TOKEN, Integer
from grail.contract.datatypes.abi.types import join_path, prefix_errors
from grail.contract.datatypes.list_fields import get_own_annotations
from grail.contract.language.settings import get_first_price_names, get_locked_shares
from grail.contract.pooled_app import PooledApp
from grail.errors import InvalidInput
from grail.runtime.code_origin import Origin, find_origin
from grail.user_input.basis_points import (
    PER_WHOLE,
    is_percentage,
    read_basis_points,
    suggest_basis_points,
)
from grail.user_input.quantities import split_amount
from grail.user_input.short_repr import format_input
from grail.wallet.amount_formatter import SHARES
from grail.wallet.amount_reader import parse_amount
from grail.wallet.token_decimals import check_decimals, read_supply_units

DEPLOY_OPTIONS = frozenset({"name", "decimals", "keys", "fee_rate", "fee_limit", "once"})
ADAPT_OPTIONS = DEPLOY_OPTIONS - {"name", "decimals"}


def read_app_class(app: object) -> tuple[type[PooledApp], dict[str, object] | None]:
    """Return the class to deploy, and the values of its constructor if `app` is an instance."""
    constructor_values = get_initial_values(app)
    app_class = type(app) if isinstance(app, PooledApp) else app
    if not (isinstance(app_class, type) and issubclass(app_class, PooledApp)):
        raise InvalidInput(
            f"got {format_input(app, 60)}, expected a class of an app",
            hint="pass the class itself: wallet.deploy(Lending)",
        )
    return app_class, constructor_values


def split_deploy_keywords(
    app: type,
    description: Description,
    constructor_values: Mapping[str, object] | None,
    keywords: Mapping[str, Any],
    ignored_options: Collection[str] = (),
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return a deploy's options, and the values for the app. Raises `InvalidInput`.

    A keyword goes to the app if the app has a parameter of that name, and still lacks it.
    """
    parameters = description.get_method(DEPLOY).parameters.keys()
    fields = dict(description.main_utxo.fields).keys()
    fixed_fields = {name for name in fields - parameters if keywords.get(name) is not None}
    app_names = parameters - (constructor_values or {}).keys()
    # The app's own `decimals` wins, unless the option only repeats an instance's value.
    own_decimals = (constructor_values or {}).get("decimals", getattr(app, "decimals", None))
    if constructor_values is None or not (
        type(own_decimals) is int and own_decimals == keywords.get("decimals")
    ):
        app_names |= (parameters | fields) & {"decimals"}
    # The app's reader rejects a value for a field that the class has set.
    app_names |= fixed_fields - DEPLOY_OPTIONS
    if constructor_values is None:
        app_names |= fixed_fields & {"fee_rate"}
    options, values = split_options(keywords, {*DEPLOY_OPTIONS, *ignored_options}, app_names)
    if duplicates := (constructor_values or {}).keys() & values.keys():
        raise InvalidInput(f"{DEPLOY}: {min(duplicates)} is given twice", hint="pass it once")
    for name in sorted(fixed_fields & options.keys() & {"fee_rate", "fee_limit"}):
        message = (
            f"{DEPLOY}: {name}= is the wallet's option here, so {description.name}.{name} keeps "
            "its value from the class. To set the field, remove that value; "
            "otherwise, rename the field"
        )
        warn(AppWarning(message))
    return options, {**(constructor_values or {}), **values}


def _convert_shares(
    tokens: AmountTokens, values: Mapping[str, object], name: str | None, decimals: int
) -> dict[str, object]:
    """Convert the amounts of the app's own token, which no network knows yet."""
    declarations = tokens.get_declarations()
    converted = dict(values)
    for key, value in values.items():
        if declarations.get(f"{DEPLOY}.{key}") == SHARES and split_amount(value):
            with prefix_errors(DEPLOY, key):
                converted[key] = read_supply_units(value, name, decimals)
    return converted


def _convert_prices(
    tokens: AmountTokens, values: Mapping[str, object], name: str | None, decimals: int
) -> Mapping[str, object]:
    """Convert the written prices, also those in the first entries of maps."""
    description = tokens.description
    deploy = description.get_method(DEPLOY)
    if not has_number_price(tokens.get_declarations(), DEPLOY):
        return values
    expanded = expand_list_arguments(description, deploy, values)
    prices = tokens.written_prices.with_new_token(name, decimals).with_tokens(
        deploy.types, expanded
    )
    converted = prices.convert_arguments(deploy, expanded)
    for shape in (shape for shape in description.maps if shape.name in values):
        path = join_path(DEPLOY, shape.name)
        converted[shape.name] = prices.convert_entries(path, shape, values[shape.name])
    return converted


def _convert_inherited_amounts(
    app: type, tokens: AmountTokens, values: Mapping[str, object]
) -> Mapping[str, object]:
    """Accept another of the app's tokens for a field that a subclass inherits from a shipped app.

    The subclass may use the field for another token than its base class declares.
    """
    labels = tokens.labels
    types = tokens.description.get_method(DEPLOY).types
    given_tokens: dict[str, Any] = {n: v for n, v in values.items() if types.get(n) is TOKEN}
    converted = dict(values)
    for name, value in values.items():
        text = split_amount(value)
        declared = tokens.get_declarations().get(join_path(DEPLOY, name))
        if text is None or declared not in given_tokens or not _is_shipped_field(app, name):
            continue
        with suppress(InvalidInput):  # the app's reader reports it
            units, token = parse_amount(
                labels, text, [*map(labels.resolve_token, given_tokens.values())]
            )
            if token not in (None, labels.resolve_token(given_tokens[declared])):
                converted[name] = units
                message = (
                    f"{DEPLOY}: {name}: got {text}, but the base class counts it in {declared}. If "
                    f"{app.__name__} means another token, annotate it again, as in `{name}: U64`"
                )
                warn(AppWarning(message))
    return converted


def _is_shipped_field(app: type, name: str) -> bool:
    """Whether an author's class inherits the annotation of a field from one of our apps."""
    owner = next((base for base in app.__mro__ if name in get_own_annotations(base)), app)
    owner_origin, app_origin = (find_origin(class_.__module__) for class_ in (owner, app))
    return owner_origin is Origin.SHIPPED_APP and app_origin is not Origin.SHIPPED_APP


def _convert_fee(
    app: type, reader: ArgumentReader, values: Mapping[str, object]
) -> Mapping[str, object]:
    """Read a field that `Trades` declares as a fee in basis points, such as 30 or "0.3%"."""
    trades = find_fee_declaration(app)
    if trades is None or not isinstance(trades.fee, tuple):
        return values
    name, scale = trades.fee
    type_ = reader.amounts.description.get_method(DEPLOY).types.get(name)
    if scale != PER_WHOLE or name not in values or not isinstance(type_, Integer):
        return values
    with prefix_errors(DEPLOY, name):
        if is_percentage(values[name]):
            return {**values, name: read_basis_points(values[name], name)}
        try:
            type_.build_private_inputs(name, values[name], reader)
        except InvalidInput as exc:
            exc.hint = suggest_basis_points(values[name], name)
            raise
    return values


@dataclass(frozen=True)
class DeployArguments:
    """What a deployer gives an app: the raw `values`, and what they were read as."""

    app: type
    description: Description
    reader: ArgumentReader
    values: Mapping[str, object]
    arguments: Arguments
    lists: Sequence[ParsedEntries]

    @classmethod
    def from_values(
        cls,
        app: type,
        reader: ArgumentReader,
        values: Mapping[str, object],
        options: Mapping[str, Any],
    ) -> DeployArguments:
        """Read everything but the entries of maps. Raises `InvalidInput`.

        The `arguments` have exchanges in the place of their adapters, which may not exist yet.
        """
        unadapted = reader.without_adapters()
        description = reader.amounts.description
        decimals = check_decimals(options.get("decimals", 0), options.get("name"))
        warn_of_hidden_names(description)
        values = _convert_shares(reader.amounts, values, options.get("name"), decimals)
        values = _convert_inherited_amounts(app, reader.amounts, values)
        values = _convert_fee(app, reader, values)
        lists = read_lists(app, description, values, unadapted.part)
        plain_lists = []
        if decimals or reader.amounts.labels.decimals:
            plain_lists = read_plain_lists(app, description, values, unadapted.part)
        items = {parsed.shape.name: [item.cells[0] for item in parsed.entries] for parsed in lists}
        values = _convert_prices(reader.amounts, {**values, **items}, options.get("name"), decimals)
        arguments = unadapted.read(description.get_method(DEPLOY), (), values)
        arguments = replace(arguments, decimals=decimals)
        for parsed in plain_lists:
            reader.amounts.reject_bare_items(parsed, arguments.private, decimals)
        lists = reader.check_lists(lists, arguments)
        return cls(app, description, reader, values, arguments, lists)

    def read_maps(self) -> list[ParsedEntries]:
        """Read the first entries of maps, which may take long. Raises `InvalidInput`."""
        return read_maps(self.app, self.description, self.values, self.reader.part)

    @property
    def has_first_price(self) -> bool:
        """Whether the class names its first price."""
        return has_first_price(self.app, self.description)

    def warn_of_terms(
        self,
        count_shares: Callable[[], int],
        exchanges: Iterable[PricedExchange],
        *,
        only_warn: bool = False,
    ) -> None:
        """Run `check_locked_shares`, and warn if the first price looks mistyped.

        A plausible price is printed, unless `only_warn` is set.
        """
        is_field = "locked_shares" in dict(self.description.main_utxo.fields)
        if not is_field and (locked := get_locked_shares(self.app)):
            check_locked_shares(count_shares() + locked, locked)
        if self.has_first_price:
            price, *tokens = get_first_price_names(self.app)
            base, quote = map(self.values.get, tokens)
            labels = self.reader.amounts.labels
            tell_first_price(
                labels,
                self.arguments.private[price],
                base,
                quote,
                exchanges=exchanges,
                only_warn=only_warn,
            )
