"""`wallet.together()` in a simulation: actions of several apps, which all happen or none."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Self

from grail.calls.user_warnings import warn
from grail.client.together.block import TogetherPreview
from grail.client.together.checks import (
    OPERATION_NAME,
    OWN_OUTPUT_HINT,
    Block,
    check_apps_fit_one_tx,
    check_one_action_per_app,
    evaluate_links,
)
from grail.client.together.linked import RESULT, Formula, Source
from grail.client.together.receipts import (
    Gain,
    TogetherReceipt,
    add_carrier_sats,
    flow_told,
    step_rows,
    total,
)
from grail.client.together.steps import Limits, sum_quotes
from grail.client.trade_limits import Quoted
from grail.contract.plain.interfaces import check_children
from grail.contract.plain.other_apps import check_order
from grail.display import Cell
from grail.errors import InsufficientFunds
from grail.simulation.apps import SimulatedAction, SimulatedApp, call_of
from grail.simulation.arguments import Owned
from grail.simulation.changes import Balances, Flow, balances_after, commit
from grail.simulation.once import call_identity, paid_once
from grail.simulation.payees import check_collected
from grail.simulation.plans import Plan, effects_of, step_of
from grail.simulation.receipts import (
    Simulated,
    SimulatedPreview,
    SimulatedReceipt,
    SimulatedTransaction,
    quoted,
    size_warning,
)
from grail.simulation.views import Views
from grail.simulation.world import Deployed, World
from grail.wallet.named_values import Gets


class SimulatedSum(SimulatedTransaction, TogetherReceipt):
    """The receipt of several steps. It adds them up when somebody reads it."""

    _results: Sequence[SimulatedReceipt]

    @cached_property
    def steps(self) -> tuple[Any, ...]:
        """What each action did."""
        parts = [
            object.__new__(SimulatedReceipt) for _ in self._results
        ]  # a repeat shares `_results`
        for part, first in zip(parts, self._results, strict=True):
            vars(part).update(vars(first), earlier=self.earlier, _sent_at=self._sent_at)
        return _with_carriers(parts)

    @cached_property
    def gets(self) -> Mapping[str, int]:
        """What the sender got in all, by token; negative for what the sender paid."""
        return _sum(self.steps)

    def __getstate__(self) -> dict[str, Any]:
        _ = self.steps, self.gets
        return {name: value for name, value in vars(self).items() if name != "_results"}


@dataclass(init=False, repr=False, eq=False)
class _ReceiptFields:
    """Released programs read these fields of a simulated preview, as of its receipt."""

    what: str = f"{OPERATION_NAME}, if it were sent now"
    earlier: bool = False


class SimulatedPlans(Simulated, _ReceiptFields, TogetherPreview):
    """What a simulated transaction of several steps would do now."""


@dataclass(frozen=True)
class _Step:
    """A planned step. `links` has the formulas of the arguments that follow earlier steps."""

    plan: Plan
    action: SimulatedAction | None = None
    values: Mapping[str, object] = field(default_factory=dict)
    links: Mapping[str, Formula] = field(default_factory=dict)
    shown: Quoted | None = None

    def identity(self) -> object:
        """Return what `once=` compares. A linked amount may differ when the block runs again."""
        plan = self.plan
        given = zip(plan.state.app.plain.methods[plan.name].types, plan.arguments, strict=True)
        return call_identity(
            plan.state.app, plan.name, [n for p, n in given if p not in self.links]
        )


def _gains(plans: Sequence[Plan]) -> list[Gain]:
    """Return what each step gives. Apps without names may share a class, so ids stand for them."""
    gains: list[Gain] = []
    for plan in plans:
        own, gets = plan.world.shown(plan.state.tokens[0]), SimulatedReceipt(plan).gets
        gains.append(({own if t == plan.app_name else t: n for t, n in gets.items()}, plan.carrier))
    return gains


def _with_carriers(steps: Sequence[Any]) -> tuple[Any, ...]:
    """Give the results of steps the sats that make their sum true."""
    for step, gets in zip(steps, add_carrier_sats(_gains([s.plan for s in steps])), strict=True):
        step.gets = Views(step.plan.world, step.plan.state).named(gets)
    return tuple(steps)


def _sum(steps: Sequence[Any]) -> Gets:
    plans = [step.plan for step in steps]
    return Gets(total(add_carrier_sats(_gains(plans))), plans[0].world.labels)


def _check_acting(plans: Sequence[Plan]) -> None:
    acting = (each for plan in plans for each in (plan, *plan.called))
    check_one_action_per_app((each.state.app.contract, each.app_name) for each in acting)
    check_children([each.tx for plan in plans for each in plan.called])
    check_order({plan.state.tokens[0]: plan.tx for plan in plans})


def _own_outputs(plan: Plan) -> Iterator[Flow]:
    """Yield what the sender gets through his own orders and by `to=`, as negative flows."""
    sender, tokens = plan.sender, plan.state.tokens
    for order, left in zip(plan.orders.values(), plan.tx.payouts, strict=True):
        if order.owner == sender:
            yield from ((sender, token, -n) for token, n in zip(tokens, left.holds, strict=True))
    for each in (plan, *plan.called):
        yield from ((sender, token, -n) for owner, token, n in each.payments() if owner == sender)


def _checked(plans: Sequence[Plan], what: str) -> Balances:
    """Return the balances after a transaction of these calls. Raises what a chain's wallet does."""
    for plan in plans:
        plan.show()
        check_collected(plan)
    if len(plans) == 1:
        return plans[0].balances()
    _check_acting(plans)
    world, flows = plans[0].world, [flow for plan in plans for flow in plan.flows()]
    balances = balances_after(world, flows, lambda: what)
    if own := [flow for plan in plans for flow in _own_outputs(plan)]:
        try:
            balances_after(world, flows + own, lambda: what)
        except InsufficientFunds as exc:
            exc.hint = OWN_OUTPUT_HINT
            raise
    return balances


def carry_out(plans: Sequence[Plan], what: str) -> dict[str, Any]:
    """Check and apply a transaction of calls that are planned for the present state.

    Returns the members of its `SimulatedSum`.
    """
    world, balances = plans[0].world, _checked(plans, what)
    sent_at, parts = (world.height + 1, world.count), [*map(SimulatedReceipt, plans)]
    commit(world, (*step_of(plans), what), balances, effects_of(plans))
    world.last = plans
    return {"what": what, "_results": parts, "_sent_at": sent_at}


def _quoted(plans: Sequence[Plan]) -> Quoted:
    return sum_quotes([(plan.app_name, quoted(plan)) for plan in plans])


class SimulatedTogether(Block[SimulatedSum]):
    """The actions of one simulated transaction. The end of its `with` block carries them out."""

    def __init__(self, wallet: Owned, limits: Limits, once: str | None) -> None:
        self._wallet, self._limits, self._once = wallet, limits, once
        self._steps: list[_Step] = []
        self._planned_at: set[tuple[World, int, int]] = set()

    @property
    def _world(self) -> World:
        world: World = self._wallet.simulation.world
        return world

    @property
    def gets(self) -> Mapping[str, int]:
        """The sum of the steps so far, by token; negative for what the sender pays."""
        if not self._steps:
            return Gets({}, self._world.labels)
        return self._receipt.gets if self._receipt else _sum(self._so_far())

    def _so_far(self) -> tuple[Any, ...]:
        return _with_carriers([SimulatedReceipt(step.plan) for step in self._steps])

    def _check_new(self, app: Deployed) -> None:
        """Refuse a second step of one app before its action runs, as a chain's wallet does."""
        apps = *(each.plan.state.app for each in self._steps), app
        check_apps_fit_one_tx([SimulatedApp(self._wallet.simulation, each) for each in apps])

    def use(self, action: Any, /, *given: object, **named: object) -> SimulatedPreview:
        """Add an action, given as for `wallet.use`, and return its preview."""
        self._check_open()
        world, sender = self._world, self._wallet.number
        if isinstance(action, SimulatedPreview):
            self._check_new(action.plan.state.app)
            plan = action.again(world, sender, given, named, shows=False)
            step = _Step(plan, shown=quoted(action.plan))
        else:
            wanted, arguments, keywords = call_of(self._wallet, action, given, named)
            links = self._collect_links(wanted.method, arguments, keywords)
            read = wanted.parameters.read(world, arguments, keywords)
            state = world.state_of(wanted.deployed)
            self._check_new(state.app)
            plan = Plan(world, state, wanted.name, read, sender, shows=False)
            values = {**dict(zip(wanted.method.parameters, arguments, strict=False)), **keywords}
            step = _Step(plan, wanted, values, links)
        _check_acting([each.plan for each in (*self._steps, step)])
        if step.shown is None and not self._limits.wants_gain and (said := size_warning(plan)):
            warn(UserWarning(said))
        seen = SimulatedPreview(plan)
        gets, seen.returned = self._link_results(seen.gets, seen.returned, world.labels)
        seen.gets = Views(world, plan.state).named(gets)
        self._steps.append(step)
        self._planned_at.add((world, world.count, world.height))
        self._limits = replace(self._limits, previewed=None)
        return seen

    def _plans(self) -> list[Plan]:
        """Return the steps' plans for the present state. Linked amounts follow their steps."""
        self._check_ready_to_send()
        world, plans = self._world, list[Plan]()
        if self._planned_at == {(world, world.count, world.height)}:
            return [step.plan for step in self._steps]

        def read(source: Source) -> int:
            result = SimulatedReceipt(plans[source.step])
            if source.token == RESULT:
                return source.extract_from_result(result.returned)
            return int(result.gets.get(source.token, 0))

        for step in self._steps:
            old, arguments = step.plan, step.plan.arguments
            if step.action is not None and step.links:
                now = evaluate_links(old.app_name, step.action.method, step.links, read)
                arguments = step.action.parameters.read(world, (), {**step.values, **now})
            state = world.state_of(old.state.app)
            plans.append(Plan(world, state, old.name, arguments, old.sender, shows=False))
        return plans

    def _check_limits(self, plans: Sequence[Plan]) -> None:
        before, limits = [step.plan for step in self._steps], self._limits
        limits.check_minimums(_gains(plans))
        shown = [
            (f"{plan.app_name}: {plan.name}", step.shown, quoted(plan))
            for step, plan in zip(self._steps, plans, strict=True)
            if step.shown is not None
        ]
        if shown or plans != before:
            expected = replace(_quoted(before), written={})  # released programs rely on this
            replace(limits, expected=expected).check_against_previews(
                _quoted(plans), OPERATION_NAME, shown
            )

    def preview(self) -> SimulatedPlans:
        """What the steps so far would do now. `send` then holds to this too, within `slippage`."""
        plans = self._plans()
        _checked(plans, OPERATION_NAME)
        self._limits.check_minimums(_gains(plans))
        self._limits = replace(self._limits, previewed=_quoted(plans))
        steps = _with_carriers([*map(SimulatedPreview, plans)])
        return SimulatedPlans(gets=_sum(steps), steps=steps)

    def send(self) -> SimulatedSum:
        """Carry out all steps as one transaction. The end of a `with` block calls this."""

        def pay() -> SimulatedSum:
            self._check_limits(plans := self._plans())
            return SimulatedSum(**carry_out(plans, OPERATION_NAME))

        self._check_ready_to_send()
        identity = [step.identity() for step in self._steps]
        self._receipt = paid_once(self._wallet, self._once, identity, pay)
        return self._receipt

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if self._is_due:
            if kind is None:
                self.send()
            else:
                self.cancel()

    def _title(self) -> str:
        return f"{OPERATION_NAME}, simulated: {self._state()}"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        steps = self._receipt.steps if self._receipt else self._so_far()
        return [*step_rows(steps), ("in all", f"the sender {flow_told(self.gets)}")]
