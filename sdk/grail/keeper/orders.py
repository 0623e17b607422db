"""The handlers that fill and refund the orders of a desk.

They store nothing, and read the open orders in each round. So a kill, a reorg or a second keeper
needs no recovery beyond the keeper's own.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from fractions import Fraction
from typing import Any

from grail.apps.pool.rules import SCALE
from grail.client.exchanges.market import Quotes
from grail.client.orders.limits import quote_whole_order
from grail.client.orders.reader import DeskReader
from grail.client.orders.views import PlacedOrder
from grail.display import format_amount
from grail.errors import Incorrect, InsufficientFunds, InvalidInput, Refused, Unsatisfied
from grail.keeper.failures import is_outage
from grail.keeper.keeper import Keeper
from grail.protocol.charms.app import Contract
from grail.protocol.charms.public_inputs import MAX_ROWS

MAX_PASSES = 4
"""How often a round looks at an order. A fill improves the price of the opposite direction."""

DEFAULT_RESERVE = Fraction(9, 10)
"""The part of its wallet's highest balance that a keeper does not spend at a loss."""

Batch = Sequence[PlacedOrder]
OrderTest = Callable[[PlacedOrder], bool]


class FillQueue:
    """Cuts orders into batches, the oldest first. A batch looks at a bounded number of them.

    An order that misses its limit on its own leaves the queue. One that misses it only in this
    batch stays, since the batch may never be sent. One that would push an older order below its
    limit begins the next batch.
    """

    def __init__(self, orders: Iterable[PlacedOrder]) -> None:
        self._sides = deque[tuple[int, PlacedOrder]](), deque[tuple[int, PlacedOrder]]()
        for age, order in enumerate(orders):
            self._sides[order.direction.side].append((age, order))

    def take_batch(self, market: Quotes, is_ready: OrderTest) -> Batch:
        """Remove and return the orders of the next fill; none if the queue is exhausted."""
        while any(self._sides):
            queue = min(filter(None, self._sides), key=lambda side: side[0][0])
            _, first = queue.popleft()
            if is_ready(first) and _can_fill_alone(market, first):
                break
        else:
            return []
        batch = [first]
        total = first.amount_in
        highest_limit = _get_limit(first)
        postponed = list[tuple[int, PlacedOrder]]()
        while queue and len(batch) < MAX_ROWS and len(postponed) < MAX_ROWS:
            _, order = queue[0]
            if is_ready(order) and _can_fill_alone(market, order):
                rate = _quote_rate(market, order.direction.side, total + order.amount_in)
                if rate is None:  # the exchange may have a maximum
                    break
                if rate < _get_limit(order):
                    postponed.append(queue[0])
                elif rate < highest_limit:
                    break
                else:
                    batch.append(order)
                    total += order.amount_in
                    highest_limit = max(highest_limit, _get_limit(order))
            queue.popleft()
        queue.extendleft(reversed(postponed))
        return batch


def _get_limit(order: PlacedOrder) -> Fraction:
    return Fraction(order.least, order.amount_in)


def _quote_rate(market: Quotes, side: int, units: int) -> Fraction | None:
    """Return the output for each unit of a trade; None unless the exchange takes all units."""
    amount_out = quote_whole_order(market, side, units)
    return Fraction(amount_out, units) if amount_out else None


def _can_fill_alone(market: Quotes, order: PlacedOrder) -> bool:
    rate = _quote_rate(market, order.direction.side, order.amount_in)
    return rate is not None and rate >= _get_limit(order)


@dataclass(frozen=True)
class _DeskHandler:
    """Equals the same handler of an earlier `serve`, so that the keeper replaces that one."""

    desk: Contract
    name: str
    func: Callable[[], None] = field(compare=False)

    def __call__(self) -> None:
        self.func()


class DeskHandlers:
    """Two block handlers, so that a full chain at the exchange does not hold up refunds.

    `app` is the desk with blocking methods. `read` refreshes the network, and then calls a function
    that uses `reader`.
    """

    def __init__(
        self,
        keeper: Keeper,
        app: Any,
        reader: DeskReader,
        read: Callable[[Callable[[], Any]], Any],
        *,
        min_tip: int,
        reserve: int | None,
    ) -> None:
        self._keeper = keeper
        self._app = app
        self._reader = reader
        self._read = read
        self._min_tip = min_tip
        self._reserve = reserve
        self._highest_balance = 0

    def register(self) -> None:
        """Add the handlers to the keeper, in place of any that it has for this desk."""
        for method in (self.fill_orders, self.refund_orders):
            self._keeper.on_block(_DeskHandler(self._app.contract, method.__name__, method))

    def fill_orders(self) -> None:
        """Fill all orders whose limits the exchange meets."""
        orders = self._list_open()
        for _ in range(MAX_PASSES):
            if not orders or not self._fill(orders):
                return

    def refund_orders(self) -> None:
        """Refund all expired orders."""
        self._refund(self._list_open())

    def _list_open(self) -> Batch:
        orders: Batch = self._read(lambda: [*self._reader.iter_open(None)])
        return orders

    def _fill(self, orders: Batch) -> bool:
        """Make one pass over these orders. Returns whether it has filled any."""
        queue = FillQueue(orders)
        has_filled = False
        while batch := self._take_batch(queue):
            error = self._try_call("fill", batch, batch[0].direction.token)
            if error is None:
                has_filled = True
            elif len(batch) > 1:
                for half in _split(batch):
                    has_filled |= self._fill(half)
            elif self._take_batch(FillQueue(batch)):  # else a trader or a keeper was faster
                self._report(error)
        return has_filled

    def _refund(self, orders: Batch) -> None:
        expired = self._select_refundable(orders)
        for start in range(0, len(expired), MAX_ROWS):
            batch = expired[start : start + MAX_ROWS]
            if (error := self._try_call("refund", batch)) is None:
                continue
            if len(batch) > 1:
                for half in _split(batch):
                    self._refund(half)
            elif self._select_refundable(batch):
                self._report(error)

    def _take_batch(self, queue: FillQueue) -> Batch:
        def is_fillable(order: PlacedOrder) -> bool:
            is_current = self._reader.height + 2 <= order.expires  # as in the rules
            return is_current and order.is_well_formed and self._is_ready(order)

        batch: Batch = self._read(
            lambda: queue.take_batch(self._reader.build_market(), is_fillable)
        )
        return batch

    def _select_refundable(self, orders: Batch) -> Batch:
        expired = [order for order in orders if order.is_expired]
        return expired and self._read(lambda: [*filter(self._is_ready, expired)])

    def _is_ready(self, order: PlacedOrder) -> bool:
        is_served = order.is_served(self._reader.height)
        return is_served and order.tip >= self._min_tip and self._reader.is_open(order.handle)

    def _try_call(self, action: str, *arguments: object) -> Exception | None:
        """Send a call. Returns its error if other orders might succeed, and else raises it."""
        try:
            call = self._app.action(action)(*arguments)
            self._check_reserve(call)
            # The rules hold each order to its limit, and the keeper itself trades nothing.
            self._keeper.wallet.use(call, slippage=SCALE)
        except (Incorrect, InvalidInput, Refused, Unsatisfied) as error:
            if isinstance(error, InsufficientFunds) or is_outage(error):
                raise
            return error
        return None

    def _check_reserve(self, call: Any) -> None:
        """Raise `InvalidInput` if a call's loss would reach into the reserve.

        Else anybody could empty the wallet by cheap orders, and so stop the orders that pay.
        """
        wallet = self._keeper.wallet
        preview = self._app.preview(wallet, call)
        fee = getattr(preview, "fee", 0)  # a simulation has none
        loss = fee - preview.gets.get("sats", 0)
        if loss <= 0:
            return
        balance = wallet.balance().sats
        self._highest_balance = max(self._highest_balance, balance)
        reserve = self._reserve
        if reserve is None:
            reserve = int(self._highest_balance * DEFAULT_RESERVE)
        if balance - loss < reserve:
            raise InvalidInput(
                f"an order costs {format_amount(loss)} more than its tip, "
                f"which would leave {wallet.name} less than its reserve of "
                f"{format_amount(reserve)}",
                hint="the order waits until others share the fee. To serve it now, send the keeper "
                "sats, or lower the reserve: desk.serve(keeper, reserve=...)",
            )

    def _report(self, error: Exception) -> None:
        with self._keeper.reporting():
            raise error


def _split(batch: Batch) -> tuple[Batch, Batch]:
    """Halve a rejected batch, so that an order that fails for any reason stops no other."""
    middle = len(batch) // 2
    return batch[:middle], batch[middle:]
