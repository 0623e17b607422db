"""The names under which a user's desks are stored."""

from __future__ import annotations

from grail.client.guards.names import can_pass_names_on
from grail.protocol.charms.app import Contract
from grail.wallet.names import NAME, Labels


def format_desk_name(labels: Labels, exchange: Contract) -> str:
    """Return `EXCHANGE.orders`, which may be too long for a name."""
    return f"{labels.format_token(exchange.token)}.orders"


def choose_desk_name(labels: Labels, exchange: Contract) -> str | None:
    """Return a new desk's default name, if it is available."""
    name = format_desk_name(labels, exchange)
    if NAME.fullmatch(name) and (can_pass_names_on(labels) or not labels.find_name_holder(name)):
        return name
    return None
