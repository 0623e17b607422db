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
from typing import Any

from grail.contract.audit.invariant import NO_LOCK, Promise, Step
from grail.contract.audit.messages import Message
from grail.contract.audit.random_steps import WAITS, Players
from grail.contract.audit.simulation import Chain, Deed, Refusal, State

CALLS = 24
"""Number of random calls of each action that are tried in one state."""


def no_lock(
    players: Players, refused: Deed, *, exits: Collection[str], accepted: Sequence[Deed] = ()
) -> Promise:
    """Return the promise that an overflow does not refuse this deed's action for ever.

    `exits` are the actions that pay somebody. Another action counts only if all actions are locked.
    `accepted` are calls of the action that have worked in some state.
    """
    chain = players.chain
    smallest = replace(refused, given={name: _small(each) for name, each in refused.given.items()})
    known = refused, smallest, *accepted[:CALLS]

    def works(state: State) -> bool:
        """Return whether the app allows the action, with these arguments or with others."""
        return any(_allowed(chain, (*known, *_calls(players, refused.action, state)), state))

    def holds(step: Step) -> bool:
        state = step.state
        if _overflow(chain, refused, state) is None or works(state):
            return True
        later = [state.at(state.height + blocks) for blocks in WAITS]
        others = [*_next_states(players, state)]
        if others and refused.action not in exits:
            return True
        return any(map(works, (*later, *others)))

    def explain(step: Step) -> str:
        why = _overflow(chain, refused, step.state)
        what = refused.action if any(_next_states(players, step.state)) else "every action"
        return f"from now on, {what} is refused for ever: {why}"

    return Promise(NO_LOCK, "No overflow locks the app", holds, explain=explain)


def _overflow(chain: Chain, deed: Deed, state: State) -> Refusal | None:
    try:
        chain.act(deed, state)
    except Refusal as exc:
        return exc if exc.is_overflow else None
    return None


def _small(value: Any) -> Any:
    """Return an argument with 1 for each of its numbers, also in lists and messages."""
    if isinstance(value, Message):
        return replace(value, values=_small(value.values))
    if type(value) in {list, tuple}:
        return type(value)(map(_small, value))
    return 1 if type(value) is int else value


def _next_states(players: Players, state: State) -> Iterator[State]:
    """Yield the states after some allowed calls of each action."""
    for action in players.actions:
        yield from _allowed(players.chain, _calls(players, action, state), state)


def _calls(players: Players, action: str, state: State) -> list[Deed]:
    players = copy(players)
    players.random = Random(0)  # noqa: S311 -- one state always gets the same verdict
    return [players.use(action, state) for _ in range(CALLS)]


def _allowed(chain: Chain, deeds: Collection[Deed], state: State) -> Iterator[State]:
    for deed in deeds:
        with suppress(Refusal):
            yield chain.act(deed, state).state
