"""`OrderDesk`: writes the orders for an exchange, follows them, and lets a keeper fill them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from grail.apps.orders.rules import make_desk_class
from grail.calls.open_payments import acknowledged_on_return
from grail.calls.sync_calls import Portal
from grail.client.chain.exchanges.known_classes import record_handle_classes
from grail.client.chain.orders.async_desk import AsyncOrderDesk
from grail.client.deployed_app import DeployedApp
from grail.client.orders.listing import DeskOrders
from grail.client.orders.reader import DeskReader
from grail.client.orders.terms import OrderOptions, OrderTerms
from grail.client.orders.views import MIN_TIP, OrderCancellation, OrderList, OrderStatus
from grail.connection.aio import Aio, construct_async
from grail.connection.blocking_wallet import Wallet
from grail.connection.connection import Connection
from grail.contract.pooled_app import PooledApp
from grail.display import Cell, Renderable, format_amount
from grail.errors import WrongArguments
from grail.keeper.keeper import Keeper
from grail.keeper.orders import DeskHandlers
from grail.protocol.charms.app import App, Contract
from grail.simulation.calls.orders import SimulatedDeskReader, deploy_desk
from grail.simulation.network import Simulation
from grail.user_input.amount_parser import read_sats
from grail.user_input.short_repr import format_input
from grail.wallet.names import Pool, Token


class OrderDesk(Renderable):
    """Market and limit orders for a deployed exchange (docs/how-to/orders.md).

    `which` is a desk's name or id, or an exchange whose desk this machine has deployed or
    remembered. With `exchange_class`, the desk's rules are checked. Raises `InvalidInput`.
    `app` is the desk as an ordinary app. With a network of `grail.aio`, await this call.

    Example:
        desk = grail.OrderDesk(net, "POOL")
    """

    app: Any
    portal: Portal
    _reader: DeskReader
    _inner: AsyncOrderDesk | None = None  # a simulation has none

    def __new__(cls, net: Any = None, *args: Any, **kwargs: Any) -> Any:
        """Return a coroutine for an async network."""
        if isinstance(net, Aio):
            return construct_async(cls, net, *args, **kwargs)
        return super().__new__(cls)

    def __init__(
        self, net: Any, which: Pool, exchange_class: type[PooledApp] | None = None
    ) -> None:
        _check_type(net, (Connection, Simulation), "a network", "OrderDesk(net, name)")
        if isinstance(net, Simulation):
            self._reader = SimulatedDeskReader(net, which)
            self.app = net.app(self._reader.app, exchange_class and make_desk_class(exchange_class))
        else:
            contract = net.labels.resolve_contract(which, "app")
            inner = net.portal.call(AsyncOrderDesk.open, net.session, contract, exchange_class)
            self._attach(inner, net.portal)

    def _attach(self, inner: AsyncOrderDesk, portal: Portal) -> None:
        self._inner = inner
        self._reader = inner.reader
        self.portal = portal
        self.app = DeployedApp(inner.app, portal)

    @classmethod
    @acknowledged_on_return
    def deploy(
        cls,
        net: Any,
        wallet: Any,
        exchange: Pool,
        exchange_class: type[PooledApp] | None = None,
        **options: Any,
    ) -> OrderDesk:
        """Deploy a desk for an exchange. Anybody can, and gets no rights over it.

        `exchange_class` is needed unless this program has deployed or opened the exchange with its
        class. The options are those of `wallet.deploy`, such as `name` and `keys`. The default name
        is `EXCHANGE.orders`, if that fits. Raises `InvalidInput` for an unsuitable exchange.

        The new desk replaces this machine's earlier ones, and warns of their open orders. It lists
        and cancels those too.

        Example:
            desk = grail.OrderDesk.deploy(net, alice, pool)
        """
        if isinstance(net, Aio):
            return construct_async(cls.deploy, net, wallet, exchange, exchange_class, **options)  # type: ignore[return-value]
        example = "OrderDesk.deploy(net, alice, pool)"
        _check_type(net, (Connection, Simulation), "a network", example)
        _check_type(wallet, Wallet, "a wallet", example)
        if isinstance(net, Simulation):
            return cls(net, deploy_desk(net, wallet, exchange, exchange_class, **options))
        record_handle_classes(wallet.inner.session, exchange)
        arguments = wallet.inner, net.contract(exchange), exchange_class
        desk = super().__new__(cls)
        desk._attach(
            wallet.portal.call(AsyncOrderDesk.deploy, *arguments, **options), wallet.portal
        )
        return desk

    @staticmethod
    def make_class(exchange_class: type[PooledApp]) -> type[PooledApp]:
        """Return the app class of the desks for a class of exchanges, for a ceremony or an audit.

        Example:
            Desk = grail.OrderDesk.make_class(grail.Pool)
        """
        return make_desk_class(exchange_class)

    @property
    def contract(self) -> Contract:
        """The desk's id, by which other machines open it."""
        contract: Contract = self.app.contract
        return contract

    @property
    def pair(self) -> tuple[App, App]:
        """The two tokens that the desk trades."""
        return self._reader.pair

    def remember(self) -> None:
        """Trust this desk: this machine's programs and web UI then use it for its exchange.

        A simulation always uses the newest desk that was deployed in it.

        Example:
            desk.remember()
        """
        if self._inner is not None:
            self._inner.remember()

    def sell(
        self,
        token: Token,
        amount: int | str,
        *,
        min_out: int | str | None = None,
        price: str | None = None,
        slippage: int | str | None = None,
        blocks: int | None = None,
        tip: int | str | None = None,
        delay: int | None = None,
    ) -> OrderTerms:
        """Write an order for `wallet.place`. Nothing is sent. Raises `InvalidInput`.

        `wallet.place` raises `Refused` for a market order that loses over a tenth, and more than
        its `slippage`, to its price impact. It also rejects a limit far below the market, since
        that order would not wait as a stop-loss does.

        - `amount`: "max" sells all that the placing wallet can spend, and is quoted only then.
        - `min_out` or `price`: the limit, after the exchange's fee. `price="70_000 USD"` is for one
          whole token of the pair's other kind, whether you sell or buy that.
        - `slippage`: without a limit, the order accepts so many basis points below the quote: 50.
        - `blocks`: how long it can be filled: 1,008 blocks with a limit, and else 144.
        - `tip`: the sats for the keeper who fills or refunds it: 1,500.
        - `delay`: the blocks until you can take it back alone: until 1,008 after its expiry.

        Example:
            bob.place(desk.sell(btc, "0.01 BTC", price="70_000 USD"))
        """
        options = OrderOptions(
            min_out=min_out, price=price, slippage=slippage, blocks=blocks, tip=tip, delay=delay
        )
        return self._read(partial(self._reader.write_order, token, amount, options))

    def orders(self, owner: Any = None) -> OrderList:
        """The open orders of one wallet or of all, the oldest first. Each says why it waits.

        Example:
            desk.orders(bob)
        """
        return self._read_orders(lambda orders: orders.list_open(owner))

    def history(self, owner: Any = None, limit: int | None = None) -> OrderList:
        """The open and finished orders, the oldest first: all, or the `limit` newest.

        Example:
            desk.history(bob, limit=10)
        """
        return self._read_orders(lambda orders: orders.list_history(owner, limit))

    def status(self, order: Any) -> OrderStatus:
        """The `state` and the `amount_out` of an order, given also by its id or its receipt.

        Unconfirmed fills count. Raises `InvalidInput` unless this or an earlier desk has the order.

        Example:
            desk.status(receipt).state
        """
        return self._read_orders(lambda orders: orders.read_status(order))

    def cancel(self, order: Any) -> OrderCancellation:
        """The request to cancel an order, for its owner's `wallet.use`. It needs no keeper.

        After the order's delay, the wallet takes it back without the operators. In the 36 blocks
        before, `use` raises `InvalidInput` with that height.

        Example:
            bob.use(desk.cancel(receipt))
        """
        return OrderCancellation(self._reader.app, order)

    def serve(
        self, keeper: Keeper, *, min_tip: int | str = MIN_TIP, reserve: int | str | None = None
    ) -> Keeper:
        """Let a keeper fill orders after each block, and refund expired ones. Returns the keeper.

        It ignores orders with a tip under `min_tip` sats. It serves others at a loss only while its
        wallet keeps `reserve` sats: by default, nine tenths of its highest balance in this run.

        Example:
            desk.serve(dora.keep())
        """
        _check_type(keeper, Keeper, "a keeper", "desk.serve(dora.keep())")
        handlers = DeskHandlers(
            keeper,
            self.app,
            self._reader,
            self._read,
            min_tip=read_sats(min_tip),
            reserve=None if reserve is None else read_sats(reserve),
        )
        handlers.register()
        return keeper

    def _read[T](self, function: Callable[[], T]) -> T:
        """Call a function that uses the reader, on the network's present state."""
        if self._inner is None:
            return function()
        session = self._inner.app.session

        async def refresh_and_call() -> T:
            await session.refresh()
            return function()

        return self.portal.call(refresh_and_call)

    def _read_orders[T](self, function: Callable[[DeskOrders], T]) -> T:
        """As `_read`, with the orders of this desk and of the earlier ones."""
        if (inner := self._inner) is None:
            assert isinstance(self._reader, SimulatedDeskReader)
            return function(self._reader.read_orders())

        async def read_and_call() -> T:
            return function(await inner.read_orders())

        return self.portal.call(read_and_call)

    def _title(self) -> str:
        title = f"order desk {self.app.name} for {self._reader.exchange.name}"
        return title if self._inner else f"{title}, simulated"

    def _id(self) -> str:
        return str(self.contract) if self._inner else ""

    def _head(self) -> Sequence[str]:
        return "sells", "open orders", "in all", "expired"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        orders = self.orders()
        rows = []
        for side in (0, 1):
            token = self._reader.get_direction(side).sold
            selling = [order for order in orders if order.direction.side == side]
            total = format_amount(sum(order.amount_in for order in selling), token)
            rows.append((token.name, len(selling), total, sum(o.is_expired for o in selling)))
        return rows


def _check_type(value: object, types: type | tuple[type, ...], expected: str, example: str) -> None:
    if not isinstance(value, types):
        raise WrongArguments(
            f"got {format_input(value, 60)}, expected {expected}", hint=f"write {example}"
        )
