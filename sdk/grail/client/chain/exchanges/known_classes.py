"""Gives a swap the class of its exchange, so that it prints and has trace lines, as `use` does.

A swap opens its exchanges by their ids alone. Only the call that is sent gets the class: a quote
may run an action hundreds of times, and would replay each rejection.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from grail.client.async_app import AsyncDeployedApp
from grail.payments.session import Session


def record_handle_classes(session: Session, pools: object) -> None:
    """Remember the classes of the handles among a call's pools. Another connection may own them."""
    for pool in pools if isinstance(pools, Sequence) else [pools]:
        if isinstance(app := getattr(pool, "inner", pool), AsyncDeployedApp):
            session.known_apps.record_exchange_class(app.contract, app.description)


def attach_known_class(app: AsyncDeployedApp) -> AsyncDeployedApp:
    """Return an exchange with its class, if this program has deployed or opened it with one."""
    plain = app.session.known_apps.exchange_classes.get(app.contract)
    if plain is None:
        return app
    return AsyncDeployedApp(app.session, replace(app.description, python=plain), app.contract)
