"""Reads strings such as "1900 USD per ETH" for the numbers that declare a `PriceOf`.

As an amount, "1900 USD" would be off by a power of ten. So such strings become integers before the
types read a value.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from grail.client.arguments.private_arguments import mask_errors
from grail.client.prices.declarations import Pair, find_declared_price, has_number_price
from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi.composites import CheckedItems, ListOf
from grail.contract.datatypes.abi.defined import OptionalType, RecordType
from grail.contract.datatypes.abi.scalars import APP, TOKEN, Integer
from grail.contract.datatypes.abi.types import AbiType, join_path, prefix_errors
from grail.contract.datatypes.maps.journal import MapShape
from grail.display.amounts import PriceScale
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.storage.store import MemoryStore
from grail.user_input.amount_text import AmountText, PriceText
from grail.user_input.quantities import split_amount, split_price
from grail.wallet.amount_formatter import SHARES, Declarations
from grail.wallet.amount_reader import make_price_scale, parse_amount, parse_pair_price
from grail.wallet.names import Labels

_NEW_TOKEN = App("t", b"the new token".ljust(32), bytes(32))
"""Stands for an app's own token at its deploy, when it has decimals but no id yet."""


@dataclass(frozen=True)
class WrittenPrices:
    """Converts the written prices in users' values. Its methods raise `InvalidInput`.

    `get_app_token` returns the token in one of the app's fields. `nearby_tokens` are those that the
    same call or record names; a deploy has no others, except for the token that it creates.
    `deploy_labels` know that one as `_NEW_TOKEN`.
    """

    labels: Labels
    declarations: Declarations
    get_app_token: Callable[[str], App]
    nearby_tokens: Mapping[str, Any] = field(default_factory=dict)
    deploy_labels: Labels | None = None

    def convert_arguments(self, method: Method, values: Mapping[str, object]) -> dict[str, object]:
        """Return a call's arguments, with an integer for each written price."""
        converted = dict(values)
        if not has_number_price(self.declarations, method.name):
            return converted
        inner = self.with_tokens(method.types, values)
        for name in (name for name in values if name in method.types):
            with mask_errors(method, name), prefix_errors(method.name, name):
                path = join_path(method.name, name)
                converted[name] = inner.convert(path, method.types[name], values[name])
        return converted

    def convert_fields(
        self, path: str, types: Mapping[str, AbiType], values: Mapping[str, object]
    ) -> dict[str, object]:
        """As `convert_arguments`, for the fields of a record, a coin or a message."""
        converted = dict(values)
        if not has_number_price(self.declarations, path):
            return converted
        inner = self.with_tokens(types, values)
        for name in (name for name in values if name in types):
            with prefix_errors(name):
                converted[name] = inner.convert(join_path(path, name), types[name], values[name])
        return converted

    def with_tokens(
        self, types: Mapping[str, AbiType], values: Mapping[str, object]
    ) -> WrittenPrices:
        """Return a converter that also knows the tokens among these values."""
        tokens = {name: values[name] for name in values if types.get(name) in (TOKEN, APP)}
        return replace(self, nearby_tokens={**self.nearby_tokens, **tokens})

    def with_new_token(self, name: str | None, decimals: int) -> WrittenPrices:
        """Return a converter that also knows the token that a deploy creates."""
        self.labels.read()  # another program may have named the pair's other token
        labels = Labels(MemoryStore(), self.labels.zkbtc)
        labels.copy_names_from(self.labels)
        labels.is_issued = self.labels.is_issued
        labels.decimals = {**labels.decimals, _NEW_TOKEN: decimals}
        name = name or "shares"
        with suppress(InvalidInput):  # the deploy reports an invalid name
            if taken := labels.find_name_holder(name):  # as when a cell runs again
                labels.pass_on(taken[0])
            labels.give(name, _NEW_TOKEN)
        tokens = {**self.nearby_tokens, SHARES: _NEW_TOKEN}
        return replace(self, nearby_tokens=tokens, deploy_labels=labels)

    def convert_entries(self, path: str, shape: MapShape, entries: object) -> object:
        """Convert the values of a map that is given as a dict."""
        if not isinstance(entries, dict) or not has_number_price(self.declarations, path):
            return entries
        types = {column.name: column.abi for column in shape.values}
        with prefix_errors(shape.name):
            if [*types] == ["value"]:
                return {key: self.convert(path, types["value"], v) for key, v in entries.items()}
            record = RecordType(shape.name, types)
            return {key: self.convert(path, record, value) for key, value in entries.items()}

    def convert(self, path: str, type_: AbiType, value: object) -> object:
        """Convert one value. What is invalid stays as it is, for its type to report."""
        if not has_number_price(self.declarations, path):
            return value
        match type_, value:
            case Integer(), _:
                price = self._parse(path, value)
                return value if price is None else price
            case OptionalType(), _:
                return self.convert(path, type_.inner, value)
            case RecordType(), _:
                return self._convert_record(path, type_, value)
            case ListOf(), [*items]:
                converted = [self._convert_item(path, type_, item) for item in items]
                return CheckedItems(converted) if isinstance(value, CheckedItems) else converted
        return value

    def check_amount(self, path: str, text: AmountText) -> None:
        """Reject a price that was read as an amount, as the cells of a file are."""
        price = self._parse(path, text)
        if price is not None and price != parse_amount(self.labels, text).units:
            raise InvalidInput(
                f"got {text}, expected a price as an integer",
                hint=f"write {price}; or pass the prices in a list or a dict, and not in a file",
            )

    def find_scale(self, path: str) -> PriceScale | None:
        """Return the unit of a number's `PriceOf`; None if it has none, or a token is unknown."""
        declared = find_declared_price(self.declarations, path)
        if declared is None or declared.is_signed:
            return None
        with suppress(InvalidInput):
            tokens = map(self.labels.get_denomination, self._resolve_pair(declared.pair))
            return make_price_scale(self.labels, *tokens)
        return None

    def _convert_item(self, path: str, list_type: ListOf, item: object) -> object:
        if len(list_type.types) == 1:
            return self.convert(path, list_type.types[0], item)
        types = list_type.children
        if not isinstance(item, tuple | list) or len(item) != len(types):
            return item
        return tuple(self.convert_fields(path, types, dict(zip(types, item, strict=True))).values())

    def _convert_record(self, path: str, record: RecordType, value: object) -> object:
        if isinstance(value, Mapping):
            return self.convert_fields(path, record.children, value)
        parts: Iterable[object] = ()
        with suppress(InvalidInput):
            whole = record.from_text(value) if isinstance(value, str) else value
            parts = record.convert_parts(whole, lambda _, part: part).values()
        fields = dict(zip(record.children, parts, strict=False))
        converted = self.convert_fields(path, record.children, fields)
        has_changed = any(converted[name] is not fields[name] for name in fields)
        return tuple(converted.values()) if has_changed else value

    def _parse(self, path: str, value: object) -> int | None:
        """Return a written price. None for another value, such as an integer or "100 units"."""
        declared = find_declared_price(self.declarations, path)
        text: PriceText | AmountText | None = split_price(value) or split_amount(value)
        if declared is None or text is None or (isinstance(text, AmountText) and text.is_in_units):
            return None
        pair = self._resolve_pair(declared.pair)
        labels = self.deploy_labels if self.deploy_labels and _NEW_TOKEN in pair else self.labels
        return parse_pair_price(labels, str(text), *pair)

    def _resolve_pair(self, pair: Pair) -> list[App]:
        nearby = self.nearby_tokens
        return [
            self.labels.resolve_token(nearby[name])
            if name in nearby
            else self._require_app_token(name)
            for name in pair
        ]

    def _require_app_token(self, name: str) -> App:
        try:
            return self.get_app_token(name)
        except InvalidInput as exc:
            exc.hint = "pass this price as an integer: the value of 10^8 units of its base token"
            raise
