"""Measures what a simulated call loses to its price, before its commit."""

from __future__ import annotations

from collections.abc import Mapping

from grail.apps.pool.price_impact import TradeLoss
from grail.client.exchanges.sizes import (
    add_payouts,
    format_lopsided_deposit_warning,
    measure_trade_loss,
)
from grail.client.guards.call_losses import CallLoss
from grail.client.guards.leaf_values import flatten_inputs, replace_input_leaves
from grail.client.liquidity.declarations import read_pool_rules
from grail.client.liquidity.direct_deposits import find_deposit_loss
from grail.client.liquidity.guards import DepositLoss
from grail.contract.compiled.description_checks.liquidity import list_required_parameters
from grail.contract.datatypes.abi.scalars import Integer
from grail.contract.execution.plain.coins import Coin
from grail.errors import InvalidInput
from grail.simulation.engine.arguments import WrittenArguments
from grail.simulation.engine.plans import Plan, QuotePlan
from grail.simulation.engine.world import World
from grail.simulation.reading.liquidity import read_provider
from grail.simulation.reading.views import Views
from grail.simulation.receipts import label_gets


def measure_call_loss(plan: Plan, fair_world: World | None = None) -> CallLoss:
    """Return what a trade loses to its price impact, or a deposit to a false price.

    With `fair_world`, a trade's loss counts from the price there.
    """
    app = plan.state.app
    trial_world = fair_world or plan.world
    trial_state = plan.state if fair_world is None else fair_world.get_app_state(app)
    arguments = dict(zip(app.plain.methods[plan.name].types, plan.arguments, strict=True))
    numbers = {name: value for name, value in arguments.items() if type(value) is int}
    types = app.outline.get_method(plan.name).types

    def quote_trade(smaller_amounts: dict[str, int]) -> Mapping[str, int]:
        smaller_numbers = replace_input_leaves(types, numbers, smaller_amounts)
        smaller_arguments = list({**arguments, **smaller_numbers}.values())
        trial = QuotePlan(
            trial_world, trial_state, plan.name, smaller_arguments, plan.sender, show_prints=False
        )
        return _read_flows(trial)

    loss: TradeLoss | DepositLoss | None = None
    warning = ""
    has_output = max(plan.gets) > 0 or plan.others
    if has_output and all(key in plan.taken for key in plan.coins):
        inputs, flows = flatten_inputs(types, numbers), _read_flows(plan)
        tokens = plan.world.labels.denominations
        loss = measure_trade_loss(inputs, flows, tokens, quote_trade)
        warning = format_lopsided_deposit_warning(inputs, flows, tokens)
    is_exchange = app.outline.trades is not None
    gets_only_shares = max(plan.gets[1:-1], default=0) <= 0  # this keeps swaps fast
    if is_exchange and gets_only_shares:
        loss = _find_deposit_loss(plan, arguments, is_lopsided=bool(warning)) or loss
    return CallLoss(loss, warning, is_exchange, is_simulated=True)


def _read_flows(plan: Plan) -> Mapping[str, int]:
    order_payouts = sum(order.owner != plan.sender for order in plan.orders.values())
    if not (payments := plan.others[order_payouts:]):
        return label_gets(plan)
    return add_payouts(label_gets(plan), Views(plan.world, plan.state).paid(payments, plan.tokens))


def _find_deposit_loss(
    plan: Plan, arguments: Mapping[str, int | Coin], *, is_lopsided: bool
) -> DepositLoss | None:
    app = plan.state.app
    try:
        rules = read_pool_rules("", app.outline, app.latest_class, app.amount_declarations)
    except InvalidInput:  # the exchange declares no liquidity actions
        return None
    if plan.name not in (rules.declared.add, rules.declared.increase):
        return None
    method = app.outline.get_method(plan.name)
    values = []
    for name in list_required_parameters(method):
        type_, value = method.types[name], arguments[name]
        if isinstance(value, Coin):  # a position, whose first field is its serial number
            values.append(value.fields[0])
        else:
            values.append(value + type_.range.start if isinstance(type_, Integer) else value)
    provider = read_provider(plan.world, plan.state, plan.sender)
    written = plan.arguments
    has_max = isinstance(written, WrittenArguments) and written.parsed.max_amount is not None
    return find_deposit_loss(provider, plan.name, values, is_lopsided=is_lopsided, has_max=has_max)
