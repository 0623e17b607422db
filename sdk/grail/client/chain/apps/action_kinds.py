"""Says whether an app's action counts among the calls that an interrupted call stops."""

from __future__ import annotations

from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.utxo_classes import CARRIER
from grail.contract.compiled.claims import Terms
from grail.contract.compiled.description import Description, Method
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.datatypes.abi.composites import EscrowsType
from grail.payments.call_kinds import APP_CALLS, NO_KIND

_ONLY_CARRIER: Terms = ((0, CARRIER),)
"""The sats of an app's coin into which nothing is paid. Wire 0 is the constant 1."""


def find_action_kind(app: Description, action: str) -> str:
    """Return the kind of a call of this action, as `payments.call_kinds` defines them."""
    method = app.get_method(action)
    if action == DEPLOY and not _takes_payment(method):
        return NO_KIND

    takes_order = any(isinstance(type_, EscrowsType) for type_ in method.types.values())
    if action == "cancel" and takes_order:
        return NO_KIND  # an order can be cancelled only once, and it may be filled meanwhile
    return APP_CALLS


def _takes_payment(deploy: Method) -> bool:
    """Whether a deploy can leave tokens or sats in the new app, or pay them to somebody."""
    for path in deploy.paths:
        if not isinstance(path, ExecutionPath):
            continue
        if path.payments:
            return True
        for coin in path.coins:
            if coin.sats != _ONLY_CARRIER or any(terms for _, terms in coin.units):
                return True
    return False
