"""Lists the exchanges that a planned call on a chain trades at, for the bound on price impact."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial

from grail.client.app_coins import CoinViews
from grail.client.exchanges.sizes import add_payouts
from grail.client.guards.callee_trades import CalleeTrade
from grail.client.guards.leaf_values import flatten_inputs, replace_input_leaves
from grail.client.guards.trade_limits import sum_third_party_payments
from grail.contract.compiled.description import Method
from grail.draft.app_call import AppOnChain, Asked, Called, Planned
from grail.errors import GrailError
from grail.payments.session import Session

PlanTrial = Callable[[bytes, Asked, AppOnChain], Planned]
"""Plans a call of an app on credit, for the sender with this script."""


def list_exchange_calls(planned: Planned) -> list[Called]:
    """Return the calls of deployed apps that declare `Trades`, at any depth below a call."""
    return [
        call
        for call in planned.called
        if call.app.description.trades is not None and call.app.pool is not None
    ]


def iter_callee_trades(
    session: Session, planned: Planned, plan_trial: PlanTrial, earlier_steps: Sequence[Planned]
) -> Iterator[CalleeTrade]:
    """Yield a call's trades. Their trials find each exchange as it was before `earlier_steps`."""

    def quote_flows(
        call: Called, method: Method, exchange: AppOnChain, inputs: Mapping[str, int]
    ) -> Mapping[str, int]:
        private = replace_input_leaves(method.types, call.asked.private, inputs)
        request = replace(call.asked, method=method, private=private)
        trial = plan_trial(call.sender, request, exchange)
        views = CoinViews(session, trial.app, "")
        return add_payouts(views.gets(trial), sum_third_party_payments(trial, views))

    # The first call of each app in a block has found it unchanged.
    earlier_calls = [call for step in earlier_steps for call in step.list_calls()]
    apps_at_start = {call.app.contract: call.app for call in reversed(earlier_calls)}

    for call in list_exchange_calls(planned):
        app = call.app
        method = call.asked.method
        arguments = flatten_inputs(method.types, call.asked.private)
        at_start = apps_at_start.get(app.contract, app)
        planners = [partial(quote_flows, call, each, at_start) for each in (method.sketch, method)]
        try:
            # A plan has only the sum of all callees' flows, so this one runs again by itself.
            flows = quote_flows(call, method.sketch, app, arguments)
        except GrailError:  # the action works only inside this call, so no trial shows its price
            continue
        name = app.shown(app.contract.token)
        yield CalleeTrade(name, app.description, method.name, arguments, flows, planners)
