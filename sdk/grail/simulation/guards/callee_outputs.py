"""Counts the outputs that simulated apps behind an interface make a call's sender pay for."""

from __future__ import annotations

from collections.abc import Sequence

from grail.client.arguments.call_options import SendOptions
from grail.client.guards.callee_outputs import check_output_cost
from grail.contract.execution.plain.call import PlainCall
from grail.simulation.engine.plans import Plan


def check_callee_outputs(plans: Sequence[Plan], label: str, fee_limit: object) -> None:
    """Run `check_output_cost` for the steps of one transaction, with the user's `fee_limit`."""
    output_counts = [_count_invoked_outputs(plan.tx, plan.sender) for plan in plans]
    if any(output_counts):
        check_output_cost(label, output_counts, 0, SendOptions.read(fee_limit=fee_limit).fee_limit)


def _count_invoked_outputs(tx: PlainCall, sender: int, *, is_invoked: bool = False) -> int:
    """Count the coins, and the payments to others, that apps add at or below an `invoke`."""
    count = 0
    for field, callee, run in tx.called:
        is_child = callee.new is not None
        is_unknown = is_invoked or not (field or is_child)
        if is_unknown:
            count += len(run.guarded_after) - len(run.guarded_before) + is_child
            count += sum(owner != sender for owner, _, _ in run.paid)
        count += _count_invoked_outputs(run, sender, is_invoked=is_unknown)
    return count
