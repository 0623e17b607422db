"""Replays a call sequence that gains money, and makes it short and its gain large enough to see."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

from grail.auditing.boundaries import replace_argument
from grail.auditing.leaves import get_amounts
from grail.auditing.thief import ExecutedStep
from grail.auditing.violations import drop_steps, list_rounder_numbers
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, StepInput, StepRejected

VISIBLE_GAIN = 10_000
"""A gain of this many units is not mistaken for rounding, so it is not enlarged further."""

FACTORS = (10, 1_000, 2, 1_000_000)

ENLARGEMENTS = 12
"""Maximum number of changes that enlarge one gain."""

Moves = list[ExecutedStep]

Amounts = Mapping[tuple[int, str], int]
"""Numeric arguments, by the index of their step and their path."""


def try_step(chain: AuditChain, step: StepInput, state: AuditState | None) -> ExecutedStep | None:
    """Execute a step. Returns None if the app rejects it."""
    try:
        return ExecutedStep(step, chain.execute(step, state))
    except StepRejected:
        return None


def replay_steps(
    chain: AuditChain, steps: Sequence[StepInput], state: AuditState | None = None
) -> Moves:
    """Execute the steps. Returns an empty list if the app rejects one."""
    moves = []
    for step in steps:
        if (move := try_step(chain, step, state)) is None:
            return []
        moves.append(move)
        state = move.result.state
    return moves


class GainSimplifier:
    """Rewrites a call sequence, from the deployment on, as long as it keeps its gain."""

    def __init__(
        self, chain: AuditChain, measure_gain: Callable[[Moves], int], fixed_paths: Collection[str]
    ) -> None:
        """`measure_gain` returns 0 for no gain. The deploy arguments in `fixed_paths` stay."""
        self._chain = chain
        self._measure_gain = measure_gain
        self._fixed = {(0, path) for path in fixed_paths}

    def simplify_sequence(self, moves: Moves) -> Moves:
        """Return the sequence with fewer steps, a visible gain, and round numbers."""
        moves = self._drop_needless_steps(moves, min_gain=1)
        moves = self._round_amounts(self._enlarge_gain(moves))
        return self._drop_needless_steps(moves, min_gain=self._score(moves))

    def _score(self, moves: Moves) -> int:
        return min(self._measure_gain(moves), VISIBLE_GAIN) if moves else 0

    def _drop_needless_steps(self, moves: Moves, min_gain: int) -> Moves:
        for count in (1, 2, 1):  # a deposit and its withdrawal can only go together
            for index in range(len(moves) - 2, 0, -1):
                if index + count >= len(moves):
                    continue
                steps = [move.step for move in moves]
                results = [move.result for move in moves]
                steps = drop_steps(self._chain, steps, results, index, count)
                links = self._find_links(moves)
                del links[index : index + count]
                shorter = self._replay_linked(steps, links)
                if self._score(shorter) < min_gain:
                    shorter = replay_steps(self._chain, steps)
                if self._score(shorter) >= min_gain:
                    moves = shorter
        return moves

    def _enlarge_gain(self, moves: Moves) -> Moves:
        for _ in range(ENLARGEMENTS):
            if self._score(moves) == VISIBLE_GAIN:
                break
            best = max(self._generate_larger_sequences(moves), key=self._score)
            if self._score(best) <= self._score(moves):
                break
            moves = best
        return moves

    def _generate_larger_sequences(self, moves: Moves) -> Iterator[Moves]:
        amounts = self._list_amounts(moves)
        # Unlike a fee rate or a deadline, a payment can grow along with all other payments.
        payments = [key for key, n in amounts.items() if n in map(abs, moves[key[0]].gets)]
        equal = [[key for key in amounts if amounts[key] == n] for n in sorted({*amounts.values()})]
        groups = [*([key] for key in amounts), *equal, payments, list(amounts)]
        for factor in FACTORS:
            for group in dict.fromkeys(map(tuple, groups)):
                yield self._change_amounts(moves, {key: amounts[key] * factor for key in group})

    def _round_amounts(self, moves: Moves) -> Moves:
        for key in self._list_amounts(moves):
            for number in list_rounder_numbers(self._list_amounts(moves)[key]):
                rounder = self._change_amounts(moves, {key: number})
                if self._score(rounder) >= self._score(moves):
                    moves = rounder
                    break
        return moves

    def _list_amounts(self, moves: Moves) -> Amounts:
        return {
            (index, path): number
            for index, move in enumerate(moves)
            for path, number in get_amounts(self._chain, move.step).items()
            if (index, path) not in self._fixed
        }

    def _change_amounts(self, moves: Moves, changes: Amounts) -> Moves:
        steps = [move.step for move in moves]
        for (index, path), number in changes.items():
            steps[index] = replace_argument(self._chain, steps[index], path, number)
        return self._replay_linked(steps, self._find_links(moves))

    def _find_links(self, moves: Moves) -> list[dict[str, int]]:
        """For each step, return the arguments that equal its sender's balance, with that token.

        A round trip only stays one if its second call gives back what the first one has got.
        """
        links = []
        state = None
        for move in moves:
            balances = self._get_balances(state, move.step)
            amounts = get_amounts(self._chain, move.step).items()
            links.append({path: balances.index(n) for path, n in amounts if n and n in balances})
            state = move.result.state
        return links

    def _get_balances(self, state: AuditState | None, step: StepInput) -> list[int]:
        flows = state.net_flows if state else {}
        return list(map(abs, flows.get(step.sender or 0, self._chain.zero_amounts)))

    def _replay_linked(self, steps: Sequence[StepInput], links: list[dict[str, int]]) -> Moves:
        moves = []
        state = None
        for step, tokens in zip(steps, links, strict=True):
            balances = self._get_balances(state, step)
            linked = step
            for path, token in tokens.items():
                linked = replace_argument(self._chain, linked, path, balances[token])
            if (move := try_step(self._chain, linked, state)) is None:
                return []
            moves.append(move)
            state = move.result.state
        return moves
