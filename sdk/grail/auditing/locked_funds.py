"""The check `funds_can_leave`: finds a call after which nobody can get funds out of the app.

The search for a way out can miss one, so a lock never fails an audit. `locks.py` has the check for
overflows, which does.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from itertools import zip_longest
from random import Random
from typing import NamedTuple

from grail.auditing.losses import list_skipped_actions
from grail.auditing.redemptions import count_shares
from grail.auditing.search import Search
from grail.auditing.sequences import Moves, replay_steps
from grail.auditing.violations import drop_steps
from grail.auditing.withdrawals import Goal, Withdrawer, count_held, get_last_call
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import SearchNode, StepInput

INVARIANT_NAME = "funds_can_leave"
INVARIANT_TEXT = "Somebody can withdraw what was paid in"

STEPS_PER_GAME = 50
"""The budget: no further state is tried after this many steps for each game of the main search."""

SAMPLES, MAX_DEPTH = 100, 16
"""Number of each action's calls that are tried, and the maximum number of steps before one."""

QUICK, THOROUGH = 4, 30
"""Number of attempts to empty the app: for each state, and before a lock is reported."""

SETUP_STEPS = 2
"""Each sequence begins with the deployment, and a step that sets the first prices."""

DEPLOYMENTS = 4
"""If this many deployments agree, the cause is the class, and not its random arguments."""

DUST, DUST_DIVISOR = 100, 1_000
"""Rounding may leave this many units, plus this part of the most that the app has held."""

MIN_DEPOSIT = 10**5
"""Of fewer shares or units, most may go to a pool's minimum liquidity."""

MAX_FUNDS = 10**15
"""Larger amounts are left to the check for overflows."""


class Lock(NamedTuple):
    """The steps after which `units` of the token with this index in `Coin.holds` stay behind."""

    moves: Moves
    token: int
    units: int
    is_reserve: bool = False


def can_search_for_locks(search: Search) -> bool:
    """Return False if a way out may need another app, a secret, a message or an order."""
    return not (search.chain.others or list_skipped_actions(search.generator))


class LockFinder:
    """Continues from the states of a finished search, on the app's chain or on a mutant's."""

    def __init__(self, search: Search, chain: AuditChain, seed: int) -> None:
        self._search = search
        self._chain = chain
        self._random = Random(seed)  # noqa: S311 -- reproducible
        self._withdrawer = Withdrawer(chain, search.chain, self._random)
        self.has_tested_funds = False
        """Whether `find_lock` has tried to withdraw funds whose lock it would have reported."""

    def find_lock(self, games: int) -> Lock | None:
        """Return a short call sequence whose last step locks funds."""
        if lock := next(self.find_unpaid_reserves(), None):
            return lock
        budget = STEPS_PER_GAME * games
        stocks = Counter[int]()
        for moves in self._sample_sequences():
            for token in range(1, len(self._chain.units)):
                if self._withdrawer.steps > budget:
                    return None
                if stocks[token] >= DEPLOYMENTS:
                    continue
                if not self._count_locked(moves, token, QUICK):
                    self.has_tested_funds |= count_held(moves[-1].result.state, token) > DUST
                    continue
                if self._count_locked(moves[:SETUP_STEPS], token, QUICK):
                    stocks[token] += 1  # the deployer's stock may be meant to stay, as in a curve
                    continue

                self.has_tested_funds = True
                if lock := self._confirm_lock(moves, token):
                    return lock
                # A way out that was hard to find often has a lock nearby.
                budget = 2 * STEPS_PER_GAME * games
        return None

    def find_unpaid_reserves(self) -> Iterator[Lock]:
        """Yield a lock for each token of which the only shareholder never gets half back.

        A swap could still take such a reserve out, so here nobody may pay the app.
        """
        if not self._chain.layout.code.uses("burn", "burn_share"):
            return
        for token, deposits in self._sample_first_deposits().items():
            locks = []
            for moves in deposits:
                if not (burn := self._withdrawer.burn_all_shares(moves)):
                    continue
                paid = -get_last_call(moves).gets[token]
                limit = count_held(moves[-1].result.state, token) - paid // 2
                goal = Goal(token, limit, allows_payments=False)
                units = self._withdrawer.count_stuck_units([*moves, *burn], goal, QUICK)
                if not (units and self._withdrawer.count_stuck_units(moves, goal, QUICK)):
                    break
                locks.append(Lock([*moves, *burn], token, units, is_reserve=True))
            else:
                yield from locks[:1]

    def _sample_first_deposits(self) -> dict[int, list[Moves]]:
        """For each token, return short sequences whose last step buys the first shares with it."""
        chain = self._chain
        first_mints: dict[int, SearchNode] = {}
        for calls in self._search.accepted.values():
            for node, _ in calls:
                # The step after a deployment only sets the first prices.
                last = node.before if node.before and not node.before.before else node
                had_shares = last.before and count_shares(chain, last.before.state)
                if not had_shares and count_shares(chain, last.state) >= MIN_DEPOSIT:
                    first_mints[id(node)] = node
        deposits: dict[int, list[Moves]] = defaultdict(list)
        for node in sorted(first_mints.values(), key=lambda node: node.depth)[: 5 * DEPLOYMENTS]:
            moves = replay_steps(chain, node.list_steps())
            mint = get_last_call(moves) if moves else None
            for token, units in enumerate(mint.gets if mint and mint.gets[0] > 0 else ()):
                if MIN_DEPOSIT <= -units <= MAX_FUNDS and len(deposits[token]) < DEPLOYMENTS:
                    deposits[token].append(moves)
        return deposits

    def _sample_sequences(self) -> Iterator[Moves]:
        """Yield sequences that end with each action in turn, so that all share the budget."""
        groups: list[list[list[StepInput]]] = []
        for calls in self._search.accepted.values():
            early = [(node, step) for node, step in calls if node.depth < MAX_DEPTH]
            sample = self._random.sample(early, min(SAMPLES, len(early)))
            groups.append([[*node.list_steps(), step] for node, step in sample])
        for row in zip_longest(*groups):
            for steps in sorted(filter(None, row), key=len):
                if moves := replay_steps(self._chain, steps):
                    yield self._withdrawer.add_related_calls(moves)

    def _confirm_lock(self, moves: Moves, token: int) -> Lock | None:
        """Search longer, and then again without the steps that the lock does not need."""
        if not self._count_locked(moves, token, 3 * QUICK):
            return None
        for index in range(len(moves) - 1, SETUP_STEPS - 1, -1):
            steps = [move.step for move in moves]
            results = [move.result for move in moves]
            shorter = replay_steps(self._chain, drop_steps(self._chain, steps, results, index, 1))
            if self._count_locked(shorter, token, 2 * QUICK):
                moves = shorter
        units = self._count_locked(moves, token, THOROUGH)
        return Lock(moves, token, units) if units and len(moves) > SETUP_STEPS else None

    def _count_locked(self, moves: Moves, token: int, attempts: int) -> int:
        if not moves or any(abs(units) > MAX_FUNDS for move in moves for units in move.gets[1:]):
            return 0
        peak = max(count_held(move.result.state, token) for move in moves)
        goal = Goal(token, DUST + peak // DUST_DIVISOR)
        # If no action has ever paid anybody, a long search is pointless.
        return self._withdrawer.count_stuck_units(
            moves, goal, attempts if self._search.exits else 1
        )
