"""Presents a deployed app to the audit's views, with a network's own owners and tokens."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from grail.contract.app_class.utxo_classes import SATS
from grail.contract.audit.leaf_classes import flatten_row
from grail.contract.audit.named_values import AppOwner, NamedId
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState
from grail.contract.audit.views import MapAttribute, View
from grail.contract.datatypes.field_classes import FieldClass
from grail.contract.datatypes.signed.keys import PublicKey
from grail.contract.datatypes.values import OracleKey, Owner, Token
from grail.contract.execution.plain.app import PlainApp
from grail.contract.execution.plain.coins import Coin


class DeployedChain(AuditChain):
    """Decodes the states of one deployed app. Its subclasses name owners, and run `before`."""

    def __init__(
        self, plain: PlainApp, own_token: int, owner: int, field_tokens: Sequence[int]
    ) -> None:
        """A subclass calls `set_other_tokens` before it makes a view."""
        super().__init__(plain.layout.app)
        self.plain = plain  # it keeps the rules that the class had at the deploy
        self.others = dict.fromkeys(plain.apps, ())
        self._fixed_tokens = own_token, *field_tokens
        self._id_types: dict[int, type] = {}
        self.id_types = self._id_types
        self.named = {}
        self.token = self._name_id(Token, own_token, "shares")
        self.shares = self.token
        self.owner = AppOwner(owner, plain.layout.app.__name__)
        # A test's maps are far larger than an audit's, so a view decodes each of them only once.
        map_properties = {
            map_type.name: MapAttribute(map_type.of, index, cache_as=map_type.name)
            for index, map_type in enumerate(plain.maps)
        }
        self.views[0] = type("View", (View,), map_properties)

    def _name_id(self, type_: type, number: int, name: str) -> NamedId:
        named = NamedId(number, name)
        self._id_types[number] = type_
        self.named[named] = named
        return named

    def set_other_tokens(self, tokens: Iterable[int]) -> None:
        """Give these tokens a position in `holds`, if the app's coins can hold any token."""
        numbers = list(self._fixed_tokens[1:])
        if self.layout.any_token:
            numbers += dict.fromkeys(
                int(token) for token in tokens if token not in self._fixed_tokens
            )
        self.tokens = tuple(self.decode_value(Token, number) for number in numbers)
        self.units = ("shares", *map(str, self.tokens), "sats")
        self.zero_amounts = (0,) * len(self.units)
        self.places = self.plain.build_token_slots(numbers)
        self._place_of = {token: at for at, token in enumerate([self.token, *self.tokens, SATS])}

    def decode_value(self, type_: FieldClass, number: int) -> Any:
        """Also remember the type of a key, which an invariant may pass to a method."""
        if number and type_ in (OracleKey, PublicKey):
            return self._name_id(type_, number, f"key {number:064x}"[:12])
        return super().decode_value(type_, number)

    def list_owners(self, coin: Coin) -> list[NamedId]:
        """Return the distinct owners in a coin's fields, without `NOBODY`."""
        leaves = flatten_row(self.types[coin.kind].values(), coin.fields)
        owners = dict.fromkeys(number for type_, number in leaves if type_ is Owner and number)
        return [self.decode_value(Owner, number) for number in owners]

    def order_amounts(self, units: Mapping[int, int]) -> tuple[int, ...]:
        """Return amounts by token in the order of `units`, without other tokens. Sats are 0."""
        return tuple(units.get(token, 0) for token in (self.token, *self.tokens, 0))

    def widen_coin(self, coin: Coin) -> Coin:
        """Return a stored coin with its holdings in the order of `units`."""
        has_only_fixed_tokens = len(coin.holds) == len(self.units) == self.plain.amounts.width
        if has_only_fixed_tokens or not self.layout.any_token:
            return coin
        holdings = dict(zip(self._fixed_tokens, coin.holds, strict=False))
        holdings |= self.plain.amounts.get_other_balances(coin)
        return coin._replace(holds=self.order_amounts(holdings | {0: coin.holds[-1]}))

    def get_visible_state(self, state: AuditState) -> AuditState:
        """Return the state itself: its `before` has run already."""
        return state
