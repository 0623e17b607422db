"""Other programs of a user's, on the network of a connection that is open."""

from __future__ import annotations

from pathlib import Path

from grail.connection.connection import Connection
from grail.payments.session import Session
from grail.protocol.charms.history import HistoryKind
from grail.storage.store import FAUCET, DiskStore, Store


def another(
    net: Connection, store: Store | None = None, *, history: HistoryKind = "full"
) -> Connection:
    """One that starts now and knows what is kept for the user; it ends with the first one."""
    first = net.session
    session = Session(
        first.file,
        first.configuration,
        first.node,
        first.apps,
        history=history,
        connect=first.connect,
        store=store or first.store,
    )
    made = Connection(session, net.portal.shared(), shown=False)
    net.portal.call(session.refresh)
    return made


def keeping_in(folder: Path, net: Connection) -> Connection:
    """One that keeps keys and requests on disk, in a folder where nothing is yet."""
    store = DiskStore.open(folder)
    store.write(FAUCET, net.session.store.read(FAUCET) or b"")
    return another(net, store)
