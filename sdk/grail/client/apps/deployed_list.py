"""Lists and names the apps of a network."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from grail.contract.app_class.call import DEPLOY
from grail.display import Cell, Id, Listed
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.bundle import Bundle
from grail.wallet.names import Labels


class ListedApp(NamedTuple):
    """An app, its name on this machine, and the names of its actions. `net.app` opens it.

    `actions` is None if no host delivers the app's bundle.
    """

    contract: Contract
    name: str | None
    actions: list[str] | None


async def list_deployed_apps(session: Session) -> Listed[ListedApp]:
    """Return all contracts except zkBTC and plain tokens."""
    await session.refresh()
    actions = {}
    for contract in session.ledger.contracts():
        if contract != session.zkbtc and contract.vk != session.apps.token.vk:
            bundle = session.ledger.bundles.get(contract.vk)
            actions[contract] = None if bundle is None else _list_action_names(bundle)
    return make_app_table(session.labels, actions)


def make_app_table(
    labels: Labels, actions: Mapping[Contract, list[str] | None]
) -> Listed[ListedApp]:
    """Return the result of `net.apps()`. Apps with a name come first."""
    apps = []
    for contract, action_names in actions.items():
        label = labels.show(contract.token)
        name = None if label == str(contract.token) else label
        apps.append(ListedApp(contract, name, action_names))
    apps.sort(key=lambda app: (app.name is None, app.name, bytes(app.contract)))
    return Listed("apps", ("name", "actions", "id"), _format_row, apps)


def _format_row(app: ListedApp) -> Sequence[Cell]:
    actions = "(unknown)" if app.actions is None else ", ".join(app.actions)
    return app.name or "(none)", actions, Id(app.contract)


def format_app_id(contract: Contract) -> str:
    """An app's id for a path of the API. It has a colon in place of the slash."""
    return str(contract).replace("/", ":")


def format_app_name(session: Session, contract: Contract) -> str:
    """The app's name on this machine, or else its whole id, since a short id may be ambiguous."""
    label = session.labels.show(contract.token)
    return format_app_id(contract) if label == str(contract.token) else label


def _list_action_names(bundle: Bundle) -> list[str]:
    # A bundle has an entry for each execution path, named ACTION.PATH.
    names = {action.name.partition(".")[0] for action in bundle.actions.values()}
    return sorted(names - {DEPLOY})
