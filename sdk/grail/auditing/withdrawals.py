"""Lets all users work together to get one token out of an app, with random calls."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import replace
from random import Random
from typing import NamedTuple

from grail.auditing.earlier_arguments import reuse_arguments
from grail.auditing.leaves import flatten_arguments, get_amounts, replace_arguments
from grail.auditing.random_steps import StepGenerator
from grail.auditing.sequences import Moves, try_step
from grail.auditing.thief import ExecutedStep
from grail.contract.audit.named_values import OWNERS, ZOE
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, StepInput
from grail.contract.datatypes.values import MAX_AMOUNT, Number

IDLE_STEPS = 100
"""An attempt ends after this many steps without a sizable payout."""

MAX_STEPS = 400
"""Maximum number of steps in one attempt."""

LONG_WAIT = 525_600
"""Ten years in blocks, which outlast a vesting period."""

NEW_USER_RATE = 0.1
"""Fraction of senders and receivers who are new. The others may all have had their turn."""


class Goal(NamedTuple):
    """At most `limit` units of the token with this index in `Coin.holds` may stay in the app."""

    token: int
    limit: int
    allows_payments: bool = True


class _Style(NamedTuple):
    """Waits and calls that pay nothing out can open a way out or close one, so attempts vary."""

    wait_rate: float
    detour_rate: float
    pays_charges: bool
    repeats_detours: bool
    """Whether a user repeats such a call before being paid, which may undo the first one."""
    first_detour: int = 0
    """The number of steps in which users only collect what is already due."""


class _Attempt(NamedTuple):
    """The state in which the app held the fewest units, and whether payouts went on to the end."""

    units: int
    state: AuditState
    is_still_paying: bool = False


class Withdrawer:
    """Searches for a way out, and learns which actions lead to one. It can miss a way."""

    def __init__(self, chain: AuditChain, original: AuditChain, random: Random) -> None:
        """`chain` is the `original`, or that of a mutant."""
        self._chain = chain
        self._random = random
        self._generator = StepGenerator(original, random)
        self._payouts = Counter[tuple[int, str]]()
        self._best_style = _Style(0.1, 1, pays_charges=False, repeats_detours=False)
        self.steps = 0
        """Number of steps that were tried so far."""

    def count_stuck_units(self, history: Moves, goal: Goal, attempts: int) -> int:
        """Return the fewest units that stay in the app after `history`, or 0 if the goal is met."""
        start = history[-1].result.state
        best = _Attempt(count_held(start, goal.token), start)
        for index in range(attempts):
            if best.units <= goal.limit:
                break
            style = self._choose_style() if index else self._best_style
            # The best state so far saves work, but it may be a dead end.
            attempt = self._withdraw(history, best.state if index % 2 else start, goal, style)
            if attempt.units <= goal.limit:
                self._best_style = style._replace(first_detour=0)
            if attempt.units <= best.units:
                best = attempt
        # Funds behind a rate limit do leave, only in more steps than an attempt has.
        return 0 if best.units <= goal.limit or best.is_still_paying else best.units

    def burn_all_shares(self, history: Moves) -> Moves:
        """Return steps in which the last sender burns all of their shares, or an empty list."""
        holder = get_last_call(history).step.sender
        start = history[-1].result.state
        shares = start.net_flows[holder or 0][0]
        names = self._generator.list_possible_actions(start)
        for index in range(2 * IDLE_STEPS if names else 0):
            self.steps += 1
            waits = []
            if index >= IDLE_STEPS:  # shares may have a lock-up period
                wait = self._choose_wait(start)
                waits = [ExecutedStep(wait, self._chain.execute(wait, start))]
            state = waits[0].result.state if waits else start
            step = self._generator.choose_call(self._random.choice(names), state)
            amounts = {n: self._random.choice((0, shares)) for n in get_amounts(self._chain, step)}
            step = replace_arguments(self._chain, replace(step, sender=holder), amounts)
            if (move := try_step(self._chain, step, state)) and move.gets[0] == -shares:
                return [*waits, move]
        return []

    def add_related_calls(self, history: Moves) -> Moves:
        """Continue with a few calls by the same users, which may overwrite their own records."""
        moves = list(history)
        calls = [move.step for move in history[1:] if move.step.action]
        self.steps += len(history)
        for _ in range(self._random.choice((0, 2, 4, 8)) if calls else 0):
            self.steps += 1
            state = moves[-1].result.state
            step = self._random.choice(calls)
            if self._random.random() < 0.7:
                action = self._random.choice((step.action, *self._generator.actions))
                step = replace(self._generator.choose_call(action, state), sender=step.sender)
            if move := try_step(self._chain, step, state):
                moves.append(move)
        return moves

    def _choose_style(self) -> _Style:
        choose = self._random.choice
        return _Style(
            wait_rate=choose((0.01, 0.1, 0.2)),
            detour_rate=choose((0.1, 0.4, 1, 1)),
            pays_charges=choose((True, False)),
            repeats_detours=choose((True, False)),
            first_detour=choose((0, IDLE_STEPS)),
        )

    def _withdraw(self, history: Moves, state: AuditState, goal: Goal, style: _Style) -> _Attempt:
        random = self._random
        detours: dict[object, set[str]] = defaultdict(set)
        calls = [move.step for move in history[1:] if move.step.action]
        held = count_held(state, goal.token)
        best = _Attempt(held, state)
        last_payout = -IDLE_STEPS
        last_progress = style.first_detour
        for index in range(MAX_STEPS):
            if held <= goal.limit or index - last_progress >= IDLE_STEPS:
                break
            self.steps += 1
            names = self._generator.list_possible_actions(state)
            if not names or random.random() < style.wait_rate:
                step = self._choose_wait(state)
            else:
                weights = [1 + min(self._payouts[goal.token, name], 2) for name in names]
                step = self._choose_call(random.choices(names, weights)[0], state, calls)
            move = try_step(self._chain, step, state)
            if move is None or (min(move.gets[1:]) < 0 and not goal.allows_payments):
                continue
            left = count_held(move.result.state, goal.token)
            if left > held:
                # A way out may cost a bond or a fee. A new deposit would only replace the victim.
                if not style.pays_charges or left - held in get_amounts(self._chain, step).values():
                    continue
            elif left < held:
                detours[step.sender].clear()
            elif step.action:
                if index < style.first_detour or random.random() >= style.detour_rate:
                    continue
                is_repeat = step.action in detours[step.sender]
                if (is_repeat and not style.repeats_detours) or not _has_effect(state, move):
                    continue
                detours[step.sender].add(step.action)
            state = move.result.state
            held = left
            if held < best.units:
                self._payouts[goal.token, step.action] += 1
                last_payout = index
                if best.units - held > best.units // 100:
                    last_progress = max(index, last_progress)
                best = _Attempt(held, state)
        return best._replace(is_still_paying=index - last_payout < IDLE_STEPS // 2)

    def _choose_wait(self, state: AuditState) -> StepInput:
        wait = self._generator.choose_wait(state)
        blocks = LONG_WAIT if self._random.random() < 0.1 else wait.blocks
        return replace(wait, blocks=blocks, incoming=())

    def _choose_call(self, action: str, state: AuditState, calls: Sequence[StepInput]) -> StepInput:
        """Return a call whose numbers are mostly whole balances, or limits that allow anything."""
        random = self._random
        if calls and random.random() < 0.25:  # only the same key finds an entry again
            return reuse_arguments(self._generator, action, random.choice(calls), state)
        step = self._generator.choose_call(action, state)
        creditors = [user for user in OWNERS if min(state.net_flows.get(user, (0,))) < 0]
        if random.random() < NEW_USER_RATE:
            step = replace(step, sender=ZOE)
        elif creditors and not state.coins and random.random() < 0.4:
            step = replace(step, sender=random.choice(creditors))
        changes: dict[str, int] = {
            name: ZOE
            for name, value in flatten_arguments(self._chain, step).items()
            if any(value is owner for owner in OWNERS) and random.random() < NEW_USER_RATE
        }
        for name in get_amounts(self._chain, step):
            if random.random() < 0.8:
                changes[name] = self._choose_amount(step, state)
        return replace_arguments(self._chain, step, changes) if changes else step

    def _choose_amount(self, step: StepInput, state: AuditState) -> int:
        coin = self._random.choice((state.main_utxo, *state.coins))
        entries = (entry for content in state.maps for entry in content.items())
        groups = (
            [number for key, values in entries if step.sender in key for number in values],
            state.net_flows.get(step.sender or 0, ()),
            self._generator.index_map_numbers(state).get(Number, ()),
            (*coin.holds, *self._chain.flatten_fields(coin)),
        )
        stored = ([abs(int(n)) for n in group if 0 < abs(n) <= MAX_AMOUNT] for group in groups)
        return self._random.choice(self._random.choice([[0, 1], *filter(None, stored)]))


def _has_effect(before: AuditState, move: ExecutedStep) -> bool:
    after = move.result.state
    return (before.main_utxo, before.coins, before.maps) != (
        after.main_utxo,
        after.coins,
        after.maps,
    )


def get_last_call(moves: Moves) -> ExecutedStep:
    """Return the last step that is not a wait. It may be the deployment."""
    return next(move for move in reversed(moves) if move.step.action)


def count_held(state: AuditState, token: int) -> int:
    """Return the units of a token in the main UTXO and in all guarded coins."""
    return sum(coin.holds[token] for coin in (state.main_utxo, *state.coins))
