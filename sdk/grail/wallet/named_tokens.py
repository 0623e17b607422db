"""Finds the tokens that an app's values name, so that its bare numbers get the note on units."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from grail.contract.datatypes.abi.scalars import TOKEN
from grail.contract.datatypes.maps.journal import Column, MapShape, Numbers
from grail.display.amounts import Denominations
from grail.wallet.named_values import TokenName


def iter_row_tokens(columns: Sequence[Column], rows: Iterable[Numbers]) -> Iterator[int]:
    """Yield the number of each token in these rows. Without a column for tokens, it reads none."""
    if not any(leaf.type is TOKEN for column in columns for leaf in column.abi.iter_leaves(None)):
        return
    for row in rows:
        for column, number in zip(columns, row, strict=False):  # a removed entry has no value
            for leaf in column.abi.iter_leaves(number):
                if leaf.type is TOKEN and leaf.number is not None:
                    yield leaf.number


def iter_entry_tokens(
    shape: MapShape, entries: Iterable[tuple[Numbers, Numbers | None]]
) -> Iterator[int]:
    """Yield the number of each token in the keys and values of a map's entries."""
    return iter_row_tokens(shape.columns, ((*key, *(values or ())) for key, values in entries))


def has_token_with_decimals(value: object, denominations: Denominations) -> bool:
    """Whether a decoded value is such a token, or has one in its records or lists."""
    if isinstance(value, tuple | list):
        return any(has_token_with_decimals(part, denominations) for part in value)
    return isinstance(value, TokenName) and str(value.token) in denominations.decimals
