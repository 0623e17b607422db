"""Finds a `start` that opens, mints, pays or emits what an invariant forbids.

The deploy is no step, so such an invariant holds although its author may mean it for all calls.
"""

from __future__ import annotations

from copy import copy
from typing import NamedTuple

from grail.contract.app_class.utxo_classes import get_actions
from grail.contract.audit.invariant import Invariant, Step
from grail.contract.audit.named_values import NamedId
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, StepInput, StepResult
from grail.contract.reflection.instructions import summarize_bytecode

PROBLEM = (
    "`start` can open, mint, pay or emit what the invariant forbids, which is not checked "
    "because deployment is not a step"
)
HINT = (
    "add the rule to `start`; if `start` may do this, begin the invariant with `not step.action or`"
)

_MINTING_METHODS = frozenset({"mint", "mint_share", "buy_shares"})


class ExecutedDeploy(NamedTuple):
    """A deploy's sender, the state before `start`, and the result of `start`."""

    sender: NamedId | None
    undeployed: AuditState
    result: StepResult


def is_broken_by_start(
    chain: AuditChain, invariant: Invariant, deploy: ExecutedDeploy, *, actions_mint: bool
) -> bool:
    """Return whether an invariant is false for a deploy, but true without the effects of `start`.

    First values are no effects: `start` may set an owner who never changes. Unless `actions_mint`,
    the supply of shares is such a value.
    """
    after = deploy.result.state
    call = StepInput(deploy.sender)
    # `step.before` has no meaning here, so the invariant must fail both with the fields before
    # `start` and with those after it.
    for fields in deploy.undeployed, after:
        before = _build_earlier_state(chain, fields, deploy.undeployed if actions_mint else after)
        failure = invariant.find_failure(Step(chain, call, before, after, deploy.result))
        if failure is None or failure.raised:
            return False
    return invariant.find_failure(Step(chain, call, after, after, StepResult(after, {}))) is None


def has_minting_action(chain: AuditChain) -> bool:
    """Return whether an action's code mints. At a deploy, a simulation has seen no call yet."""
    functions = chain.layout.code.find_called_functions(*get_actions(chain.app))
    paths = (path for each in functions for path in summarize_bytecode(each.__code__).paths)
    # `tx.mint` makes shares, but `self.receipt.mint` makes another token.
    return any(len(path) == 2 and path[1] in _MINTING_METHODS for path in paths)


def _build_earlier_state(chain: AuditChain, state: AuditState, supply: AuditState) -> AuditState:
    """Return `state` without coins and holdings, and with the number of shares in `supply`."""
    index = chain.names[0].index("shares")
    fields = list(state.main_utxo.fields)
    fields[index] = supply.main_utxo.fields[index]
    earlier = copy(state)  # a simulation's state has further attributes
    # No main UTXO exists yet. An invariant that prices a call by the earlier reserves does not
    # apply to the first deposit: without holdings it raises, and is skipped.
    earlier.main_utxo = state.main_utxo._replace(fields=tuple(fields), holds=())
    earlier.coins = ()
    earlier.view = None
    earlier.seen = None
    return earlier
