"""Keeps the states around a simulated call, so that its result can show how metrics change."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from grail.client.metrics.changes import LazyChanges, MetricChange, iter_changes
from grail.client.metrics.evaluator import Evaluator
from grail.client.metrics.moments import (
    NOW,
    Moment,
    read_call_prices,
)
from grail.contract.execution.plain.around import CallContext
from grail.contract.execution.plain.maps import get_map_reads, get_map_writes
from grail.contract.execution.plain.stored import Snapshot
from grail.simulation.engine.arguments import SimulatedReader
from grail.simulation.engine.other_apps import build_call_context
from grail.simulation.engine.plans import Plan
from grail.simulation.engine.world import AppState


def make_evaluator(reader: SimulatedReader, state: AppState) -> Evaluator:
    """Return the metrics of the class that `deploy` or `sim.app` got last."""
    program = state.app.metric_program
    specs = program.read_specs(state.app.outline)
    return Evaluator(reader, state.tokens[0], specs, program.run)


def freeze_context(context: CallContext) -> CallContext:
    """Return a context that later calls do not change."""
    apps = {
        field: app._replace(maps=list(map(Snapshot, app.maps)), around=freeze_context(app.around))
        for field, app in context.apps.items()
    }
    return context._replace(apps=apps, resolver=None)


def capture_changes(plan: Plan) -> LazyChanges:
    """Keep the states around a call, just before or after its commit. No metric runs yet."""
    world = plan.world
    state = plan.state
    tx = plan.tx
    reader = SimulatedReader(world, state.app)
    arguments = dict(zip(state.app.plain.methods[plan.name].types, plan.arguments, strict=True))
    prices = read_call_prices(
        reader.prices, state.app.outline.method(plan.name), arguments.__getitem__
    )
    changes_others = plan.called or tx.collected
    context = None if changes_others else freeze_context(build_call_context(world, state))
    old_maps = []
    new_maps = []
    for stored, entries in zip(state.maps, tx.maps, strict=True):
        writes = get_map_writes(entries)
        old_maps.append(
            Snapshot(stored, {key: get_map_reads(entries)[key] or () for key in writes})
        )
        new_maps.append(Snapshot(stored, writes))
    shares = world.balances.get(plan.sender, {}).get(state.tokens[0], 0)
    if state.pool is tx.main_utxo_after:  # the call is committed
        shares -= plan.gets[0]

    def compare() -> Iterator[MetricChange]:
        before = Moment(
            plan.height, NOW, tx.main_utxo_before, tx.before[1:], prices, old_maps, context
        )
        after = replace(before, main_utxo=tx.main_utxo_after, coins=tx.after[1:], maps=new_maps)
        if min(shares, shares + plan.gets[0]) >= 0:  # else another step of `together` brings them
            before.shares = {plan.sender: shares}
            after.shares = {plan.sender: shares + plan.gets[0]}
        evaluator = make_evaluator(reader, state)
        return iter_changes(*(evaluator.list_values(each, plan.sender) for each in (before, after)))

    return LazyChanges(compare)
