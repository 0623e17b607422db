"""A simulated transaction with several actions of one app, which therefore has stages.

A later step is planned on a world that shows what the earlier ones leave, and that nothing writes
to. The commit then applies the stages one by one, as it would apply separate transactions.
"""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Sequence
from dataclasses import replace
from itertools import groupby
from operator import attrgetter
from typing import Any

from grail.client.together.opened_coins import CoinId
from grail.client.together.stages import StepReach
from grail.contract.app_class.call import DEPLOY
from grail.contract.execution.plain.around import remove_collected_payments
from grail.contract.execution.plain.maps import get_map_writes
from grail.contract.execution.plain.stored import Stored, apply_map_writes
from grail.simulation.engine.changes import (
    Effect,
    NewBalances,
    commit_transaction,
    compute_balances,
)
from grail.simulation.engine.log import Row
from grail.simulation.engine.plans import Plan, collect_effects, compute_waiting_payments
from grail.simulation.engine.world import SATS_NUMBER, AppState, World


def split_stages(plans: Sequence[Plan]) -> list[list[Plan]]:
    """Return a transaction's plans by stage."""
    return [list(stage) for _, stage in groupby(plans, attrgetter("stage"))]


def find_reach(plan: Plan) -> StepReach:
    """Return the apps that a planned step touches."""
    calls = plan, *plan.called
    tokens = plan.world.directory.tokens
    return StepReach(
        plan.format_call_name(),
        frozenset(call.state.app.contract for call in calls),
        frozenset(tokens[token].contract for call in calls for token in call.tx.read_apps),
        deploys=any(call.name == DEPLOY for call in calls),
        fills_orders=bool(plan.orders),
        stage=plan.stage,
    )


def list_opened_coins(plan: Plan) -> list[CoinId]:
    """Return the guarded coins that a call and its callees open."""
    return [
        CoinId(call.state.app.contract, *key)
        for call in (plan, *plan.called)
        for key in call.coins
        if key not in call.taken
    ]


def show_after_steps(world: World, plans: Sequence[Plan]) -> World:
    """Return a world with the apps and the balances that these plans leave, only for planning.

    A balance is negative while a later step of the same stage is still to pay for it.
    """
    if not plans:
        return world
    after = world.view_at_height(world.height)
    after.before_steps = world
    after.apps = dict(world.apps)
    changed_balances: dict[int, dict[int, int]] = {}
    for plan in plans:
        for call in plan, *plan.called:
            after.apps[call.state.app.key] = _compute_state_after(call)
        for owner, token, units in plan.list_balance_changes():
            if owner not in changed_balances:
                changed_balances[owner] = dict(world.balances.get(owner, {}))
            changed_balances[owner][token] = changed_balances[owner].get(token, 0) + units
    balances: Any = ChainMap(changed_balances, world.balances)
    after.balances = balances
    return after


def _compute_state_after(call: Plan) -> AppState:
    """A payment to an app is a real output, so no later step can collect it."""
    state = call.state
    tx = call.tx
    maps = [
        Stored(apply_map_writes(stored, writes)) if writes else stored
        for stored, writes in zip(state.maps, map(get_map_writes, tx.maps), strict=True)
    ]
    coins = state.coins
    if call.taken or call.coins:
        coins = dict(coins)
        for key in call.taken:
            coins.pop(key, None)  # another wallet may have closed it since the step was added
        coins.update(call.coins)
    return replace(
        state,
        pool=tx.main_utxo_after,
        maps=maps,
        coins=coins,
        actions=state.actions + 1,
        waiting=remove_collected_payments(state.waiting, tx.collected),
    )


def commit_in_stages(step: Row, plans: Sequence[Plan], balances: NewBalances) -> None:
    """As `commit_transaction`, for several stages. `balances` are those after the last one."""
    world = plans[0].world
    stages = split_stages(plans)
    effects: list[Effect] = []
    earlier_plans = list[Plan]()
    for stage in stages:
        earlier_plans += stage
        effects.append((_StageCommit(step, stage, earlier_plans, len(stages)).apply, ()))
    # A market takes its fee from the sats, so no stage may write them again.
    sats = [balance for balance in balances if balance[1] == SATS_NUMBER]
    commit_transaction(world, step, sats, effects, plans=plans)


class _StageCommit:
    """The changes of one stage. Applying them twice does no more than applying them once."""

    def __init__(
        self, step: Row, stage: Sequence[Plan], plans_so_far: Sequence[Plan], stage_count: int
    ) -> None:
        world = self._world = plans_so_far[0].world
        self._step = step
        self._stage = stage
        self._stage_count = stage_count
        flows = [
            flow
            for plan in plans_so_far
            for flow in plan.list_balance_changes()
            if flow[1] != SATS_NUMBER
        ]
        self._balances = compute_balances(world, flows, stage[0].format_call_name)
        calls = [call for plan in plans_so_far for call in (plan, *plan.called)]
        self._effects = collect_effects(stage, waiting=compute_waiting_payments(world, calls))
        self._records: Sequence[Effect] | None = None

    def apply(self) -> None:
        world = self._world
        if self._records is None and world.meter is not None:
            # A market's books compare with the state that the earlier stages have left.
            self._records = world.meter.record_stage(
                world, self._step, self._balances, self._stage, self._stage_count
            )
        for holdings, token, units in self._balances:
            holdings[token] = units
        for effect, arguments in *self._effects, *(self._records or ()):
            effect(*arguments)
