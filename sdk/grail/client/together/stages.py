"""Decides in which stage each step of a block acts. The rule is the same on every network.

An app has one action in a stage. A block keeps one stage for as long as it can, and all its steps
then find the apps as they were before the transaction. From the step that begins a second stage on,
each step finds them as all earlier steps leave them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from grail.errors import GrailError, InvalidInput
from grail.protocol.charms.app import Contract
from grail.protocol.charms.stage_format import MAX_ACTIONS


@dataclass(frozen=True)
class StepReach:
    """The apps that a planned step touches, at all depths, and the step's stage.

    - `label`: names the step in errors, such as "PAIR sell".
    - `acts`: the step's app and its callees.
    - `reads`: the apps that it reads.
    """

    label: str
    acts: frozenset[Contract]
    reads: frozenset[Contract] = frozenset()
    deploys: bool = False
    fills_orders: bool = False
    stage: int = 0


def sees_earlier_steps(earlier: Sequence[StepReach], apps: Iterable[Contract]) -> bool:
    """Whether new steps of these apps are certain to find them as the earlier steps leave them."""
    acted = {contract for step in earlier for contract in step.acts}
    return any(step.stage for step in earlier) or not acted.isdisjoint(apps)


def place_step[P](
    earlier: Sequence[StepReach],
    app: Contract,
    plan_step: Callable[[bool], tuple[P, StepReach]],
    *,
    calls_apps: bool,
    takes_new_coin: bool = False,
) -> tuple[P, StepReach]:
    """Plan a step after the `earlier` ones. Returns its plan, and its reach with its stage.

    `plan_step(True)` plans it on the apps as all earlier steps leave them, and `plan_step(False)`
    on the apps as the transaction finds them. `calls_apps` says that the step's method may call
    other apps: only a run shows which. `takes_new_coin` says that an earlier step opens one of its
    coins. Raises the errors of `plan_step`, and `InvalidInput` if the block needs stages and cannot
    have them.
    """
    stage = earlier[-1].stage if earlier else 0
    acted = {contract for step in earlier if step.stage == stage for contract in step.acts}
    if stage == 0 and app not in acted and not takes_new_coin:
        try:
            plan, reach = plan_step(False)
        except GrailError:
            # The step may have failed only because a callee's state was that before its action.
            if not (earlier and calls_apps):
                raise
            plan, reach = plan_step(True)
            if acted.isdisjoint(reach.acts):
                raise
        else:
            if acted.isdisjoint(reach.acts):
                return plan, reach
            plan, reach = plan_step(True)
        stage = 1
    else:
        plan, reach = plan_step(True)
        stage += stage == 0 or not acted.isdisjoint(reach.acts | reach.reads)
    reach = replace(reach, stage=stage)
    _check_steps_fit_stages([*earlier, reach])
    return plan, reach


def list_newly_staged(stages: Sequence[int]) -> range:
    """Return the indexes of the steps that the last one has brought into a staged transaction."""
    if not stages[-1]:
        return range(0)
    return range(len(stages) - 1 if any(stages[:-1]) else 0, len(stages))


def _check_steps_fit_stages(steps: Sequence[StepReach]) -> None:
    first_later_step = next(step for step in steps if step.stage)
    cause = f"with {first_later_step.label}, an app has a second action in this transaction"
    for step in steps:
        if step.deploys or step.fills_orders:
            what = "deploy an app" if step.deploys else "fill orders"
            raise InvalidInput(
                f"{cause}, and such a transaction cannot {what}, as {step.label} does",
                hint=f"send {step.label} in a separate transaction",
            )
    if (count := sum(len(step.acts) for step in steps)) > MAX_ACTIONS:
        raise InvalidInput(
            f"got {count} actions for one transaction, expected at most {MAX_ACTIONS}, with those "
            "of called apps",
            hint="send the others in a second transaction",
        )
