"""`net.trace` in a simulation."""

from __future__ import annotations

from typing import Any

from grail.contract.debug.of_python import accepted
from grail.contract.debug.trace import Trace, Tracer, no_call, refused_call
from grail.errors import InvalidInput, Unsatisfied
from grail.simulation.plans import Plan
from grail.simulation.world import AppState, World


def trace_of(world: World, which: Any) -> Trace:
    """See `Simulation.trace`."""
    if isinstance(which, Unsatisfied):
        call = refused_call(which)
        if not isinstance(call.app, tuple):
            raise InvalidInput("got a refusal of another network", hint="give it to that network")
        return Trace(calls=[_tracer(*call.app).trace(call, refusal=str(which))])
    steps = getattr(which, "steps", None) or [which]
    plans: Any = world.last if which is None else [getattr(each, "plan", None) for each in steps]
    if not plans or not all(isinstance(each, Plan) for each in plans):
        raise no_call("the simulation" if which is None else f"this {type(which).__name__}")
    calls = []
    for plan in plans:
        own = accepted(plan.tx)
        calls.append(_tracer(plan.world, plan.state).trace(own))
        calls += [_tracer(p.world, p.state).called(accepted(p.tx), own) for p in plan.called]
    return Trace(calls=calls)


def _tracer(world: World, state: AppState) -> Tracer:
    return Tracer(state.app.outline, world.app_name(state.app), world.directory.name_of)
