"""The fast path for arguments such as "1.5 USD" in simulated calls.

Checking an amount's token costs several times as much as a swap. The verdict does not depend on the
number, so `Parameters` asks the full reader once for each combination of tokens.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from typing import Any, NamedTuple

from grail.client.prices.declarations import has_number_price
from grail.contract.datatypes.abi.scalars import APP, BOOL, I64, TOKEN, U64, U128
from grail.contract.datatypes.abi.types import AbiType
from grail.errors import InvalidInput
from grail.simulation.engine.world import Deployed, World
from grail.user_input.amount_text import AmountText
from grail.wallet.amount_reader import parse_amount

INTEGER_TYPES = U64, U128, I64

_TOKEN_SELECTORS = (TOKEN, APP, BOOL)
"""The types of the parameters by which `AmountOf` and `Trades` choose an amount's token."""


def list_token_field_indexes(app: Deployed) -> list[int]:
    """Return the indexes of the main UTXO's fields that `AmountOf` and `Trades` can name."""
    types = app.outline.main_utxo.types
    return [index for index, type_ in enumerate(types) if type_ in (TOKEN, APP)]


def _may_be_price(app: Deployed, parameter: str) -> bool:
    """Whether some method declares a `PriceOf` for it. "1900 USD" is then another number."""
    paths = (f"{method}.{parameter}" for method in app.outline.methods)
    return any(has_number_price(app.amount_declarations, path) for path in paths)


class UncheckedArguments(NamedTuple):
    """A call's stored numbers, and a key of all that decides whether its amounts' tokens fit."""

    numbers: list[int]
    token_key: Hashable


class WrittenAmountConverter:
    """Converts the written amounts among one method's arguments, without checking their tokens."""

    def __init__(self, app: Deployed, types: Mapping[str, AbiType]) -> None:
        self._app = app
        self._names = tuple(types)
        self._selectors = {name for name, type_ in types.items() if type_ in _TOKEN_SELECTORS}
        self._token_fields = list_token_field_indexes(app)
        self._integer_types = {
            name: integer
            for name, type_ in types.items()
            for integer in INTEGER_TYPES
            if type_ is integer and not _may_be_price(app, name)
        }

    def convert(
        self, world: World, converted: Sequence[int | None], values: Mapping[str, Any]
    ) -> UncheckedArguments | None:
        """Fill the gaps in `converted`. Returns None unless each is a valid written amount."""
        numbers = []
        key: list[Hashable] = []
        for name, number in zip(self._names, converted, strict=True):
            if number is not None:
                numbers.append(number)
                key.append(number if name in self._selectors else None)
            elif amount := self._convert_amount(world, name, values.get(name)):
                stored_number, unit = amount
                numbers.append(stored_number)
                key.append(unit)
            else:
                return None
        if (state := world.apps.get(self._app.key)) is None:
            return None
        key += [state.pool.fields[index] for index in self._token_fields]
        return UncheckedArguments(numbers, tuple(key))

    def _convert_amount(self, world: World, name: str, value: Any) -> tuple[int, Hashable] | None:
        """Return an amount's stored number, and a key of the assets that its unit can mean."""
        if (type_ := self._integer_types.get(name)) is None:
            return None
        try:
            text = type_.from_text(value) if isinstance(value, str) else value
            if not isinstance(text, AmountText):
                return None
            units, token = parse_amount(world.labels, text)
        except InvalidInput:
            return None
        if units not in type_.range:
            return None
        # "1 BTC" can pay plain bitcoin, but "1 BTC of zkBTC" cannot.
        return units - type_.range.start, (token, bool(text.raw))
