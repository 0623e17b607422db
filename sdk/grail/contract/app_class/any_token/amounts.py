"""The positions of a coin's own tokens among its amounts, in simulations and traces.

A coin's `holds` has shares, the units of each of the pool's tokens, and sats. A coin that holds any
other token has one more amount for each of its fields of type `Token`, before the sats.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from grail.contract.datatypes.abi.parsing import parse_field_types
from grail.contract.datatypes.abi.scalars import APP, EXCHANGE, TOKEN
from grail.protocol.charms.fact_list import IN, Fact, FieldRef, Name

Numbers = tuple[int, ...]
CoinNumbers = tuple[int, Numbers, Numbers]
"""A coin's kind, fields and `holds`."""


class Other(NamedTuple):
    """Replaces an index into `holds`, for a token that no field of the main UTXO names."""

    token: int


TokenPosition = int | Other


class HoldsLayout(NamedTuple):
    """The layout of an app's `holds`: their minimum length, and each kind's token fields.

    The pool holds the shares of the apps in its `app_fields` as a guarded coin holds its tokens.
    """

    width: int
    token_fields: Sequence[Sequence[int]]
    app_fields: Sequence[int] = ()

    @classmethod
    def of(cls, types: Iterable[Iterable[str]]) -> HoldsLayout:
        """Read the names of each kind's types, as `CoinClass.means` has them."""
        kinds = [parse_field_types(tuple(names)) for names in types]
        token_fields = []
        for field_types in kinds:
            indexes = [index for index, type_ in enumerate(field_types) if type_ is TOKEN]
            token_fields.append(indexes)
        app_fields = [index for index, type_ in enumerate(kinds[0]) if type_ in (APP, EXCHANGE)]
        width = 2 + len(token_fields[0])  # shares and sats, and the main UTXO's tokens
        return cls(width, token_fields, app_fields)

    def _get_token_fields(self, kind: int) -> Sequence[int]:
        if kind > 0:  # a guarded coin
            return self.token_fields[kind]
        if kind == 0:  # the main UTXO
            return self.app_fields
        return ()

    def list_named_tokens(self, kind: int, fields: Numbers) -> list[int]:
        """Return the tokens that a coin's fields name, besides the app's fixed tokens."""
        return [fields[index] for index in self._get_token_fields(kind)]

    def facts(self, kind: int, j: int, fields: Numbers) -> dict[Fact, int]:
        """Return the facts that count a spent coin's own tokens, each with its token."""
        refs = (FieldRef(kind, j, index) for index in self._get_token_fields(kind))
        return {Fact(Name.UNITS, (IN, kind, j, ref)): fields[ref.field] for ref in refs}

    def get_other_balances(self, coin: CoinNumbers) -> dict[int, int]:
        """Return a coin's balances of the tokens that the main UTXO does not name."""
        kind, fields, holds = coin
        pairs = zip(self.list_named_tokens(kind, fields), holds[self.width - 1 : -1], strict=False)
        return {token: units for token, units in pairs if units}

    def build_holds(self, coin: CoinNumbers, others: Mapping[int, int]) -> Numbers:
        """Return a coin's `holds` with these other tokens. Inverts `get_other_balances`."""
        kind, fields, holds = coin
        remaining = dict(others)
        # If two fields name one token, only the first gets its balance.
        extra = [remaining.pop(token, 0) for token in self.list_named_tokens(kind, fields)]
        return insert_before_sats(holds, extra) if any(extra) else holds

    def build_token_order(
        self,
        coins: Iterable[CoinNumbers],
        paid: Iterable[tuple[int, TokenPosition, int]] = (),
        received: Iterable[tuple[TokenPosition, int]] = (),
    ) -> TokenOrder:
        """Return the common order of amounts for the coins and payments of one call."""
        tokens = [token for coin in coins for token in self.get_other_balances(coin)]
        tokens += [
            position.token for _, position, units in paid if units and isinstance(position, Other)
        ]
        tokens += [position.token for position, _ in received if isinstance(position, Other)]
        return TokenOrder(self, tuple(dict.fromkeys(tokens)))


class TokenOrder(NamedTuple):
    """The order of one call's amounts: those of the main UTXO, with `tokens` before the sats."""

    amounts: HoldsLayout
    tokens: Numbers

    def holds(self, coin: CoinNumbers) -> Numbers:
        """Return what a coin holds, in this order."""
        other_balances = self.amounts.get_other_balances(coin)
        holds = coin[2]
        extra = (other_balances.get(token, 0) for token in self.tokens)
        return (*holds[: self.amounts.width - 1], *extra, holds[-1])

    def paid(
        self, payments: Iterable[tuple[int, TokenPosition, int]]
    ) -> list[tuple[int, int, int]]:
        """Return the payments with their tokens' indexes in this order."""
        return [
            (owner, self.get_index(position) if units else 0, units)
            for owner, position, units in payments
        ]

    def get_index(self, position: TokenPosition) -> int:
        """Return a token's index in this order."""
        sats_index = self.amounts.width - 1
        if isinstance(position, Other):
            return sats_index + self.tokens.index(position.token)
        if position == sats_index:
            return position + len(self.tokens)
        return position


def insert_before_sats(holds: Sequence[int], extra: Iterable[int]) -> Numbers:
    """Return amounts, or their tokens, with more of them before the sats."""
    return (*holds[:-1], *extra, holds[-1])
