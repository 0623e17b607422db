"""The table of a network's apps."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from grail.display import Cell, Id, Listed
from grail.protocol.charms.app import Contract
from grail.wallet.names import Labels


class ListedApp(NamedTuple):
    """An app, its name on this machine, and the names of its actions. `net.app` opens it.

    `actions` is None if no host delivers the app's bundle.
    """

    contract: Contract
    name: str | None
    actions: list[str] | None


def make_app_table(
    labels: Labels, actions: Mapping[Contract, list[str] | None]
) -> Listed[ListedApp]:
    """Return the result of `net.apps()`. Apps with a name come first."""
    apps = []
    for contract, action_names in actions.items():
        label = labels.format_token(contract.token)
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
