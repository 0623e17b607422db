"""The names under which a user's desks are stored."""

from __future__ import annotations

from grail.protocol.charms.app import Contract
from grail.storage.store import MemoryStore
from grail.wallet.names import NAME, Labels


def format_desk_name(labels: Labels, exchange: Contract) -> str:
    """Return `EXCHANGE.orders`, which may be too long for a name."""
    return f"{labels.show(exchange.token)}.orders"


def choose_desk_name(labels: Labels, exchange: Contract) -> str | None:
    """Return a new desk's default name, if it is available. Only in memory does a name pass on."""
    name = format_desk_name(labels, exchange)
    if NAME.fullmatch(name) and (isinstance(labels.store, MemoryStore) or not labels.taken(name)):
        return name
    return None
