"""Finds states in which an overflow locks an app: its users can no longer get their money out.

An overflow refuses a transaction, which is harmless if the caller chose too large a number. It is a
lock if the action overflows for all callers and arguments, and neither waiting nor another action
ends that. This module tests that with random calls, so it can miss a rare way out.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import replace
from random import Random
from traceback import walk_tb
from typing import Any

from grail.auditing.leaves import get_amounts, replace_arguments
from grail.auditing.random_steps import WAITS, StepGenerator
from grail.auditing.sequences import replay_steps
from grail.auditing.withdrawals import count_held
from grail.contract.audit.invariant import NO_LOCK, Invariant, Step
from grail.contract.audit.messages import MessageArgument
from grail.contract.audit.named_values import NamedValue
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, StepInput, StepRejected
from grail.types import MAX_MONEY

CALLS = 24
"""Number of random calls of each action that are tried in one state."""

ARGUMENT_CAPS = 1, 10**3, 10**6, 10**9, 10**12
"""An overflow is a lock only if it also meets a call whose numbers are capped at one of these."""

SUPPLY_CAPS = 10**15, 10**14, 10**12
"""Calls that pay more sats than exist are repeated with their numbers capped at one of these."""

LAST_HEIGHT = 500_000_000
"""Bitcoin's lock times count blocks below this number."""


def make_no_lock_invariant(
    generator: StepGenerator,
    refused: StepInput,
    *,
    exits: Collection[str],
    accepted: Sequence[StepInput] = (),
) -> Invariant:
    """Return the invariant that no overflow blocks this step's action for ever.

    `exits` are the actions that pay somebody. Another action counts only if all actions are locked.
    `accepted` are calls of the action that have worked in some state.
    """
    chain = generator.chain
    known_calls = refused, _cap_arguments(chain, refused, 1), *accepted[:CALLS]

    def is_action_allowed(state: AuditState) -> bool:
        """Return whether the app allows the action, with these arguments or with others."""
        return any(
            _run_allowed_steps(
                chain, (*known_calls, *_sample_calls(generator, refused.action, state)), state
            )
        )

    def holds(step: Step) -> bool:
        state = step.state
        if _find_overflow(chain, refused, state) is None or is_action_allowed(state):
            return True
        if not any(
            _find_overflow(chain, _cap_arguments(chain, refused, cap), state)
            for cap in ARGUMENT_CAPS
        ):
            return True  # only a huge argument overflows, and another rule refuses the others
        later = _list_later_states(chain, state)
        others = list(_generate_next_states(generator, state)) or _find_states_after_wait(
            generator, state
        )
        if others and refused.action not in exits:
            return True
        return any(map(is_action_allowed, (*later, *others))) or any(
            _is_resolved_by_setting(chain, call, state, others) for call in known_calls
        )

    def explain(step: Step) -> str:
        overflow = _find_overflow(chain, refused, step.state)
        has_other = any(_generate_next_states(generator, step.state)) or _find_states_after_wait(
            generator, step.state
        )
        subject = refused.action if has_other else "every action"
        return f"from now on, {subject} always fails: {overflow}"

    return Invariant(NO_LOCK, "No overflow locks the app", holds, explain=explain)


def fit_to_bitcoin_supply(chain: AuditChain, steps: list[StepInput]) -> list[StepInput] | None:
    """Return the steps, with smaller numbers if the app would hold more sats than exist.

    The audit's users have unlimited funds, so a lock that they reach may be impossible on Bitcoin.
    Returns None if no capped sequence is both valid and within the supply.
    """
    deployment, *calls = steps
    capped_sequences = (
        [deployment, *(_cap_arguments(chain, call, cap) for call in calls)] for cap in SUPPLY_CAPS
    )
    sats_index = len(chain.units) - 1
    for candidate in (steps, *capped_sequences):
        states = [move.result.state for move in replay_steps(chain, candidate)]
        if states and all(count_held(state, sats_index) <= MAX_MONEY for state in states):
            return candidate
    return None


def _is_resolved_by_setting(
    chain: AuditChain, call: StepInput, state: AuditState, next_states: Sequence[AuditState]
) -> bool:
    """Return whether a call gets past its overflow after a change of fields, such as a price.

    A later comparison may still reject it, as in an app that is sold out. An earlier rule, such as
    a pause, only hides the overflow, and so does an action that gives up a user's balance.
    """
    if not (overflow := _find_overflow(chain, call, state)):
        return False
    balances = state.main_utxo.holds, state.coins, state.maps
    for after in next_states:
        if (after.main_utxo.holds, after.coins, after.maps) != balances:
            continue
        try:
            chain.execute(call, after)
        except StepRejected as exc:
            is_later = _list_stack_lines(exc) > _list_stack_lines(overflow)
            if is_later and exc.difference and not exc.is_overflow:
                return True
    return False


def _list_stack_lines(rejection: StepRejected) -> list[int]:
    """Return the line of each frame that was running at a rejection, outermost first."""
    cause = rejection.__context__
    return [line for _, line in walk_tb(cause.__traceback__)] if cause else []


def _list_later_states(chain: AuditChain, state: AuditState) -> list[AuditState]:
    """Return the state after some waits, and after each height that the app stores."""
    ends = {
        n + 1
        for coin in (state.main_utxo, *state.coins)
        for n in chain.flatten_fields(coin)
        if n < LAST_HEIGHT
    }
    heights = {*ends, *(state.height + blocks for blocks in WAITS)}
    return [state.copy_at_height(height) for height in sorted(heights) if height > state.height]


def _find_states_after_wait(generator: StepGenerator, state: AuditState) -> list[AuditState]:
    """Return the next states at the first later height at which some action works."""
    for later in _list_later_states(generator.chain, state):
        if next_states := list(_generate_next_states(generator, later)):
            return next_states
    return []


def _find_overflow(chain: AuditChain, step: StepInput, state: AuditState) -> StepRejected | None:
    try:
        chain.execute(step, state)
    except StepRejected as exc:
        return exc if exc.is_overflow else None
    return None


def _cap_arguments(chain: AuditChain, step: StepInput, cap: int) -> StepInput:
    """Return a call whose numbers are at most `cap` in size, at any depth."""

    def cap_value(value: Any) -> Any:
        if isinstance(value, MessageArgument):
            return replace(value, values=cap_value(value.values))
        if isinstance(value, NamedValue):
            holder = replace(step, args={"": value})
            amounts = get_amounts(chain, holder)
            capped = {path: cap_value(amount) for path, amount in amounts.items()}
            return replace_arguments(chain, holder, capped).args[""]
        if type(value) in {list, tuple}:
            return type(value)(map(cap_value, value))
        return cap if type(value) is int and (cap == 1 or abs(value) > cap) else value

    return replace(step, args={name: cap_value(argument) for name, argument in step.args.items()})


def _generate_next_states(generator: StepGenerator, state: AuditState) -> Iterator[AuditState]:
    """Yield the states after some allowed calls of each action."""
    for action in generator.actions:
        yield from _run_allowed_steps(
            generator.chain, _sample_calls(generator, action, state), state
        )


def _sample_calls(generator: StepGenerator, action: str, state: AuditState) -> list[StepInput]:
    generator = copy(generator)
    generator.random = Random(0)  # noqa: S311 -- one state always gets the same verdict
    return [generator.choose_call(action, state) for _ in range(CALLS)]


def _run_allowed_steps(
    chain: AuditChain, steps: Collection[StepInput], state: AuditState
) -> Iterator[AuditState]:
    for step in steps:
        with suppress(StepRejected):
            yield chain.execute(step, state).state
