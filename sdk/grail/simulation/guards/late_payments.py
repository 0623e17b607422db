"""Runs a simulated call again, as if its callees' payments to the app had arrived."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace

from grail.client.guards.late_payments import (
    Arrival,
    CallResult,
    find_owner_fields,
    group_plain_values,
    iter_late_payment_risks,
)
from grail.client.guards.leaf_values import collect_numbers
from grail.contract.execution.plain.around import CallContext, PromptPayments, add_pending_payment
from grail.display import format_amount
from grail.simulation.engine.other_apps import build_call_context
from grail.simulation.engine.plans import Plan, QuotePlan
from grail.simulation.engine.world import AppState


def iter_call_risks(plan: Plan) -> Iterator[Warning]:
    """Run `iter_late_payment_risks` for a call."""
    if not plan.called:
        return
    payments = [(token, units) for _, token, units in _iter_late_payments(plan)]
    if not payments:
        return

    def format_payment(token: int, units: int) -> str:
        return format_amount(units, plan.world.get_denomination(token))

    users = {*collect_numbers(plan.iter_argument_leaves()), plan.sender} - {plan.state.app.owner}
    trials = _SimulatedTrials(plan, users)
    yield from iter_late_payment_risks(plan.format_call_name(), payments, trials, format_payment)


def _iter_late_payments(plan: Plan) -> Iterator[tuple[int, int, int]]:
    """Yield each callee's payment to the app, after the number of the app's own callee above it."""
    state = plan.state
    own_callee = 0
    for call in plan.called:  # each comes before the calls that it makes
        if call.sender == state.app.owner:
            own_callee = call.state.share_token
        for owner, token, units in call.list_payments():
            if owner == state.app.owner:
                yield own_callee, token, units


@dataclass(frozen=True)
class _SimulatedTrials:
    """The `ArrivalTrials` of a simulation, which run a call again as if a payment had arrived."""

    plan: Plan
    users: Collection[int]

    def compare(self, token: int, units: int, arrival: Arrival) -> Sequence[CallResult[int]]:
        plan = self.plan
        state = plan.state
        if arrival is not Arrival.AT_CALL and token not in state.tokens:  # the app cannot keep it
            return self._read_plan(plan), self._read_plan(plan)
        context = build_call_context(plan.world, state, plan.sender)
        match arrival:
            case Arrival.WAITING:
                context = context._replace(waiting=add_pending_payment(state.waiting, token, units))
            case Arrival.BEFORE:
                holds = list(state.pool.holds)
                holds[-1 if token == state.tokens[-1] else state.tokens.index(token)] += units
                state = replace(state, pool=state.pool._replace(holds=tuple(holds)))
            case Arrival.AT_CALL:
                late_units = Counter[int]()
                for callee, paid_token, paid_units in _iter_late_payments(plan):
                    if paid_token == token:
                        late_units[callee] += paid_units
                context = context._replace(prompt_payments=PromptPayments(token, late_units))
        return self._read_plan(plan), self._read_plan(self._plan_again(state, context))

    def replace_stored_sender(self) -> _SimulatedTrials | None:
        state = self.plan.state
        fields = list(state.pool.fields)
        indexes = find_owner_fields(state.app.outline.main_utxo, fields, self.plan.sender)
        if not indexes:
            return None
        for index in indexes:  # any other owner will do
            fields[index] = self.plan.called[0].state.app.owner
        state = replace(state, pool=state.pool._replace(fields=tuple(fields)))
        return replace(self, plan=self._plan_again(state))

    def _plan_again(self, state: AppState, context: CallContext | None = None) -> Plan:
        plan = self.plan
        call = plan.name, list(plan.arguments), plan.sender
        return QuotePlan(plan.world, state, *call, show_prints=False, context=context)

    def _read_plan(self, plan: Plan) -> CallResult[int]:
        gains = Counter(dict(zip(plan.tokens, plan.gets, strict=True)))
        gains[plan.tokens[-1]] -= plan.carrier_sats
        for owner, amounts in plan.others:
            if owner in self.users:
                gains.update(dict(zip(plan.tokens, amounts, strict=True)))
        coin_classes = plan.state.app.outline.coins
        return CallResult(gains, group_plain_values(coin_classes, plan.tx, self.users))
