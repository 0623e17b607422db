"""Reads from a simulation what the checks of an app's callees need, at a deploy and a call."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

import warnings
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache, partial
from typing import Any

from grail.client.guards.late_payments import Arrival, iter_late_payment_risks
from grail.client.guards.leaf_values import collect_numbers
from grail.contract.callee_checks.deploy import CallerFacts, check_callees
from grail.contract.callee_checks.field_values import DeployedCallee
from grail.contract.callee_checks.late_payments import may_pay_owner
from grail.contract.compiled.description import Description
from grail.contract.execution.plain.around import add_pending_payment
from grail.contract.pipeline.pooled_compiler import describe
from grail.display import amount
from grail.errors import GrailError
from grail.simulation.engine.other_apps import build_call_context, find_state_by_token
from grail.simulation.engine.plans import Plan, QuotePlan
from grail.simulation.engine.world import Deployed, World


def check_deploy(world: World, app: Deployed, fields: Mapping[str, int]) -> None:
    """Run `check_callees` for a new app."""
    if not app.plain.uses_others:
        return

    def find_callee(token: int) -> DeployedCallee | None:
        if (state := find_state_by_token(world, token)) is None:
            return None
        values = dict(zip(state.app.plain.main_kind.names, state.pool.fields, strict=True))
        return DeployedCallee(values, partial(_describe_if_paying, state.app))

    app_class: Any = app.plain.rules.app
    caller = _get_caller_facts(app_class, app.as_deployed.summary.code)
    check_callees(caller, fields, find_callee, world.shown)


@lru_cache(maxsize=64)
def _get_caller_facts(app: Any, _version: object) -> CallerFacts:
    """Keep the facts of each version of a class, so that a sweep pays for one trace."""
    return CallerFacts(app)


@lru_cache(maxsize=64)
def _describe_if_paying(app: Deployed) -> Description | None:
    if may_pay_owner(app.plain.rules.app, list(app.plain.layout.offers)):
        with suppress(GrailError), warnings.catch_warnings(action="ignore"):
            return describe(app.plain.rules.app)
    return None


def iter_call_risks(plan: Plan) -> Iterator[Warning]:
    """Run `iter_late_payment_risks` for a call."""
    state = plan.state
    payments = [
        (token, units)
        for call in plan.called
        for owner, token, units in call.payments()
        if owner == state.app.owner and token in state.tokens
    ]
    if not payments:
        return
    users = set(collect_numbers(plan.iter_argument_leaves())) - {state.app.owner}

    def sum_gains(call: Plan) -> Mapping[int, int]:
        gains = Counter(dict(zip(call.tokens, call.gets, strict=True)))
        gains[call.tokens[-1]] -= call.carrier_sats
        for owner, amounts in call.others:
            if owner in users:
                gains.update(dict(zip(call.tokens, amounts, strict=True)))
        return gains

    def run_trial(token: int, units: int, arrival: Arrival) -> Mapping[int, int]:
        trial_state = state
        context = build_call_context(plan.world, state, plan.sender)
        match arrival:
            case Arrival.WAITING:
                context = context._replace(waiting=add_pending_payment(state.waiting, token, units))
            case Arrival.BEFORE:
                holds = list(state.pool.holds)
                holds[-1 if token == state.tokens[-1] else state.tokens.index(token)] += units
                trial_state = replace(state, pool=state.pool._replace(holds=tuple(holds)))
            case Arrival.AT_CALL:
                context = context._replace(prompt_token=token)
        call = plan.name, list(plan.arguments), plan.sender
        return sum_gains(
            QuotePlan(plan.world, trial_state, *call, show_prints=False, context=context)
        )

    def format_amount(token: int, units: int) -> str:
        return amount(units, plan.world.denomination(token))

    yield from iter_late_payment_risks(
        plan.what(), payments, sum_gains(plan), run_trial, format_amount
    )
