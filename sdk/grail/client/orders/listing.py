"""`DeskOrders`: a user's view of the orders at a desk, and at the desks that it has replaced."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import cache
from itertools import islice
from typing import Any

from grail.calls.user_warnings import warn
from grail.client.orders.limits import quote_whole_order
from grail.client.orders.reader import DeskReader
from grail.client.orders.views import OrderList, OrderStatus, PlacedOrder
from grail.display import format_amount
from grail.errors import InvalidInput
from grail.user_input.quantities import read_integer
from grail.wallet.named_values import label_owner

MAX_NAMED_ORDERS = 3
"""Maximum number of a desk's orders in a warning."""


class DeskOrders:
    """The orders as of the network's last refresh. Each open one has the exchange's quote.

    `earlier` are this machine's earlier desks for the same exchange, the newest first.
    """

    def __init__(self, desk: DeskReader, earlier: Iterable[DeskReader]) -> None:
        self._desk = desk
        self._earlier = [*earlier]

    def iter_open(self, owner: Any) -> Iterator[PlacedOrder]:
        """Yield the open orders of a wallet, or with None of all, the oldest desk's first."""
        for reader in reversed([self._desk, *self._earlier]):
            yield from self._add_details(reader, reader.iter_open(owner))

    def iter_all(self, owner: Any) -> Iterator[PlacedOrder]:
        """Yield the open and finished orders of a wallet, or with None of all, the newest first."""
        for reader in self._desk, *self._earlier:
            yield from self._add_details(reader, reader.iter_all(owner))

    def list_open(self, owner: Any) -> OrderList:
        """Return the open orders of a wallet, or with None of all, the oldest first."""
        return OrderList("open orders", self.iter_open(owner))

    def list_history(self, owner: Any, limit: int | None) -> OrderList:
        """Return the open and finished orders, the oldest first: all, or the `limit` newest."""
        if limit is not None and (limit := read_integer(limit, "orders")) < 0:
            raise InvalidInput(f"limit: got {limit:,}, expected 0 or more")
        return OrderList("orders", reversed([*islice(self.iter_all(owner), limit)]))

    def read_status(self, order: Any) -> OrderStatus:
        """Return an order's status, which is "undone" or "unknown" if the network lacks it."""
        reader, placed = self._find(order)
        if placed is None:
            return OrderStatus("undone" if reader.is_undone(order) else "unknown")
        return next(self._add_details(reader, [placed])).status

    def read_order(self, order: Any) -> tuple[Any, PlacedOrder]:
        """Return an order's desk as an app, and the order. Raises `InvalidInput` without one."""
        reader, placed = self._find(order)
        if placed is None and reader.is_undone(order):
            raise InvalidInput("this order was reverted: the network does not have its transaction")
        if placed is None:
            raise InvalidInput(
                "the network does not have this order's transaction, but may have a fee bump of it",
                hint="choose the order from desk.orders(), or `grail order list`",
            )
        return reader.app, placed

    def warn_of_earlier_orders(self) -> None:
        """Name the orders that a new desk leaves at the earlier ones."""
        for reader in self._earlier:
            if not (orders := [*reader.iter_open(None)]):
                continue
            names = [
                f"{label_owner(order.owner)} sells "
                f"{format_amount(order.amount_in, order.direction.sold)}"
                for order in orders[:MAX_NAMED_ORDERS]
            ]
            if len(orders) > len(names):
                names.append(f"and {len(orders) - len(names):,} more")
            desk = reader.labels.format_token(reader.app.contract.token)  # its name, or else its id
            message = (
                f"the earlier desk {desk} still has open orders: {'; '.join(names)}. They stay "
                "listed and can be canceled, but only a keeper of that desk fills them. To keep "
                f'using it, open it instead of deploying: grail.OrderDesk(net, "{desk}")'
            )
            warn(UserWarning(message))

    def _find(self, order: Any) -> tuple[DeskReader, PlacedOrder | None]:
        for reader in self._desk, *self._earlier:
            with suppress(InvalidInput):
                if (placed := reader.find(order)) is not None:
                    return reader, placed
        return self._desk, self._desk.find(order)  # None, or the newest desk's error

    def _add_details(
        self, reader: DeskReader, orders: Iterable[PlacedOrder]
    ) -> Iterator[PlacedOrder]:
        build_market = cache(reader.build_market)
        for order in map(reader.add_typed_direction, orders):
            quote = None
            if order.state == "open" and order.is_well_formed:
                quote = quote_whole_order(build_market(), order.direction.side, order.amount_in)
            yield replace(order, quote=quote, is_at_earlier_desk=reader is not self._desk)
