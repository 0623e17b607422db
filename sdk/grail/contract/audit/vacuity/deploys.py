"""Finds a `start` that opens, mints, pays or emits what an invariant forbids.

The deploy is no step, so such an invariant holds although its author may mean it for all calls.
"""

from __future__ import annotations

from dataclasses import replace

from grail.contract.audit.invariant import Invariant, Step
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, StepInput, StepResult


def is_broken_by_start(
    chain: AuditChain,
    invariant: Invariant,
    deploy: StepInput,
    result: StepResult,
    *,
    actions_mint: bool,
) -> bool:
    """Return whether an invariant is false for a deploy, but true without the effects of `start`.

    First values are no effects: `start` may set an owner who never changes. Unless `actions_mint`,
    the supply of shares is such a value.
    """
    after = result.state
    undeployed = chain.build_initial_state(deploy)
    call = StepInput(deploy.sender)
    # `step.before` has no meaning here, so the invariant must fail both with the fields before
    # `start` and with those after it.
    for fields in undeployed, after:
        before = _copy_supply(chain, undeployed if actions_mint else after, fields)
        # No pool exists yet. An invariant that prices a call by the earlier reserves does not
        # apply to the first deposit: without holdings it raises, and is skipped.
        before = replace(before, pool=before.pool._replace(holds=()), coins=())
        failure = invariant.find_failure(Step(chain, call, before, after, result))
        if failure is None or failure.raised:
            return False
    return invariant.find_failure(Step(chain, call, after, after, StepResult(after, {}))) is None


def read_supply(chain: AuditChain, state: AuditState) -> int:
    """Return the number of the app's shares."""
    return state.pool.fields[chain.names[0].index("shares")]


def _copy_supply(chain: AuditChain, origin: AuditState, target: AuditState) -> AuditState:
    fields = list(target.pool.fields)
    fields[chain.names[0].index("shares")] = read_supply(chain, origin)
    return replace(target, pool=target.pool._replace(fields=tuple(fields)))
