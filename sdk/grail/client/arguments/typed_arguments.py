"""Checks arguments that come from a shell or a form, where every number was typed by a person."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

from grail.client.arguments.amount_checks import iter_number_cells
from grail.contract.datatypes.abi.types import AbiType, prefix_errors
from grail.display.amounts import BTC, PriceScale
from grail.protocol.charms.app import App
from grail.user_input.amount_parser import explain_bare_number
from grail.user_input.amount_text import AmountText
from grail.wallet.amount_reader import Asset, parse_amount
from grail.wallet.names import Labels

AssetLister = Callable[[str], Collection[Asset]]
"""Returns what the number with a path, such as `terms.amount`, may count."""


def find_named_tokens(labels: Labels, value: object) -> list[App]:
    """Return the tokens whose names or ids are among typed values, at any depth."""
    if isinstance(value, str):
        return [token for word in value.split(":") if (token := labels.known(word.strip()))]
    if isinstance(value, Mapping):
        value = list(value.values())
    parts = value if isinstance(value, list | tuple) else ()
    return [token for part in parts for token in find_named_tokens(labels, part)]


def list_bare_number_notes(
    labels: Labels,
    name: str,
    type_: AbiType,
    value: object,
    list_assets: AssetLister,
    *,
    counts_btc: bool = False,
) -> list[str]:
    """Return a note for an argument's first bare number that may count a token with decimals."""
    for path, cell in iter_number_cells(type_, value, name):
        assets = [*filter(None, list_assets(path))]
        tokens = (
            [BTC] if counts_btc and assets == [labels.zkbtc] else map(labels.denomination, assets)
        )
        if isinstance(cell, int) and (note := explain_bare_number(name, cell, tokens)):
            return [note]
    return []


def list_bare_price_notes(name: str, type_: AbiType, value: object, scale: PriceScale) -> list[str]:
    """As `list_bare_number_notes`, for a parameter that declares a `PriceOf`."""
    for _, cell in iter_number_cells(type_, value, name):
        if isinstance(cell, int) and cell:
            note = (
                f"{name}: {cell} has no unit, so as a price it is {scale.format_price(cell)}. "
                f'If that is right, write "{cell} units"; otherwise write "{cell} {scale.symbol}"'
            )
            return [note]
    return []


def check_typed_tokens(
    labels: Labels, name: str, type_: AbiType, value: object, list_assets: AssetLister
) -> None:
    """Raise `InvalidInput` if an argument has an amount of a token that it cannot count."""
    for path, cell in iter_number_cells(type_, value, name):
        if isinstance(cell, AmountText):
            with prefix_errors(name):
                parse_amount(labels, cell, list_assets(path))
