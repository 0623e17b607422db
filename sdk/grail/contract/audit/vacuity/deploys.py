"""Finds a `start` that opens, mints, pays or emits what an invariant forbids.

The deploy is no step, so such an invariant holds although its author may mean it for all calls.
"""

from __future__ import annotations

from dataclasses import replace

from grail.contract.audit.invariant import Promise, Step
from grail.contract.audit.simulation import Chain, Deed, Done, State


def is_broken_by_start(
    chain: Chain, invariant: Promise, deploy: Deed, done: Done, *, actions_mint: bool
) -> bool:
    """Return whether an invariant is false for a deploy, but true without the effects of `start`.

    First values are no effects: `start` may set an owner who never changes. Unless `actions_mint`,
    the supply of shares is such a value.
    """
    after = done.state
    undeployed = chain.build_initial_state(deploy)
    call = Deed(deploy.by)
    # `step.before` has no meaning here, so the invariant must fail both with the fields before
    # `start` and with those after it.
    for fields in undeployed, after:
        before = _copy_supply(chain, undeployed if actions_mint else after, fields)
        # No pool exists yet. An invariant that prices a call by the earlier reserves does not
        # apply to the first deposit: without holdings it raises, and is skipped.
        before = replace(before, pool=before.pool._replace(holds=()), coins=())
        failure = invariant.broken(Step(chain, call, before, after, done))
        if failure is None or failure.raised:
            return False
    return invariant.broken(Step(chain, call, after, after, Done(after, {}))) is None


def read_supply(chain: Chain, state: State) -> int:
    """Return the number of the app's shares."""
    return state.pool.fields[chain.names[0].index("shares")]


def _copy_supply(chain: Chain, origin: State, target: State) -> State:
    fields = list(target.pool.fields)
    fields[chain.names[0].index("shares")] = read_supply(chain, origin)
    return replace(target, pool=target.pool._replace(fields=tuple(fields)))
