"""Finds the desks that this machine's user has chosen for an exchange.

Anybody can deploy an app that looks like a desk, and keeps the orders. So nothing here searches the
chain for one.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.find_app import find_app
from grail.client.chain.orders.desk_reader import ChainDeskReader
from grail.client.orders.desk_names import format_desk_name
from grail.client.orders.listing import DeskOrders
from grail.client.orders.reader import is_desk
from grail.errors import GrailError
from grail.payments.desk_choice import read_remembered_desks
from grail.payments.session import Session
from grail.protocol.charms.app import Contract


def list_chosen_desks(session: Session, exchange: Contract) -> list[Contract]:
    """Return the remembered desks, the latest first, and then the app named `EXCHANGE.orders`.

    The ledger must be refreshed. Only `open_desk` shows whether each is a desk of the exchange.
    """
    labels = session.labels
    labels.read()  # another program may have deployed it
    named = labels.own.get(format_desk_name(labels, exchange))
    tokens = filter(None, [*read_remembered_desks(labels, exchange), named])
    contracts = dict.fromkeys(token.contract for token in tokens)
    return [desk for desk in contracts if session.ledger.holders(desk.nft, 0)]  # unless undone


async def open_desk(session: Session, desk: Contract, exchange: Contract) -> ChainDeskReader | None:
    """Open an app if it is a desk of the exchange, whose name may have been another's before.

    Raises `Unavailable` if no host has the app's description.
    """
    app = await find_app(session, desk)
    reader = ChainDeskReader(app) if is_desk(app.description) else None
    return reader if reader and reader.exchange.contract == exchange else None


async def find_chosen_desk(session: Session, exchange: Contract) -> Contract | None:
    """Return the desk for this machine's new orders. Raises as `open_desk` does."""
    for desk in list_chosen_desks(session, exchange):
        if await open_desk(session, desk, exchange):
            return desk
    return None


async def map_desks_to_exchanges(
    session: Session, exchanges: Iterable[Contract]
) -> dict[Contract, Contract]:
    """Return the exchange of each of this machine's desks that opens."""
    desks = {}
    for exchange in exchanges:
        for desk in list_chosen_desks(session, exchange):
            with suppress(GrailError):
                if await open_desk(session, desk, exchange):
                    desks[desk] = exchange
    return desks


async def find_served_exchange(app: AsyncDeployedApp) -> Contract | None:
    """Return the exchange for which this machine has chosen an app as a desk, if any."""
    with suppress(GrailError):
        if is_desk(app.description):
            exchange = ChainDeskReader(app).exchange.contract
            return exchange if app.contract in list_chosen_desks(app.session, exchange) else None
    return None


async def read_desk_orders(reader: ChainDeskReader) -> DeskOrders:
    """Return the orders at a desk, and at those chosen before it. The ledger must be refreshed."""
    session, exchange = reader.app.session, reader.exchange.contract
    desks = list_chosen_desks(session, exchange)
    earlier = []
    if reader.app.contract in desks:
        for desk in desks[desks.index(reader.app.contract) + 1 :]:
            with suppress(GrailError):  # the user may have replaced it for this very error
                earlier.append(await open_desk(session, desk, exchange))
    return DeskOrders(reader, filter(None, earlier))
