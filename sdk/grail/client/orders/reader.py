"""`DeskReader`: writes and finds the orders of a desk, on any kind of network."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from grail.client.exchanges.market import Quotes
from grail.client.orders.limits import check_order_terms, find_limit_error, quote_market_limit
from grail.client.orders.terms import OrderOptions, OrderRequest, OrderTerms
from grail.client.orders.views import STATES_BY_ACTION, Direction, PlacedOrder
from grail.contract.app_class.call import DEPLOY
from grail.contract.compiled.description import Description
from grail.errors import InvalidInput
from grail.protocol.charms.app import App
from grail.types import OutPoint
from grail.wallet.named_values import OwnerName
from grail.wallet.names import Labels, Token

TOKEN_FIELDS = "token0", "token1"
"""The desk's fields for the pair. It has none for an exchange's own token."""


def is_desk(app: Description) -> bool:
    """Whether an app has the interface of a desk. Only its class can show that it has the rules."""
    fields = [name for name, _ in app.escrow.fields[1:]] if app.escrow else []
    actions = {name for name, method in app.methods.items() if method.is_action}
    return (
        (app.name, fields) == ("OrderDesk", ["least", "expires"])
        and "exchange" in app.apps
        and actions == {DEPLOY, *STATES_BY_ACTION}
    )


def make_no_desk_error(name: str) -> InvalidInput:
    """Return the error for an app that is no desk, and has none."""
    return InvalidInput(
        f"{name} is neither an order desk, nor an exchange whose desk this machine knows",
        hint="pass a desk's name or id, or deploy one: grail.OrderDesk.deploy(net, wallet, pool), "
        "or `grail order deploy`",
    )


class DeskReader(ABC):
    """A desk as of the network's last refresh. No method waits for the network.

    An order is given as a `PlacedOrder`, its id, or the receipt of `place`.
    """

    def __init__(self, app: Any, exchange: Any, fields: Mapping[str, int]) -> None:
        """`fields` are those of the desk's main UTXO. Raises `InvalidInput` for a wrong pair."""
        self.app = app
        self.exchange = exchange
        market = self.build_market()
        self.pair = market.pair
        stored_pair = [fields.get(name, fields["exchange"]) for name in TOKEN_FIELDS]
        if stored_pair != [token.fe for token in self.pair]:
            raise InvalidInput(
                f"{app.name} has other tokens than its exchange: {' and '.join(market.names)}",
                hint="do not use this desk",
            )

    @property
    @abstractmethod
    def labels(self) -> Labels:
        """The names of tokens."""

    @property
    @abstractmethod
    def height(self) -> int:
        """The height of the newest block."""

    @abstractmethod
    def build_market(self, *, confirmed: bool = False) -> Quotes:
        """The exchange as it treats the desk; if `confirmed`, without others' unconfirmed calls."""

    @abstractmethod
    def iter_open(self, owner: Any) -> Iterator[PlacedOrder]:
        """Yield the open orders of a wallet, or with None of all, the oldest first."""

    @abstractmethod
    def iter_all(self, owner: Any) -> Iterator[PlacedOrder]:
        """Yield the open and finished orders of a wallet, or with None of all, the newest first."""

    @abstractmethod
    def find(self, order: Any) -> PlacedOrder | None:
        """Return an order, or None if the network lacks it. Raises `InvalidInput` for all else."""

    @abstractmethod
    def is_open(self, outpoint: OutPoint) -> bool:
        """Whether an order is still open. This takes constant time."""

    def is_undone(self, order: Any) -> bool:  # noqa: ARG002
        """Whether an order that `find` lacks has certainly no version under another id."""
        return True

    def add_typed_direction(self, order: PlacedOrder) -> PlacedOrder:
        """Set `is_price_inverted`, if that costs more than a keeper should pay for each order."""
        return order

    def write_order(self, token: Token, size: int | str, options: OrderOptions) -> OrderTerms:
        """Return the terms of an order that sells `token`, without sending anything.

        Raises `InvalidInput`. See `OrderDesk.sell` for the options.
        """
        market = self.build_market()
        sold = self.labels.resolve_token(token)
        if sold not in self.pair:
            raise InvalidInput(
                f"got {self.labels.format_token(sold)}, expected {' or '.join(market.names)}",
                hint=f"{self.app.name} trades only these two tokens",
            )
        side = market.get_side(sold)
        request = OrderRequest.from_arguments(self.labels, self.pair, side, size, options)
        order = OrderTerms(self.app, self.get_direction(side), request, 0, self.height)
        return order if request.is_max else self.complete_order(order, request.amount_in)

    def complete_order(self, order: OrderTerms, units: int) -> OrderTerms:
        """Return an order with this amount and its limit. Only `place` raises its `price_error`."""
        request = order.request.with_amount(units)
        market = self.build_market()
        if request.min_out:
            order = replace(order, request=request, least=request.min_out)
            order = replace(order, price_error=find_limit_error(order, market))
        else:
            confirmed = self.build_market(confirmed=True)
            least, price_error = quote_market_limit(market, confirmed, order.direction, request)
            order = replace(order, request=request, least=least, price_error=price_error)
        if order.price_error is None:
            check_order_terms(order, market, self.labels)
        return order

    def get_direction(self, side: int) -> Direction:
        """Return the direction of the orders that sell one token of the pair."""
        names = [self.labels.format_token(self.pair[index]) for index in (side, 1 - side)]
        tokens = self.labels.denominations.select_for_display(names)
        return Direction(self.pair[side], side, *tokens.get_pair(*names))

    def _make_order(
        self,
        outpoint: OutPoint,
        owner: OwnerName,
        numbers: Sequence[int],
        holdings: Mapping[App, int],
        *,
        tip: int,
        take_back_at: int | None,
        is_price_inverted: bool = False,
        funding: OutPoint | None = None,
    ) -> PlacedOrder:
        """Return the view of an open escrow, whose fields are `numbers`."""
        _mark, least, expires = numbers
        units = [holdings.get(token, 0) for token in self.pair]
        side = 0 if units[0] else 1
        return PlacedOrder(
            outpoint,
            owner,
            self.get_direction(side),
            amount_in=units[side],
            least=least,
            expires=expires,
            tip=tip,
            take_back_at=take_back_at,
            is_well_formed=units.count(0) == 1,
            height=self.height,
            is_price_inverted=is_price_inverted,
            funding=funding,
        )

    def _make_unknown_order_error(self) -> InvalidInput:
        return InvalidInput(
            f"{self.app.name} has no such order",
            hint="pass one of this desk's orders, its id, or the receipt of wallet.place",
        )
