"""Searches for a newcomer who takes a part of a payment that waited for the app before she came.

The sender chooses which payments `tx.collect` sees. So she joins at a price without the payment,
has it collected, and leaves at a price with it, all in one block.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from grail.contract.audit.other_apps import ChainOfApps, leaving_out
from grail.contract.audit.simulation import Chain, Deed, Moment, State, escrows
from grail.contract.audit.thief import LEAST, MOST, STATES, Move, Thief

PROMISE = "waiting_payments_are_not_stolen"
SAYS = "A newcomer gets no part of a payment that waited before she came"

CAUSE = "a sender can leave waiting payments out of tx.collect: release income over time"


class Skimming(NamedTuple):
    """What honest users did, the thief's moves, and her `gain` of the token at place `at`."""

    moves: Sequence[Move]
    at: int
    gain: int


def skimming(chain: Chain, seed: int, moments: Iterable[Moment]) -> Skimming | None:
    """Return a theft of a waiting payment after one of these moments, or None."""
    if isinstance(chain, ChainOfApps) and chain.layout.code.uses("collect"):
        return None if hasattr(chain.app, PROMISE) else _Skimmer(chain, seed).first(moments)
    return None


class _Skimmer(Thief):
    def first(self, moments: Iterable[Moment]) -> Skimming | None:
        for deeds in _stories(moments):
            story = list[Move]()
            for deed in deeds:
                if move := self._do(deed, story[-1].done.state if story else None):
                    story.append(move)
            state = story[-1].done.state
            for at, held in enumerate(state.pool.holds):
                if at and LEAST <= held <= MOST and (found := self._of_token(state, at, held)):
                    return found._replace(moves=[*story, *found.moves])
        return None

    def _of_token(self, state: State, at: int, paid: int) -> Skimming | None:
        """Pay the app as much as it holds of a token, and try to take over 1 % of that."""
        gifts = tuple(paid * (place == at) for place in range(len(state.pool.holds)))
        gift = self._do(Deed(None, blocks=1, prices=state.prices, gifts=gifts), state)
        assert gift is not None  # no rule applies to time and payments
        waiting, unpaid = gift.done.state, self._wait(state).done.state
        for like in self._samples(unpaid, self.players.actions):
            if min(like.gets[1:]) >= 0 or max(like.gets[1:]) > 0:  # it is no deposit
                continue
            deposit = self._large(unpaid, like)
            if (joined := self._do(leaving_out(deposit.deed), waiting)) is None:
                continue
            gain, moves = self._left([joined], waiting, at)
            # Neither a reward for any caller, nor a gain without the payment, is this theft.
            others = self._left([], waiting, at)[0], self._left([deposit], unpaid, at)[0]
            if 100 * gain > paid and gain > 2 * max(others):
                return Skimming([gift, *moves], at, gain)
        return None

    def _left(self, first: list[Move], state: State, at: int) -> tuple[int, list[Move]]:
        """Return her largest gain, and its moves: `first`, perhaps a collection, and an exit."""
        now = first[-1].done.state if first else state
        calls = (self._call(name, now) for name in self.players.actions for _ in range(3))
        moves = filter(None, (self._do(deed, now) for deed in calls if not escrows(deed)))
        collecting = {
            move.deed.action: move
            for move in moves
            if move.done.state.waiting != now.waiting and not any(move.gets[1:-1])
        }
        starts = [first, *([*first, move] for move in collecting.values())]
        plans = ([*start, end] for start in starts for end in self._exits(start, now, at))
        return max(((_gain(plan, at), plan) for plan in plans), key=_first, default=(0, []))

    def _exits(self, before: Sequence[Move], state: State, at: int) -> Iterator[Move]:
        """Yield the calls that pay her the most of a token, also with her deposit's amounts."""
        now = before[-1].done.state if before else state
        known = {abs(n) for move in before for n in move.gets if n}
        for like in self._samples(now, self.players.actions, tries=12):
            if like.gets[at] > 0:
                yield self._best(now, like, lambda move: move.gets[at])
                given, names = like.deed.given, self._amounts(like.deed)
                deeds = (replace(like.deed, given={**given, a: n}) for a in names for n in known)
                yield from filter(None, (self._do(deed, now) for deed in deeds))


def _first(pair: tuple[int, object]) -> int:
    return pair[0]


def _gain(moves: Sequence[Move], at: int) -> int:
    """Return what moves gain of one token; 0 if they lose more of another than rounding does."""
    columns = [*zip(*(move.gets for move in moves), strict=True)]
    is_loss = any(1_000 * sum(each) < min(0, *each) for each in columns[1:])
    return 0 if is_loss else sum(columns[at])


def _stories(moments: Iterable[Moment]) -> Iterator[list[Deed]]:
    """Yield short stories after which users have paid enough into the app, and nothing waits."""
    used = (each for each in moments if each.steps and not each.state.waiting)
    rich = (each for each in used if LEAST <= max(each.state.pool.holds[1:]) <= MOST)
    seen: list[list[Deed]] = []
    for moment in sorted(rich, key=lambda each: each.steps):
        if (deeds := moment.story()) not in seen:
            seen.append(deeds)
            yield deeds
        if len(seen) == 2 * STATES:
            return
