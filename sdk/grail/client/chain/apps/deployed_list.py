"""Lists and names the apps of a network."""

from __future__ import annotations

from grail.client.results.app_table import ListedApp, format_app_id, make_app_table
from grail.contract.app_class.call import DEPLOY
from grail.display import Listed
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.bundle import Bundle


async def list_deployed_apps(session: Session) -> Listed[ListedApp]:
    """Return all contracts except zkBTC and plain tokens."""
    await session.refresh()
    actions = {}
    for contract in session.ledger.list_contracts():
        if contract != session.zkbtc and contract.vk != session.apps.token.vk:
            bundle = session.ledger.bundles.get(contract.vk)
            actions[contract] = None if bundle is None else _list_action_names(bundle)
    return make_app_table(session.labels, actions)


def format_app_name(session: Session, contract: Contract) -> str:
    """The app's name on this machine, or else its whole id, since a short id may be ambiguous."""
    label = session.labels.format_token(contract.token)
    return format_app_id(contract) if label == str(contract.token) else label


def _list_action_names(bundle: Bundle) -> list[str]:
    # A bundle has an entry for each execution path, named ACTION.PATH.
    names = {action.name.partition(".")[0] for action in bundle.actions.values()}
    return sorted(names - {DEPLOY})
