"""Rejects the deploy of an app that would accept one pair's signed price for another pair.

A signature covers the app and the token in `of=`, but not the parameter that takes the price.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import combinations
from typing import TYPE_CHECKING, NamedTuple

from grail.client.prices.declarations import (
    Pair,
    find_declared_price,
    list_signed_prices,
    to_field_name,
)
from grail.contract.compiled.description import SATS, Description
from grail.contract.datatypes.declarations.methods import locate_method
from grail.errors import InvalidInput
from grail.wallet.amount_formatter import SHARES, Declarations

if TYPE_CHECKING:  # most commands need no tracer, which is slow to import
    from grail.contract.execution.traced.call import TracedCall

Runs = Mapping[str, Sequence["TracedCall"]]


class _PriceCheck(NamedTuple):
    """A `require_signed` of a declared price, with the fields that it gets."""

    label: str
    position: str
    pair: Pair
    oracle: str
    token: str | None


def are_prices_declared_apart(declarations: Declarations) -> bool:
    """Return whether the annotations say that each pair's signature names another token."""
    prices = list_signed_prices(declarations)
    return all(
        first.pair == second.pair
        or ((first.names_token or second.names_token) and first.pair.base != second.pair.base)
        for first, second in combinations(prices, 2)
    )


def check_prices_distinct(
    description: Description,
    declarations: Declarations,
    values: Mapping[str, int],
    trace: Callable[[], Runs],
) -> None:
    """Raise `InvalidInput` if two pairs have the same oracle, and the same token or none in `of=`.

    `values` has the known first values of fields, and zkBTC for sats. `trace` runs only for an app
    with several pairs.
    """
    if len({price.pair for price in list_signed_prices(declarations)}) < 2:
        return

    def are_same(first: str | None, second: str | None) -> bool:
        value = values.get(first or "")
        return first == second or (bool(value) and value == values.get(second or ""))

    def may_be_same(first: str, second: str) -> bool:
        is_unknown = first not in values or second not in values
        return are_same(first, second) or (is_unknown and SATS in (first, second))

    checks = dict.fromkeys(_iter_checks(description, declarations, trace()))
    for first, second in combinations(checks, 2):
        if (
            are_same(first.oracle, second.oracle)
            and are_same(first.token, second.token)
            and not all(map(may_be_same, first.pair, second.pair))
        ):
            raise InvalidInput(
                f"{second.position}: a caller can pass the signed price of {_format_check(first)} "
                f"as that of {_format_check(second)}, because one oracle signs both alike",
                hint="give each pair its own token, with require_signed(..., of=token) and "
                "PriceOf(..., names_token=True); or give each pair its own oracle",
            )


def _format_check(check: _PriceCheck) -> str:
    return f"{check.label} ({check.pair.quote} per {check.pair.base})"


def _iter_checks(
    description: Description, declarations: Declarations, runs: Runs
) -> Iterator[_PriceCheck]:
    """Skip the checks whose oracle or token a caller, a coin or a branch may choose."""
    main_names, *coin_names = (dict(coin.fields).keys() for coin in description.coins)
    for action, calls in runs.items():
        names = {*main_names, SHARES}.difference(
            description.get_method(action).parameters, *coin_names
        )
        for call in calls:
            for parameter, key, token in call.price_checks:
                label = f"{action}.{parameter}"
                declared = find_declared_price(declarations, label)
                oracle = to_field_name(key.name)
                token_name = None if token is None else to_field_name(token.name)
                if declared and oracle in names and token_name in (None, *names):
                    yield _PriceCheck(
                        label, locate_method(call.method), declared.pair, oracle, token_name
                    )
