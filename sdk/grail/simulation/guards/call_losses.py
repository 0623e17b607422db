"""Measures what a simulated call loses to its price, before its commit."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from grail.apps.pool.price_impact import TradeLoss
from grail.client.exchanges.sizes import (
    add_payouts,
    format_lopsided_deposit_warning,
    is_purchase,
    measure_trade_loss,
)
from grail.client.guards.call_losses import CallLoss
from grail.client.guards.callee_trades import CalleeTrade, is_exempt_from_bound, measure_callee_loss
from grail.client.guards.leaf_values import flatten_inputs, replace_input_leaves
from grail.client.guards.trade_limits import Quoted
from grail.client.liquidity.declarations import read_pool_rules
from grail.client.liquidity.direct_deposits import find_deposit_loss
from grail.client.liquidity.guards import DepositLoss
from grail.contract.app_class.call import DEPLOY
from grail.contract.compiled.description_checks.liquidity import list_required_parameters
from grail.contract.datatypes.abi.scalars import Integer
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.plain.maps import get_map_writes
from grail.errors import InvalidInput
from grail.simulation.engine.arguments import WrittenArguments
from grail.simulation.engine.plans import Plan, QuotePlan
from grail.simulation.engine.world import World
from grail.simulation.reading.liquidity import read_provider
from grail.simulation.reading.views import Views
from grail.simulation.receipts import label_gets, quote_plan


def measure_call_loss(plan: Plan, fair_world: World | None = None) -> CallLoss:
    """Return what a trade loses to its price impact, or a deposit to a false price.

    With `fair_world`, a trade's loss counts from the price there.
    """
    app = plan.state.app
    tokens = plan.world.labels.denominations
    is_exchange = app.outline.trades is not None
    callee_loss = None
    if exchange_calls := list_exchange_calls(plan):
        if not _is_exempt(plan):
            trades = [_read_callee_trade(call, fair_world) for call in exchange_calls]
            callee_loss = measure_callee_loss(trades, tokens)
        elif not is_exchange:
            return CallLoss(is_simulated=True)

    arguments = _name_arguments(plan, plan.arguments)
    loss: TradeLoss | DepositLoss | None = None
    warning = ""
    fixes_output = False
    has_output = max(plan.gets) > 0 or plan.others
    if has_output and all(key in plan.taken for key in plan.coins):
        inputs, flows = _flatten_numbers(plan, arguments), _read_flows(plan)
        quote_trade = partial(_quote_trade, plan, arguments, fair_world)
        loss = measure_trade_loss(inputs, flows, tokens, quote_trade)
        warning = format_lopsided_deposit_warning(inputs, flows, tokens)
        fixes_output = is_purchase(inputs, flows)

    gets_only_shares = max(plan.gets[1:-1], default=0) <= 0  # this keeps swaps fast
    if is_exchange and gets_only_shares:
        loss = _find_deposit_loss(plan, arguments, is_lopsided=bool(warning)) or loss
    own_loss = CallLoss(loss, warning, is_exchange, is_simulated=True, is_purchase=fixes_output)
    return own_loss.add_callee_loss(callee_loss)


def _is_exempt(plan: Plan) -> bool:
    # The sender's payments often decide, and the whole quote takes as long as the call.
    gets = {("", token): units for token, units in label_gets(plan).items()}
    if not is_exempt_from_bound(Quoted(plan.height, gets, {}, {}), len(plan.called)):
        return False
    return is_exempt_from_bound(quote_plan(plan), len(plan.called))


def uses_own_position(plan: Plan) -> bool:
    """Whether a call uses a coin of its sender, or changes the sender's entry in a map."""
    # Most swaps use no coin and write to no map, and a quote takes as long as the call.
    uses_coins_or_maps = any(
        call.taken or call.coins or any(map(get_map_writes, call.tx.maps))
        for call in (plan, *plan.called)
    )
    return uses_coins_or_maps and quote_plan(plan).uses_own_position


def list_exchange_calls(plan: Plan) -> list[Plan]:
    """Return the calls of deployed apps that declare `Trades`, at any depth below a call."""
    return [
        call
        for call in plan.called
        if call.state.app.outline.trades is not None and call.name != DEPLOY
    ]


def _read_callee_trade(call: Plan, fair_world: World | None) -> CalleeTrade:
    *_, values = call.tx.inputs  # a callee's plan has only placeholders for its arguments
    arguments = _name_arguments(call, values)
    return CalleeTrade(
        call.app_name,
        call.state.app.outline,
        call.name,
        _flatten_numbers(call, arguments),
        _read_flows(call),
        [partial(_quote_trade, call, arguments, fair_world)],
    )


def _name_arguments(plan: Plan, values: Sequence[Any]) -> dict[str, Any]:
    return dict(zip(plan.state.app.plain.methods[plan.name].types, values, strict=True))


def _select_numbers(arguments: Mapping[str, Any]) -> dict[str, int]:
    return {name: value for name, value in arguments.items() if type(value) is int}


def _flatten_numbers(plan: Plan, arguments: Mapping[str, Any]) -> dict[str, int]:
    types = plan.state.app.outline.get_method(plan.name).types
    return flatten_inputs(types, _select_numbers(arguments))


def _quote_trade(
    plan: Plan, arguments: Mapping[str, Any], fair_world: World | None, inputs: dict[str, int]
) -> Mapping[str, int]:
    """Return what a call would give its sender with these `inputs` in place of its numbers."""
    app = plan.state.app
    world = fair_world or plan.world
    state = plan.state if fair_world is None else fair_world.get_app_state(app)
    types = app.outline.get_method(plan.name).types
    numbers = replace_input_leaves(types, _select_numbers(arguments), inputs)
    values = list({**arguments, **numbers}.values())
    return _read_flows(QuotePlan(world, state, plan.name, values, plan.sender, show_prints=False))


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
