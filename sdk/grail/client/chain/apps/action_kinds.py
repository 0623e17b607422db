"""Says whether an app's action counts among the calls that an interrupted call stops."""

from __future__ import annotations

from grail.client.orders.reader import is_desk
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.utxo_classes import CARRIER
from grail.contract.compiled.claims import Terms
from grail.contract.compiled.description import Description, Method
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.payments.call_kinds import APP_CALLS, NO_KIND

_ONLY_CARRIER: Terms = ((0, CARRIER),)
"""The sats of an app's coin into which nothing is paid. Wire 0 is the constant 1."""


def find_action_kind(app: Description, action: str) -> str:
    """Return the kind of a call of this action, as `payments.call_kinds` defines them."""
    if action == DEPLOY and not _takes_payment(app.get_method(DEPLOY)):
        return NO_KIND
    if action == "cancel" and is_desk(app):
        return NO_KIND  # it only returns the wallet's own tokens, and the order may fill meanwhile
    return APP_CALLS


def _takes_payment(deploy: Method) -> bool:
    """Whether a deploy can leave tokens or sats in the new app."""
    for path in deploy.paths:
        if not isinstance(path, ExecutionPath):
            continue
        for coin in path.coins:
            if coin.sats != _ONLY_CARRIER or any(terms for _, terms in coin.units):
                return True
    return False
