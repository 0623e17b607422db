"""Reads the arguments of `wallet.place` and `wallet.take_back`."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from grail.client.app_coins import CoinView
from grail.client.arguments.amount_tokens import AmountTokens
from grail.client.orders.views import PlacedOrder
from grail.contract.app_class.utxo_classes import SATS, Sats
from grail.contract.compiled.description import CoinClass
from grail.contract.datatypes.abi.types import prefix_errors
from grail.draft.app_call import MAX_AMOUNT
from grail.draft.escrow import (
    DEFAULT_RECOVERY_DELAY,
)
from grail.errors import InvalidInput, WrongArguments
from grail.protocol.charms.app import App
from grail.types import OutPoint
from grail.user_input.quantities import read_integer, reject_decimal, split_amount
from grail.user_input.short_repr import format_input
from grail.wallet.amount_reader import Asset, convert_amount, parse_amount

LIMIT = "least"
"""Name of the field with the minimum that the owner of an order accepts."""


def read_place_delay(holding: object, delay: int | None) -> int:
    """Return the delay of a `place` that got an app. Raises `WrongArguments` without `holding`."""
    if holding is None:
        raise WrongArguments(
            "place: missing a required argument: 'holding'",
            hint="pass an app and the units by token, or the result of desk.sell(...)",
        )
    return DEFAULT_RECOVERY_DELAY if delay is None else read_integer(delay, "blocks")


def read_escrow(
    tokens: AmountTokens, escrow_class: CoinClass, holding: object, terms: Mapping[str, object]
) -> tuple[list[int], dict[App | Sats, int]]:
    """Return the fields and the holdings of a new escrow. Raises `InvalidInput`."""
    labels = tokens.labels
    if not isinstance(holding, Mapping):
        raise InvalidInput(
            f"{escrow_class.name}: got {format_input(holding, 40)}, "
            "expected a dict of token amounts",
            hint="pass a dict, such as {usd: 100}",
        )
    amounts = dict[App | Sats, int]()
    for key, size in holding.items():
        token = None if isinstance(key, Sats) else labels.resolve_token(key)
        amounts[token or SATS] = read_integer(convert_amount(labels, size, token), "units")
        if token is not None:
            reject_decimal(size, labels.format_unit(token))
    types = dict(zip(dict(escrow_class.fields), escrow_class.types, strict=True))
    with prefix_errors(escrow_class.name):
        terms = tokens.written_prices.convert_fields(escrow_class.name, types, terms)
    numbers = dict(terms)
    for name, value in terms.items():
        if text := split_amount(value):
            expected = list_field_tokens(tokens, name, amounts)
            with prefix_errors(escrow_class.name, name):
                numbers[name] = parse_amount(labels, text, expected).units
    return read_escrow_fields(escrow_class, numbers), amounts


def list_field_tokens(
    tokens: AmountTokens, field: str, holding: Collection[object]
) -> Sequence[Asset]:
    """Return the tokens that a field of an escrow may count. A minimum counts what is bought."""
    escrow = tokens.description.escrow
    if escrow and (declared := tokens.find_declared(f"{escrow.name}.{field}")) is not None:
        return declared
    return [token for token in tokens.list_tokens(()) if field != LIMIT or token not in holding]


def read_escrow_fields(escrow_class: CoinClass, numbers: Mapping[str, object]) -> list[int]:
    """Check the values that the owner gave for the escrow's fields; returns them in order."""
    names = [name for name, _ in escrow_class.fields[1:]]
    if wrong_names := sorted(set(numbers) ^ set(names)):
        raise InvalidInput(
            f"{escrow_class.name}: {', '.join(wrong_names)} missing or unknown",
            hint=f"pass {', '.join(names)}",
        )
    values = [read_integer(numbers[name], name) for name in names]
    for name, number in zip(names, values, strict=True):
        if not 0 <= number <= MAX_AMOUNT:
            raise InvalidInput(f"{escrow_class.name}: {name}: got {number}, expected 0 to 2^64 - 1")
        if name == LIMIT and not number:
            raise InvalidInput(
                f"{escrow_class.name}: {name}=0 takes any price: "
                "whoever fills it can move the price just before, and so keep all that you sell",
                hint=f"set {name} to the minimum that you accept in return",
            )
    return values


def read_order_to_take_back(placed: object) -> OutPoint:
    """Return the outpoint of the order that `take_back` got. Raises `InvalidInput`."""
    if not isinstance(placed, CoinView | PlacedOrder):
        raise WrongArguments(
            f"got {format_input(placed)}, expected an order",
            hint="pass an order from app.positions, or from desk.orders()",
        )
    if not isinstance(placed.handle, OutPoint):
        assert isinstance(placed, CoinView)
        raise InvalidInput(
            f"{placed.what} is a guarded coin of the app, not an order",
            hint="use an action of the app",
        )
    return placed.handle
