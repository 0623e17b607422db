"""`wallet.together()` in a simulation: actions of several apps, which all happen or none."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Self

from grail.client.together.block import OF_THE_WHOLE
from grail.client.together.linked import RESULT, Formula, Linked, Source, evaluate, formula_of
from grail.client.together.receipts import Gain, flow_told, step_rows, total, with_carriers
from grail.client.together.steps import MAX_STEPS, Limits
from grail.client.trade_limits import Quoted
from grail.contract.plain.other_apps import check_order
from grail.display import Cell, Renderable
from grail.errors import InvalidInput
from grail.simulation.apps import SimulatedAction, call_of
from grail.simulation.arguments import Owned
from grail.simulation.changes import Balances, balances_after, commit
from grail.simulation.lacking import NoTransaction
from grail.simulation.once import call_identity, paid_once
from grail.simulation.payees import check_collected
from grail.simulation.plans import Plan, effects_of, step_of
from grail.simulation.receipts import SimulatedPreview, SimulatedReceipt, quoted
from grail.simulation.views import Views
from grail.simulation.world import World
from grail.wallet.named_values import Gets

NAME = "together"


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


def _check_called(plans: Sequence[Plan]) -> None:
    """Raise `InvalidInput` if a step calls an app that acts in another step too."""
    acting = [each for plan in plans for each in (plan, *plan.called)]
    for at, plan in enumerate(acting):
        if any(each.state.app is plan.state.app for each in acting[:at]):
            raise InvalidInput(
                f"{plan.app_name} would have two actions in one transaction",
                hint="send one of the steps in another transaction",
            )
    check_order({plan.state.tokens[0]: plan.tx for plan in plans})


class SimulatedTogether(Renderable):
    """The actions of one simulated transaction. The end of its `with` block carries them out."""

    def __init__(self, wallet: Owned, limits: Limits, once: str | None) -> None:
        self._wallet, self._limits, self._once = wallet, limits, once
        self._steps: list[_Step] = []
        self._receipt: SimulatedSum | None = None
        self._cancelled = False
        self._planned_at: set[tuple[World, int, int]] = set()

    @property
    def _world(self) -> World:
        world: World = self._wallet.simulation.world
        return world

    @property
    def gets(self) -> Mapping[str, int]:
        """The sum of the steps so far, by token; negative for what the sender pays."""
        return self._receipt.gets if self._receipt else self._sum([s.plan for s in self._steps])

    @property
    def receipt(self) -> SimulatedSum:
        """The receipt. Raises `InvalidInput` if the transaction was not sent."""
        if self._receipt is None:
            raise InvalidInput(
                "there is no receipt: this transaction was not sent",
                hint="the end of the `with` block sends it, if it has steps and nothing failed",
            )
        return self._receipt

    def _check_open(self) -> None:
        if self._receipt is not None or self._cancelled:
            how = "was cancelled" if self._receipt is None else "was sent"
            raise InvalidInput(f"this transaction {how}", hint="begin another: wallet.together()")

    def cancel(self) -> None:
        """Send nothing at the end of the block. Raises `InvalidInput` if it was sent already."""
        if self._receipt is not None:
            self._check_open()
        self._cancelled = True

    def use(self, action: Any, /, *given: object, **named: object) -> SimulatedPreview:
        """Add an action, given as for `wallet.use`, and return its preview."""
        self._check_open()
        world, sender = self._world, self._wallet.number
        if isinstance(action, SimulatedPreview):
            step = _Step(action.again(world, sender, given, named, shows=False))
            self._limits.compare(quoted(action.plan), quoted(step.plan), NAME, self._slippage)
        else:
            wanted, arguments, keywords = call_of(self._wallet, action, given, named)
            for name in set(OF_THE_WHOLE) & keywords.keys() - wanted.method.parameters.keys():
                raise InvalidInput(
                    f"{name}= was given to one step, but it belongs to the whole transaction",
                    hint=f"write wallet.together({name}=..)",
                )
            read = wanted.parameters.read(world, arguments, keywords)
            plan = Plan(
                world, world.state_of(wanted.deployed), wanted.name, read, sender, shows=False
            )
            values = {**dict(zip(wanted.method.parameters, arguments, strict=False)), **keywords}
            links = {n: f for n, v in values.items() if (f := formula_of(v, self)) is not None}
            step = _Step(plan, wanted, values, links)
        self._check_room(step.plan)
        seen, at = SimulatedPreview(step.plan), len(self._steps)
        linked = {name: Linked(n, Source(at, name), self) for name, n in seen.gets.items()}
        seen.gets = Views(world, step.plan.state).named(linked)
        if type(seen.returned) is int:
            seen.returned = Linked(seen.returned, Source(at, RESULT), self)
        self._steps.append(step)
        self._planned_at.add((world, world.count, world.height))
        return seen

    @property
    def _slippage(self) -> int:
        return self._limits.slippage or 0

    def _check_room(self, plan: Plan) -> None:
        if any(step.plan.state.app.key == plan.state.app.key for step in self._steps):
            raise InvalidInput(
                f"{plan.app_name} is used twice, but a transaction holds one action of an app",
                hint="send the second action in another transaction, or give the app one action "
                "that does both",
            )
        _check_called([*(step.plan for step in self._steps), plan])
        if len(self._steps) == MAX_STEPS:
            raise InvalidInput(
                f"got {MAX_STEPS + 1} apps for one transaction, expected at most {MAX_STEPS}",
                hint="send the others in a second transaction",
            )

    def _plans(self) -> list[Plan]:
        """Return the steps' plans for the present state. Linked amounts follow their steps."""
        self._check_open()
        if not self._steps:
            raise InvalidInput("this transaction has no steps", hint="add one: t.use(app.action)")
        world, before = self._world, [step.plan for step in self._steps]
        if self._planned_at == {(world, world.count, world.height)}:
            return before
        plans: list[Plan] = []

        def read(source: Source) -> int:
            result = SimulatedReceipt(plans[source.step])
            return int(
                result.returned if source.token == RESULT else result.gets.get(source.token, 0)
            )

        for step in self._steps:
            old, arguments = step.plan, step.plan.arguments
            if step.action is not None and step.links:
                followed = {name: evaluate(formula, read) for name, formula in step.links.items()}
                arguments = step.action.parameters.read(world, (), {**step.values, **followed})
            state = world.state_of(old.state.app)
            plans.append(Plan(world, state, old.name, arguments, old.sender, shows=False))
        _check_called(plans)
        self._limits.compare(self._quoted(before), self._quoted(plans), NAME, self._slippage)
        return plans

    def _sum(self, plans: Sequence[Plan]) -> Gets:
        return Gets(total(with_carriers(_gains(plans))), self._world.labels)

    def _result(
        self, what: str, steps: Sequence[SimulatedPreview | SimulatedReceipt]
    ) -> SimulatedSum:
        plans = [step.plan for step in steps]
        for step, gets in zip(steps, with_carriers(_gains(plans)), strict=True):
            step.gets = Views(self._world, step.plan.state).named(gets)
        return SimulatedSum(what, self._sum(plans), tuple(steps))

    def _quoted(self, plans: Sequence[Plan]) -> Quoted:
        own = {("", token): units for token, units in self._sum(plans).items()}
        for plan in plans:
            own |= {
                (f"{plan.app_name}: {who}", t): n for (who, t), n in quoted(plan).own.items() if who
            }
        return replace(quoted(plans[0]), own=own, written={})

    def _checked(self, plans: Sequence[Plan]) -> Balances:
        for plan in plans:
            plan.show()
            check_collected(plan)
        self._limits.check_least(_gains(plans))
        flows = [flow for plan in plans for flow in plan.flows()]
        return balances_after(self._world, flows, lambda: NAME)

    def preview(self) -> SimulatedSum:
        """What the steps so far would do now. Raises the same errors as `send`."""
        plans = self._plans()
        self._checked(plans)
        return self._result(f"{NAME}, if it were sent now", [*map(SimulatedPreview, plans)])

    def send(self) -> SimulatedSum:
        """Carry out all steps as one transaction. The end of a `with` block calls this."""

        def pay() -> SimulatedSum:
            plans = self._plans()
            balances = self._checked(plans)
            commit(self._world, step_of(plans), balances, effects_of(plans))
            self._world.last = plans
            return self._result(NAME, [*map(SimulatedReceipt, plans)])

        identity = [step.identity() for step in self._steps]
        self._receipt = paid_once(self._wallet, self._once, identity, pay)
        return self._receipt

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if self._steps and self._receipt is None and not self._cancelled:
            if kind is None:
                self.send()
            else:
                self.cancel()

    def _title(self) -> str:
        state = "sent" if self._receipt else "cancelled" if self._cancelled else "not sent yet"
        return f"{NAME}, simulated: {state}"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        steps = tuple(SimulatedReceipt(step.plan) for step in self._steps)
        return (self._receipt or SimulatedSum(NAME, self.gets, steps))._rows()  # noqa: SLF001
