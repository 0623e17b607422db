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

ORDINARY = 1, 10**3, 10**6, 10**9, 10**12
"""An overflow is a lock only if it also meets a call whose numbers are capped at one of these."""

LAST_HEIGHT = 500_000_000
"""Bitcoin's lock times count blocks below this number."""


def no_lock(
    players: Players, refused: Deed, *, exits: Collection[str], accepted: Sequence[Deed] = ()
) -> Promise:
    """Return the promise that an overflow does not refuse this deed's action for ever.

    `exits` are the actions that pay somebody. Another action counts only if all actions are locked.
    `accepted` are calls of the action that have worked in some state.
    """
    chain = players.chain
    known = refused, _capped(refused, 1), *accepted[:CALLS]

    def works(state: State) -> bool:
        """Return whether the app allows the action, with these arguments or with others."""
        return any(_allowed(chain, (*known, *_calls(players, refused.action, state)), state))

    def holds(step: Step) -> bool:
        state = step.state
        if _overflow(chain, refused, state) is None or works(state):
            return True
        if not any(_overflow(chain, _capped(refused, most), state) for most in ORDINARY):
            return True  # only a huge argument overflows, and another rule refuses the others
        later = _later_states(state)
        others = [*_next_states(players, state)] or _after_waiting(players, state)
        if others and refused.action not in exits:
            return True
        return any(map(works, (*later, *others)))

    def explain(step: Step) -> str:
        why = _overflow(chain, refused, step.state)
        has_other = any(_next_states(players, step.state)) or _after_waiting(players, step.state)
        what = refused.action if has_other else "every action"
        return f"from now on, {what} is refused for ever: {why}"

    return Promise(NO_LOCK, "No overflow locks the app", holds, explain=explain)


def _later_states(state: State) -> list[State]:
    """Return the state after some waits, and after each height that the app stores."""
    ends = {n + 1 for coin in (state.pool, *state.coins) for n in coin.fields if n < LAST_HEIGHT}
    heights = {*ends, *(state.height + blocks for blocks in WAITS)}
    return [state.at(height) for height in sorted(heights) if height > state.height]


def _after_waiting(players: Players, state: State) -> list[State]:
    """Return the next states at the first later height at which some action works."""
    return next(filter(None, ([*_next_states(players, s)] for s in _later_states(state))), [])


def _overflow(chain: Chain, deed: Deed, state: State) -> Refusal | None:
    try:
        chain.act(deed, state)
    except Refusal as exc:
        return exc if exc.is_overflow else None
    return None


def _capped(deed: Deed, most: int) -> Deed:
    """Return a call whose numbers are at most `most` in size, also in lists and messages."""

    def capped(value: Any) -> Any:
        if isinstance(value, Message):
            return replace(value, values=capped(value.values))
        if type(value) in {list, tuple}:
            return type(value)(map(capped, value))
        return most if type(value) is int and (most == 1 or abs(value) > most) else value

    return replace(deed, given={name: capped(each) for name, each in deed.given.items()})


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
