"""`DeskReader`: writes and finds the orders of a desk, on any kind of network."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Any

from grail.apps.pool.rules import SCALE
from grail.calls.user_warnings import warn
from grail.client.async_app import JUST_MOVED
from grail.client.exchanges.market import Market
from grail.client.exchanges.sizes import check_order
from grail.client.orders.terms import MIN_TIP, OrderOptions, OrderRequest, OrderTerms
from grail.client.orders.views import (
    STATES_BY_ACTION,
    Direction,
    OrderStatus,
    PlacedOrder,
    tabulate_orders,
)
from grail.contract.app_class.call import DEPLOY
from grail.contract.compiled.description import Description
from grail.display import Listed, amount
from grail.display.user_input import whole
from grail.errors import InvalidInput, LimitMissed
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
        hint="give a desk's name or id, or deploy one: grail.OrderDesk.deploy(net, wallet, pool), "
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
    def build_market(self, *, confirmed: bool = False) -> Market:
        """The exchange as it treats the desk; if `confirmed`, without others' unconfirmed calls."""

    @abstractmethod
    def iter_open(self, owner: Any) -> Iterator[PlacedOrder]:
        """Yield the open orders of a wallet, or with None of all, the oldest first."""

    @abstractmethod
    def iter_all(self, owner: Any) -> Iterator[PlacedOrder]:
        """Yield the open and finished orders of a wallet, or with None of all, the newest first."""

    @abstractmethod
    def find(self, order: Any) -> PlacedOrder | None:
        """Return an order, or None if it was undone. Raises `InvalidInput` for all else."""

    @abstractmethod
    def is_open(self, outpoint: OutPoint) -> bool:
        """Whether an order is still open. This takes constant time."""

    def list_open(self, owner: Any) -> Listed[PlacedOrder]:
        """See `OrderDesk.orders`."""
        return tabulate_orders("open orders", self.iter_open(owner))

    def list_history(self, owner: Any, limit: int | None) -> Listed[PlacedOrder]:
        """See `OrderDesk.history`."""
        if limit is not None and (limit := whole(limit, "orders")) < 0:
            raise InvalidInput(f"limit: got {limit:,}, expected 0 or more")
        return tabulate_orders("orders", reversed([*islice(self.iter_all(owner), limit)]))

    def read_status(self, order: Any) -> OrderStatus:
        """See `OrderDesk.status`."""
        placed = self.find(order)
        return OrderStatus("undone") if placed is None else placed.status

    def read_order(self, order: Any) -> PlacedOrder:
        """As `find`, but an undone order raises `InvalidInput` too."""
        if (placed := self.find(order)) is None:
            raise InvalidInput("this order was undone: the network does not have its transaction")
        return placed

    def write_order(self, token: Token, size: int | str, options: OrderOptions) -> OrderTerms:
        """See `OrderDesk.sell`."""
        market = self.build_market()
        sold = self.labels.token(token)
        if sold not in self.pair:
            raise InvalidInput(
                f"got {self.labels.show(sold)}, expected {' or '.join(market.names)}",
                hint=f"{self.app.name} trades only these two tokens",
            )
        direction = self.get_direction(market.side(sold))
        request = OrderRequest.from_arguments(self.labels, sold, market.other(sold), size, options)
        least = request.min_out or self._quote_limit(market, direction, request)

        def quote_payout(holdings: Mapping[str, int]) -> dict[str, int]:
            trade = market.tried(direction.side, holdings[direction.sold.name])
            return {direction.bought.name: trade.taken} if trade else {}

        holdings = {direction.sold.name: request.amount_in}
        tokens = self.labels.denominations
        check_order(
            "Order", least, holdings, request.tip, quote_payout, tokens=tokens, keyword="min_out"
        )
        if request.tip < MIN_TIP:
            warn(
                UserWarning(f"by default, keepers ignore an order with a tip under {MIN_TIP} sats")
            )
        return OrderTerms(self.app, direction, request, least, self.height)

    def _quote_limit(self, market: Market, direction: Direction, request: OrderRequest) -> int:
        """Return a market order's limit. As for a swap, a front-runner must not set it."""
        trade = market.sell(direction.side, request.amount_in)
        if trade.paid != trade.offered:
            raise InvalidInput(
                f"{market.name} takes only {amount(trade.paid, direction.sold)} of "
                f"{amount(trade.offered, direction.sold)} now",
                hint="an order is filled completely or not at all: sell that amount",
            )
        confirmed = self.build_market(confirmed=True).tried(direction.side, request.amount_in)
        tolerance = max(request.slippage, JUST_MOVED)
        if confirmed and trade.taken * SCALE < confirmed.taken * (SCALE - tolerance):
            raise LimitMissed(
                "StaleTip",
                "others have just moved the price: "
                f"this gets {amount(trade.taken, direction.bought)}, "
                f"but {amount(confirmed.taken, direction.bought)} as of the newest block",
                hint="try again after the next block, or make a limit order",
            )
        return max(trade.taken * (SCALE - request.slippage) // SCALE, 1)

    def get_direction(self, side: int) -> Direction:
        """Return the direction of the orders that sell one token of the pair."""
        names = [self.labels.show(self.pair[index]) for index in (side, 1 - side)]
        tokens = self.labels.denominations.for_display(names)
        return Direction(self.pair[side], side, *tokens.of_pair(*names))

    def _make_order(
        self,
        outpoint: OutPoint,
        owner: OwnerName,
        numbers: Sequence[int],
        holdings: Mapping[App, int],
        *,
        tip: int,
        take_back_at: int | None,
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
        )

    def _make_unknown_order_error(self) -> InvalidInput:
        return InvalidInput(
            f"{self.app.name} has no such order",
            hint="give one of this desk's orders, its id, or the receipt of its placing",
        )
