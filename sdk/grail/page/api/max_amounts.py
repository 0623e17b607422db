"""Max in the JSON API: describes a search's result, and finds what a rejected call could send."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace

from grail.client.arguments.app_arguments import Arguments
from grail.client.async_app import AsyncDeployedApp
from grail.client.exchanges.budget import WORK_PER_SEARCH
from grail.client.max_amount.request import MaxAmount, MaxRequest, list_private_parameters
from grail.client.wallet import AsyncWallet
from grail.contract.circuits.work import Allowance, OverBudget, charge_runs_to
from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi.scalars import Integer
from grail.display import format_amount
from grail.display.amounts import Denomination
from grail.errors import GrailError
from grail.page.api.units import find_declared_assets
from grail.web.api import ApiCall, Max

MAX_SEARCHED_PARAMETERS = 3
"""Maximum number of a rejected call's numbers for which a smaller one is sought."""


def describe_max(
    app: AsyncDeployedApp,
    method: Method,
    values: Mapping[str, object],
    largest: MaxAmount,
    zkbtc: Denomination,
) -> Max:
    """Return a search's result for the call with these `values`. `zkbtc` is that token's unit."""
    payment = largest.payment
    units = largest.shown_units
    assets = find_declared_assets(app, method, largest.parameter, values)
    if assets is None and payment and payment.units == units:
        assets = [payment.asset]
    text = f"{units:,} units"
    if assets:
        name = "sats" if assets[0] is None else app.labels.format_token(assets[0])
        text = format_amount(
            units, zkbtc if name == "zkBTC" else app.labels.denominations.get_denomination(name)
        )
    described = Max(largest.parameter, str(units), text, largest.is_all, payment=None)
    if payment is not None:
        described.payment = "in" if payment.is_paid_in else "out"
    if largest.waiting_units:
        described.waiting = str(largest.waiting_units)
    return described


async def find_smaller_amount(
    call: ApiCall,
    app: AsyncDeployedApp,
    wallet: AsyncWallet,
    method: Method,
    arguments: Arguments,
    *,
    fee_rate: int | None,
) -> MaxAmount | None:
    """Return the largest smaller amount with which a rejected call passes, if there is one."""
    if list_private_parameters(method):
        return None
    numbers = {
        name: type_.to_python(arguments.private[name])
        for name, type_ in method.types.items()
        if isinstance(type_, Integer)
    }
    names = [name for name, number in numbers.items() if number > 1]
    with suppress(OverBudget), charge_runs_to(Allowance(WORK_PER_SEARCH)):
        for name in names[:MAX_SEARCHED_PARAMETERS]:
            with suppress(GrailError):
                call.charge_search()
                smaller = replace(arguments, max_request=MaxRequest(name, numbers[name] - 1))
                largest = await app.find_max(wallet, method, smaller, fee_rate)
                if largest.payment is not None:
                    return largest
    return None
