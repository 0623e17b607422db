"""An order desk for async code, and this machine's choice of a desk for each exchange.

Anybody can deploy an app that looks like a desk, and keeps the orders. So nothing here searches the
chain for one.
"""

from __future__ import annotations

from typing import Any, Self, Unpack

from grail.apps.pool.rules import Pool
from grail.calls.open_payments import tracks_payments
from grail.client.async_app import AsyncDeployedApp
from grail.client.exchanges.on_chain import build_circuit_market, find_exchange
from grail.client.find_app import find_app
from grail.client.orders.on_chain import ChainDeskReader
from grail.client.orders.reader import is_desk, make_no_desk_error
from grail.client.orders.terms import OrderOptions, OrderTerms
from grail.client.orders.views import OrderCancellation, OrderStatus, PlacedOrder
from grail.client.wallet import AsyncWallet
from grail.contract.pooled_app import PooledApp
from grail.display import Listed
from grail.errors import InvalidInput
from grail.payments.desk_choice import make_choice_path, read_remembered_desk
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.storage.store import MemoryStore
from grail.wallet.names import NAME, Labels, Token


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
        market = build_circuit_market(pool, pool.now(), deploying.TRIAL_SENDER)
        new_desk = deploying.build_desk(exchange_class or _get_known_class(pool), market)
        options["name"] = options.get("name") or choose_desk_name(wallet.labels, exchange)
        app = await wallet.deploy(new_desk, **options)
        await wallet.session.refresh()
        desk = cls(app)
        desk.remember()
        return desk

    def remember(self) -> None:
        """Make this the desk that this machine uses for its exchange."""
        path = make_choice_path(self.exchange.contract)
        self.app.session.store.write(path, str(self.app.contract.token).encode(), lasting=True)

    async def sell(
        self, token: Token, amount: int | str, **options: Unpack[OrderOptions]
    ) -> OrderTerms:
        """Write an order for `wallet.place`."""
        await self.app.session.refresh()
        return self.reader.write_order(token, amount, options)

    async def orders(self, owner: Any = None) -> Listed[PlacedOrder]:
        """The open orders of a wallet or of all, the oldest first."""
        await self.app.session.refresh()
        return self.reader.list_open(owner)

    async def history(self, owner: Any = None, limit: int | None = None) -> Listed[PlacedOrder]:
        """The open and finished orders, the oldest first: all, or the `limit` newest."""
        await self.app.session.refresh()
        return self.reader.list_history(owner, limit)

    async def status(self, order: Any) -> OrderStatus:
        """What has become of an order."""
        await self.app.session.refresh()
        return self.reader.read_status(order)

    def cancel(self, order: Any) -> OrderCancellation:
        """The request to cancel an order, for `wallet.use`."""
        return OrderCancellation(self.app, order)


async def find_chosen_desk(session: Session, exchange: Contract) -> Contract | None:
    """Return the desk that this machine's user has remembered, or has named `EXCHANGE.orders`.

    The ledger must be refreshed. Raises `Unavailable` if no host has that desk's description.
    """
    labels = session.labels
    labels.read()  # another program may have deployed it
    remembered = read_remembered_desk(labels, exchange)
    for token in (remembered, labels.own.get(format_desk_name(labels, exchange))):
        # Its deploy may be undone, and the exchange's name may have passed to a newer exchange.
        if token is not None and session.ledger.holders(token.contract.nft, 0):
            app = await find_app(session, token.contract)
            if is_desk(app.description) and ChainDeskReader(app).exchange.contract == exchange:
                return token.contract
    return None


def format_desk_name(labels: Labels, exchange: Contract) -> str:
    """Return `EXCHANGE.orders`, which may be too long for a name."""
    return f"{labels.show(exchange.token)}.orders"


def choose_desk_name(labels: Labels, exchange: Contract) -> str | None:
    """Return a new desk's default name, if it is available. Only in memory does a name pass on."""
    name = format_desk_name(labels, exchange)
    if NAME.fullmatch(name) and (isinstance(labels.store, MemoryStore) or not labels.taken(name)):
        return name
    return None


def _get_known_class(exchange: AsyncDeployedApp) -> Any:
    session = exchange.session
    if (plain := session.known_apps.exchange_classes.get(exchange.contract)) is not None:
        return plain.rules.app
    if exchange.contract.vk in session.apps.pools:
        return Pool
    raise InvalidInput(
        f"the deploy of a desk needs the class of {exchange.name}",
        hint=f"give the class {exchange.description.name} too. The desk's users do not need it",
    )
