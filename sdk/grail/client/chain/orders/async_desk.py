"""An order desk for async code."""

from __future__ import annotations

from typing import Any, Self, Unpack

from grail.apps.pool.rules import Pool
from grail.calls.open_payments import tracks_payments
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.exchanges.markets import build_circuit_market, find_exchange
from grail.client.chain.find_app import find_app
from grail.client.chain.orders.chosen_desks import find_chosen_desk, read_desk_orders
from grail.client.chain.orders.desk_reader import ChainDeskReader
from grail.client.orders.desk_names import choose_desk_name
from grail.client.orders.listing import DeskOrders
from grail.client.orders.reader import is_desk, make_no_desk_error
from grail.client.orders.terms import OrderOptions, OrderTerms
from grail.client.orders.views import OrderCancellation, OrderList, OrderStatus
from grail.client.wallet import AsyncWallet
from grail.contract.pooled_app import PooledApp
from grail.errors import InvalidInput
from grail.payments.desk_choice import remember_desk
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.wallet.names import Token


class AsyncOrderDesk:
    """A deployed desk. `grail.OrderDesk` documents the methods."""

    def __init__(self, app: AsyncDeployedApp) -> None:
        if not is_desk(app.description):
            raise make_no_desk_error(app.name)
        self.app = app
        self.reader = ChainDeskReader(app)
        self.exchange = self.reader.exchange
        self.pair = self.reader.pair

    @classmethod
    async def open(
        cls, session: Session, contract: Contract, exchange_class: type[PooledApp] | None = None
    ) -> Self:
        """Open a desk, or this machine's desk for an exchange. Raises as `find_app` does."""
        await session.refresh()
        desk_class = None
        if exchange_class is not None:
            from grail.apps.orders.rules import make_desk_class  # loads the compiler

            desk_class = make_desk_class(exchange_class)
        desk = await find_chosen_desk(session, contract) or contract
        app = await find_app(session, desk, desk_class)
        await session.refresh()  # the ledger may only now have the rules to check the desk's coins
        return cls(app)

    @classmethod
    @tracks_payments
    async def deploy(
        cls,
        wallet: AsyncWallet,
        exchange: Contract,
        exchange_class: type[PooledApp] | None = None,
        **options: Any,
    ) -> Self:
        """Deploy a desk, and `remember` it. The options are those of `wallet.deploy`."""
        from grail.client.orders import deploying  # loads the compiler

        pool = await find_exchange(wallet.session, exchange)
        market = build_circuit_market(pool, pool.get_chain_state(), deploying.TRIAL_SENDER)
        new_desk = deploying.build_desk(exchange_class or _get_known_class(pool), market)
        options["name"] = options.get("name") or choose_desk_name(wallet.labels, exchange)
        app = await wallet.deploy(new_desk, **options)
        await wallet.session.refresh()
        desk = cls(app)
        desk.remember()
        (await read_desk_orders(desk.reader)).warn_of_earlier_orders()
        return desk

    def remember(self) -> None:
        """Make this the desk that this machine uses for its exchange."""
        remember_desk(self.app.labels, self.exchange.contract, self.app.contract)

    async def read_orders(self) -> DeskOrders:
        """Refresh the network, and return the orders at this desk and at the earlier ones."""
        await self.app.session.refresh()
        return await read_desk_orders(self.reader)

    async def sell(
        self, token: Token, amount: int | str, **options: Unpack[OrderOptions]
    ) -> OrderTerms:
        """Write an order for `wallet.place`."""
        await self.app.session.refresh()
        return self.reader.write_order(token, amount, options)

    async def orders(self, owner: Any = None) -> OrderList:
        """The open orders of a wallet or of all, the oldest first."""
        return (await self.read_orders()).list_open(owner)

    async def history(self, owner: Any = None, limit: int | None = None) -> OrderList:
        """The open and finished orders, the oldest first: all, or the `limit` newest."""
        return (await self.read_orders()).list_history(owner, limit)

    async def status(self, order: Any) -> OrderStatus:
        """What has become of an order."""
        return (await self.read_orders()).read_status(order)

    def cancel(self, order: Any) -> OrderCancellation:
        """The request to cancel an order, for `wallet.use`."""
        return OrderCancellation(self.app, order)


def _get_known_class(exchange: AsyncDeployedApp) -> Any:
    session = exchange.session
    if (plain := session.known_apps.exchange_classes.get(exchange.contract)) is not None:
        return plain.rules.app
    if exchange.contract.vk in session.apps.pools:
        return Pool
    raise InvalidInput(
        f"the deploy of a desk needs the class of {exchange.name}",
        hint=f"pass the class {exchange.description.name} too. The desk's users do not need it",
    )
