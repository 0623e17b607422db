"""Searches for a newcomer who takes a part of a payment that waited for the app before she came.

The sender chooses which payments `tx.collect` sees. So she joins at a price without the payment,
has it collected, and leaves at a price with it, all in one block.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from grail.auditing.evidence import Evidence
from grail.auditing.leaves import replace_arguments
from grail.auditing.thief import MAX_HOLDINGS, MIN_HOLDINGS, STATES, ExecutedStep, PriceThief
from grail.contract.audit.other_apps import ChainOfApps, omit_waiting_payments
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, SearchNode, StepInput, list_escrows

INVARIANT_NAME = "waiting_payments_are_not_stolen"
INVARIANT_TEXT = "A new user gets no part of income that the app earned before they joined"

CAUSE = "a sender can leave waiting payments out of tx.collect: release income over time"


class Skimming(NamedTuple):
    """What honest users did, the thief's moves, and her `gain` of the token at place `at`."""

    moves: Sequence[ExecutedStep]
    at: int
    gain: int


def find_skimming(
    chain: AuditChain, seed: int, nodes: Iterable[SearchNode], evidence: Evidence | None = None
) -> Skimming | None:
    """Return a theft of a waiting payment after one of these nodes, or None."""
    collects = isinstance(chain, ChainOfApps) and chain.layout.code.uses("collect")
    if not collects or hasattr(chain.app, INVARIANT_NAME):
        return None

    skimmer = _Skimmer(chain, seed)
    theft = skimmer.first(nodes)
    if evidence and skimmer.has_attacked:
        evidence.attempted_checks.add(INVARIANT_NAME)
    return theft


class _Skimmer(PriceThief):
    def first(self, nodes: Iterable[SearchNode]) -> Skimming | None:
        for steps in _select_call_sequences(nodes):
            setup = list[ExecutedStep]()
            for step in steps:
                if move := self._try_step(step, setup[-1].result.state if setup else None):
                    setup.append(move)
            state = setup[-1].result.state
            for token_index, held in enumerate(state.main_utxo.holds):
                if (
                    token_index
                    and MIN_HOLDINGS <= held <= MAX_HOLDINGS
                    and (theft := self._skim_token(state, token_index, held))
                ):
                    return theft._replace(moves=[*setup, *theft.moves])
        return None

    def _skim_token(self, state: AuditState, token_index: int, paid: int) -> Skimming | None:
        """Pay the app as much as it holds of a token, and try to take over 1 % of that."""
        incoming = tuple(
            paid * (place == token_index) for place in range(len(state.main_utxo.holds))
        )
        gift = self._try_step(
            StepInput(None, blocks=1, prices=state.prices, incoming=incoming), state
        )
        assert gift is not None  # no rule applies to time and payments
        waiting = gift.result.state
        unpaid = self._wait(state).result.state
        for sample in self._sample_moves(unpaid, self.generator.actions):
            if min(sample.gets[1:]) >= 0 or max(sample.gets[1:]) > 0:  # it is no deposit
                continue
            deposit = self._enlarge_move(unpaid, sample)
            self.has_attacked = True
            if (joined := self._try_step(omit_waiting_payments(deposit.step), waiting)) is None:
                continue
            gain, moves = self._find_best_exit([joined], waiting, token_index)
            # Neither a reward for any caller, nor a gain without the payment, is this theft.
            others = (
                self._find_best_exit([], waiting, token_index)[0],
                self._find_best_exit([deposit], unpaid, token_index)[0],
            )
            if 100 * gain > paid and gain > 2 * max(others):
                return Skimming([gift, *moves], token_index, gain)
        return None

    def _find_best_exit(
        self, first: list[ExecutedStep], state: AuditState, token_index: int
    ) -> tuple[int, list[ExecutedStep]]:
        """Return her largest gain, and its moves: `first`, perhaps a collection, and an exit."""
        now = first[-1].result.state if first else state
        calls = (self._choose_call(name, now) for name in self.generator.actions for _ in range(3))
        moves = filter(
            None, (self._try_step(step, now) for step in calls if not list_escrows(step))
        )
        collecting = {
            move.step.action: move
            for move in moves
            if move.result.state.waiting != now.waiting and not any(move.gets[1:-1])
        }
        starts = [first, *([*first, move] for move in collecting.values())]
        plans = (
            [*start, end]
            for start in starts
            for end in self._generate_exits(start, now, token_index)
        )
        return max(
            ((_compute_gain(plan, token_index), plan) for plan in plans),
            key=_get_gain,
            default=(0, []),
        )

    def _generate_exits(
        self, before: Sequence[ExecutedStep], state: AuditState, token_index: int
    ) -> Iterator[ExecutedStep]:
        """Yield the calls that pay her the most of a token, also with her deposit's amounts."""
        now = before[-1].result.state if before else state
        amounts = {abs(n) for move in before for n in move.gets if n}
        for sample in self._sample_moves(now, self.generator.actions, tries=12):
            if sample.gets[token_index] > 0:
                yield self._optimize_move(now, sample, lambda move: move.gets[token_index])
                names = self._list_amount_names(sample.step)
                steps = (
                    replace_arguments(self.chain, sample.step, {name: n})
                    for name in names
                    for n in amounts
                )
                yield from filter(None, (self._try_step(step, now) for step in steps))


def _get_gain(pair: tuple[int, object]) -> int:
    return pair[0]


def _compute_gain(moves: Sequence[ExecutedStep], token_index: int) -> int:
    """Return what moves gain of one token; 0 if they lose more of another than rounding does."""
    columns = list(zip(*(move.gets for move in moves), strict=True))
    is_loss = any(1_000 * sum(column) < min(0, *column) for column in columns[1:])
    return 0 if is_loss else sum(columns[token_index])


def _select_call_sequences(nodes: Iterable[SearchNode]) -> Iterator[list[StepInput]]:
    """Yield short call sequences that fund the app and leave no payment waiting."""
    used = (candidate for candidate in nodes if candidate.depth and not candidate.state.waiting)
    rich = (
        candidate
        for candidate in used
        if MIN_HOLDINGS <= max(candidate.state.main_utxo.holds[1:]) <= MAX_HOLDINGS
    )
    seen: list[list[StepInput]] = []
    for node in sorted(rich, key=lambda candidate: candidate.depth):
        if (steps := node.list_steps()) not in seen:
            seen.append(steps)
            yield steps
        if len(seen) == 2 * STATES:
            return
