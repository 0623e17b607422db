"""`wallet.together()` in a simulation: actions of several apps, which all happen or none."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Self

from grail.client.together.checks import NAME, OWN_OUTPUT, Block, check_acting, check_apps, followed
from grail.client.together.linked import RESULT, Formula, Source
from grail.client.together.receipts import Gain, flow_told, step_rows, total, with_carriers
from grail.client.together.steps import Limits, sum_of
from grail.client.trade_limits import Quoted
from grail.contract.plain.other_apps import check_order
from grail.display import Cell, Renderable
from grail.errors import InsufficientFunds
from grail.simulation.apps import SimulatedAction, SimulatedApp, call_of
from grail.simulation.arguments import Owned
from grail.simulation.changes import Balances, Flow, balances_after, commit
from grail.simulation.lacking import NoTransaction
from grail.simulation.once import call_identity, paid_once
from grail.simulation.payees import check_collected
from grail.simulation.plans import Plan, effects_of, step_of
from grail.simulation.receipts import SimulatedPreview, SimulatedReceipt, quoted
from grail.simulation.views import Views
from grail.simulation.world import World
from grail.wallet.named_values import Gets


@dataclass(frozen=True, repr=False)
class SimulatedSum(NoTransaction, Renderable):
    """The receipt or the preview of several steps: their sum `gets`, and each step's own result."""

    what: str
    gets: Mapping[str, int]
    steps: tuple[Any, ...]
    earlier: bool = field(default=False, kw_only=True)

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        steps = [{"app": step.app, **step.as_dict()} for step in self.steps]
        return {"what": self.what, "simulated": True, "gets": dict(self.gets), "steps": steps}

    def _title(self) -> str:
        return f"{self.what}, simulated"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [*step_rows(self.steps), ("in all", f"the sender {flow_told(self.gets)}")]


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


def steps_of(steps: Sequence[SimulatedPreview | SimulatedReceipt]) -> tuple[Gets, tuple[Any, ...]]:
    """Return the sum of these results, and the results with the sats that make this sum true."""
    plans = [step.plan for step in steps]
    world = plans[0].world
    parts = with_carriers(_gains(plans))
    for step, gets in zip(steps, parts, strict=True):
        step.gets = Views(world, step.plan.state).named(gets)
    return Gets(total(parts), world.labels), tuple(steps)


def _check_acting(plans: Sequence[Plan]) -> None:
    acting = (each for plan in plans for each in (plan, *plan.called))
    check_acting((each.state.app.contract, each.app_name) for each in acting)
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
            exc.hint = OWN_OUTPUT
            raise
    return balances


def carry_out(plans: Sequence[Plan], what: str) -> None:
    """Check a transaction of calls that are planned for the present state, and apply it."""
    world = plans[0].world
    commit(world, step_of(plans), _checked(plans, what), effects_of(plans))
    world.last = plans


def _quoted(plans: Sequence[Plan]) -> Quoted:
    return sum_of([(plan.app_name, quoted(plan)) for plan in plans])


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
        return self._so_far().gets

    def _so_far(self) -> SimulatedSum:
        if self._receipt is not None or not self._steps:
            return self._receipt or SimulatedSum(NAME, Gets({}, self._world.labels), ())
        return SimulatedSum(NAME, *steps_of([SimulatedReceipt(step.plan) for step in self._steps]))

    def use(self, action: Any, /, *given: object, **named: object) -> SimulatedPreview:
        """Add an action, given as for `wallet.use`, and return its preview."""
        self._check_open()
        world, sender = self._world, self._wallet.number
        if isinstance(action, SimulatedPreview):
            plan = action.again(world, sender, given, named, shows=False)
            step = _Step(plan, shown=quoted(action.plan))
        else:
            wanted, arguments, keywords = call_of(self._wallet, action, given, named)
            links = self._links(wanted.method, arguments, keywords)
            read = wanted.parameters.read(world, arguments, keywords)
            state = world.state_of(wanted.deployed)
            plan = Plan(world, state, wanted.name, read, sender, shows=False)
            values = {**dict(zip(wanted.method.parameters, arguments, strict=False)), **keywords}
            step = _Step(plan, wanted, values, links)
        plans = [each.plan for each in (*self._steps, step)]
        check_apps([SimulatedApp(self._wallet.simulation, each.state.app) for each in plans])
        _check_acting(plans)
        seen = SimulatedPreview(plan)
        gets, seen.returned = self._linked(seen.gets, seen.returned)
        seen.gets = Views(world, plan.state).named(gets)
        self._steps.append(step)
        self._planned_at.add((world, world.count, world.height))
        self._limits = replace(self._limits, previewed=None)
        return seen

    def _plans(self) -> list[Plan]:
        """Return the steps' plans for the present state. Linked amounts follow their steps."""
        self._check_steps()
        world, plans = self._world, list[Plan]()
        if self._planned_at == {(world, world.count, world.height)}:
            return [step.plan for step in self._steps]

        def read(source: Source) -> int:
            result = SimulatedReceipt(plans[source.step])
            return int(
                result.returned if source.token == RESULT else result.gets.get(source.token, 0)
            )

        for step in self._steps:
            old, arguments = step.plan, step.plan.arguments
            if step.action is not None and step.links:
                now = followed(old.app_name, step.action.method, step.links, read)
                arguments = step.action.parameters.read(world, (), {**step.values, **now})
            state = world.state_of(old.state.app)
            plans.append(Plan(world, state, old.name, arguments, old.sender, shows=False))
        return plans

    def _check_limits(self, plans: Sequence[Plan]) -> None:
        before, limits = [step.plan for step in self._steps], self._limits
        limits.check_least(_gains(plans))
        shown = [
            (f"{plan.app_name}: {plan.name}", step.shown, quoted(plan))
            for step, plan in zip(self._steps, plans, strict=True)
            if step.shown is not None
        ]
        if shown or plans != before:
            expected = replace(_quoted(before), written={})  # released programs rely on this
            replace(limits, expected=expected).check_shown(_quoted(plans), NAME, shown)

    def preview(self) -> SimulatedSum:
        """What the steps so far would do now. `send` then holds to this too, within `slippage`."""
        plans = self._plans()
        _checked(plans, NAME)
        self._limits.check_least(_gains(plans))
        self._limits = replace(self._limits, previewed=_quoted(plans))
        steps = steps_of([*map(SimulatedPreview, plans)])
        return SimulatedSum(f"{NAME}, if it were sent now", *steps)

    def send(self) -> SimulatedSum:
        """Carry out all steps as one transaction. The end of a `with` block calls this."""

        def pay() -> SimulatedSum:
            self._check_limits(plans := self._plans())
            carry_out(plans, NAME)
            return SimulatedSum(NAME, *steps_of([*map(SimulatedReceipt, plans)]))

        self._check_steps()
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
        return f"{NAME}, simulated: {self._state()}"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return self._so_far()._rows()  # noqa: SLF001 -- both are `Renderable`
