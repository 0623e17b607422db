"""Measures a call of a pool's own deposit action, on a real network."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from grail.client.arguments.app_arguments import Arguments
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.exchanges.known_classes import record_handle_classes
from grail.client.chain.liquidity.providers import find_liquidity_actions, read_provider
from grail.client.liquidity.direct_deposits import find_deposit_loss
from grail.client.liquidity.guards import DepositLoss
from grail.contract.compiled.description_checks.liquidity import list_required_parameters
from grail.contract.datatypes.abi.scalars import Integer
from grail.draft.app_call import Planned


def find_planned_deposit_loss(
    app: AsyncDeployedApp, arguments: Arguments, planned: Planned, *, is_lopsided: bool
) -> DepositLoss | None:
    """As `find_deposit_loss`. None unless the app's `LiquidityActions` names the action."""
    method = planned.asked.method
    record_handle_classes(app.session, app)
    declared = find_liquidity_actions(app)
    if declared is None or method.name not in (declared.add, declared.increase):
        return None
    values = []
    for name in list_required_parameters(method):
        type_ = method.types[name]
        if isinstance(type_, Integer):
            values.append(arguments.private[name] + type_.range.start)
        else:  # the guarded coin of a position
            values.append(arguments.coins[0].serial)
    provider = read_provider(app, planned.sender)
    has_max = arguments.max_amount is not None
    return find_deposit_loss(
        provider, method.name, values, is_lopsided=is_lopsided, has_max=has_max
    )
