"""Finds the token or app of a chain that gives its name to a new one."""

from __future__ import annotations

from functools import partial
from typing import Protocol

from grail.client.guards.names import NameKind, may_take_name
from grail.payments.send import Payer
from grail.payments.session import Session
from grail.protocol.charms.app import App


class NameGiver(Payer, Protocol):
    """The part of a wallet that `check_name` needs."""

    async def check_free(self, name: str, once: str | None = None) -> None:
        """Raise `InvalidInput` if the name is taken."""


async def check_name(
    wallet: NameGiver, name: str | None, kind: NameKind, once: str | None
) -> App | None:
    """As `find_replaced_holder`, but raise `InvalidInput` if the holder keeps its name."""
    holder = find_replaced_holder(wallet.session, name, kind)
    if holder is None and name is not None:
        await wallet.check_free(name, once)
    return holder


def find_replaced_holder(session: Session, name: str | None, kind: NameKind) -> App | None:
    """Return the token or app that has a name, if it gives that up for a new one of this kind."""
    labels = session.labels
    if name is None or (holder := labels.find_name_holder(name)) is None:
        return None
    _, token = holder
    return token if may_take_name(labels, name, kind, partial(_find_kind, session)) else None


def _find_kind(session: Session, token: App) -> NameKind | None:
    if token.vk == session.apps.token.vk:
        return "token"
    bundle = session.ledger.bundles.get(token.vk)
    return "app" if token.vk in session.apps.pools or (bundle and bundle.about) else None
