"""Lists the apps of a network."""

from __future__ import annotations

from typing import NamedTuple

from grail.contract.app_class.call import DEPLOY
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.bundle import Bundle


class ListedApp(NamedTuple):
    """An app, its name on this machine, and the names of its actions.

    `actions` is None if no host delivers the app's bundle.
    """

    contract: Contract
    name: str | None
    actions: list[str] | None


async def list_deployed_apps(session: Session) -> list[ListedApp]:
    """Return all contracts except zkBTC and plain tokens. Those with a name come first."""
    await session.refresh()
    apps = []
    for contract in session.ledger.contracts():
        if contract == session.zkbtc or contract.vk == session.apps.token.vk:
            continue
        label = session.labels.show(contract.token)
        name = None if label == str(contract.token) else label
        bundle = session.ledger.bundles.get(contract.vk)
        actions = None if bundle is None else _list_action_names(bundle)
        apps.append(ListedApp(contract, name, actions))
    return sorted(apps, key=lambda app: (app.name is None, app.name, bytes(app.contract)))


def _list_action_names(bundle: Bundle) -> list[str]:
    # A bundle has an entry for each execution path, named ACTION.PATH.
    names = {action.name.partition(".")[0] for action in bundle.actions.values()}
    return sorted(names - {DEPLOY})
