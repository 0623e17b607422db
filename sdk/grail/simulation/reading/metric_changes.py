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
from grail.contract.execution.plain.maps import get_map_reads, get_map_writes
from grail.contract.execution.plain.stored import Snapshot
from grail.simulation.engine.arguments import SimulatedReader
from grail.simulation.engine.other_apps import build_frozen_context
from grail.simulation.engine.plans import Plan
from grail.simulation.engine.world import AppState


def make_evaluator(reader: SimulatedReader, state: AppState) -> Evaluator:
    """Return the metrics of the class that `deploy` or `sim.app` got last."""
    program = state.app.metric_program
    specs = program.read_specs(state.app.outline)
    return Evaluator(reader, state.share_token, specs, program.run)


def capture_changes(plan: Plan) -> LazyChanges:
    """Keep the states around a call, just before or after its commit. No metric runs yet."""
    world = plan.world
    state = plan.state
    tx = plan.tx
    reader = SimulatedReader(world, state.app)
    parameters = state.app.plain.methods[plan.name].types
    arguments = dict(zip(parameters, plan.arguments, strict=True))
    method = state.app.outline.get_method(plan.name)
    prices = read_call_prices(reader.prices, method, arguments.__getitem__)
    changes_other_apps = plan.called or tx.collected
    context = None if changes_other_apps else build_frozen_context(world, state)
    maps_before, maps_after = _snapshot_maps(plan)
    shares_before = _count_shares_before(plan)
    shares_after = shares_before + plan.shares_gained

    def compare() -> Iterator[MetricChange]:
        before = Moment(
            plan.height, NOW, tx.main_utxo_before, tx.guarded_before, prices, maps_before, context
        )
        after = replace(
            before, main_utxo=tx.main_utxo_after, coins=tx.guarded_after, maps=maps_after
        )
        # A negative number means that another step of `together` brings the shares.
        if min(shares_before, shares_after) >= 0:
            before.shares = {plan.sender: shares_before}
            after.shares = {plan.sender: shares_after}
        evaluator = make_evaluator(reader, state)
        values_before = evaluator.list_values(before, plan.sender)
        return iter_changes(values_before, evaluator.list_values(after, plan.sender))

    return LazyChanges(compare)


def _snapshot_maps(plan: Plan) -> tuple[list[Snapshot], list[Snapshot]]:
    """Return the app's maps before and after a call, whether it is committed or not."""
    maps_before = []
    maps_after = []
    for stored, entries in zip(plan.state.maps, plan.tx.maps, strict=True):
        reads = get_map_reads(entries)
        writes = get_map_writes(entries)
        overwritten = {key: reads[key] or () for key in writes}  # () removes a new key
        maps_before.append(Snapshot(stored, overwritten))
        maps_after.append(Snapshot(stored, writes))
    return maps_before, maps_after


def _count_shares_before(plan: Plan) -> int:
    shares = plan.world.balance(plan.sender, plan.state.share_token)
    is_committed = plan.state.pool is plan.tx.main_utxo_after
    return shares - plan.shares_gained if is_committed else shares
