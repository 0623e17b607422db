"""Searches for calls that take other people's money, without help from the app's invariants.

A faucet and an exchange that forgets to charge behave alike, so a loss is only a suspicion. The
exception is an unpaid trade, which contradicts the class's own `Trades`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import cycle, islice, pairwise
from random import Random
from typing import NamedTuple

from grail.auditing.computed_limits import make_limit_generator
from grail.auditing.new_user import NewUser
from grail.auditing.random_steps import StepGenerator
from grail.auditing.search import Search
from grail.auditing.sequences import GainSimplifier, Moves, replay_steps, try_step
from grail.auditing.thief import ExecutedStep
from grail.contract.app_class.escrow import get_hinted_escrows
from grail.contract.app_class.secret import Secret
from grail.contract.audit.named_values import ZOE, ZOES_APP
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import AuditState, SearchNode, StepInput, StepResult, is_gain
from grail.contract.compiled.description_checks.sales import find_declared_trades
from grail.contract.datatypes.bytes32.traced import Bytes32
from grail.contract.datatypes.declarations.invariants import has_invariant
from grail.contract.datatypes.maps.hashes import Note
from grail.contract.datatypes.signed.parameter import MessageType
from grail.contract.datatypes.values import Owner

UNPAID = "trades_are_paid_for"
PROFIT = "strangers_gain_nothing"
REPEAT = "payouts_are_recorded"

DESCRIPTIONS = {
    UNPAID: "The action that `trades` names takes a payment",
    PROFIT: "A new user cannot get something for nothing",
    REPEAT: "A payout changes the app's records, so that it cannot be repeated at will",
}

CALLS_PER_WALK = 2
"""zoe takes one walk for this many steps of the search, so her work follows the audit's effort."""

WALKS_PER_TARGET = 4
"""If an action takes an owner, she adds one walk against a single victim for this many others."""

SAMPLES = 100
"""Number of each action's calls that are run again."""

MIN_UNPAID_TRADES = 10
"""Fewer unpaid trades may all come from one odd deployment, such as with a price of 0."""


class Loss(NamedTuple):
    """The name of a failed check, and the steps that show it, from the deployment on."""

    name: str
    moves: Moves

    def list_paying_actions(self) -> list[str]:
        """Return the last action, and the earlier ones that have paid zoe."""
        paying = [move for move in self.moves if move.step.sender is ZOE and max(move.gets) > 0]
        return list(dict.fromkeys(move.step.action for move in (*paying, self.moves[-1])))

    def suggest_fix(self) -> str:
        """Name the usual causes if zoe uses her own app or pays nothing, else return ""."""
        hers = [move for move in self.moves if move.step.sender is ZOE]
        callees = [call.callee for move in hers for call in move.result.interface_calls]
        if ZOES_APP in callees:
            return (
                "zoe's app keeps what it is paid, and gives only the minimum. Fix the callee at "
                "the deploy, or let only a trusted user choose it."
            )

        if not hers or any(min(move.gets[1:]) < 0 for move in hers):
            return ""
        actions = " or ".join(dict.fromkeys(move.step.action for move in hers))
        return f"zoe pays nothing. Look for a missing tx.pay_in or tx.require in {actions}."


class LossFinder:
    """Continues from the states of a finished search, on the app's chain or on a mutant's."""

    def __init__(
        self, search: Search, chain: AuditChain, seed: int, exempt: Sequence[str] = ()
    ) -> None:
        """The attacker does not call the `exempt` actions."""
        self._search = search
        self._chain = chain
        self._random = Random(seed)  # noqa: S311 -- reproducible
        self._generator = StepGenerator(search.chain, self._random)
        self._burns_shares = chain.layout.code.uses("burn", "burn_share")
        skipped = [*list_skipped_actions(self._generator), *exempt]
        self._actions = [name for name in self._generator.actions if name not in skipped]

    def find_losses(self) -> Iterator[Loss]:
        """Yield a loss for each check that fails, unless the app overrides it."""
        for name in (PROFIT, REPEAT):
            if not has_invariant(self._chain.app, name) and (loss := self.find_loss(name)):
                yield loss

    def find_loss(self, name: str) -> Loss | None:
        """Run the check `PROFIT` or `REPEAT`."""
        return self._find_profit() if name == PROFIT else self._find_repeat()

    def confirm_loss(self, name: str, steps: Sequence[StepInput]) -> Loss | None:
        """Return the simplified loss, if these steps fail the check `name`."""
        measures: dict[str, Callable[[Moves], int]] = {
            PROFIT: self._measure_profit,
            REPEAT: self._measure_repeat,
            UNPAID: lambda moves: _measure_gain(moves[-1].gets),
        }
        moves = replay_steps(self._chain, steps)
        if not moves or not measures[name](moves):
            return None
        simplifier = GainSimplifier(self._chain, measures[name], self._search.deploy.paths)
        return Loss(name, simplifier.simplify_sequence(moves))

    def find_unpaid_trade(self) -> Loss | None:
        """Return a declared trade, if nobody pays anything in any trade for some token."""
        trades = find_declared_trades(self._chain.app)
        if trades is None or has_invariant(self._chain.app, UNPAID):
            return None
        by_token: dict[int, list[tuple[SearchNode, ExecutedStep]]] = defaultdict(list)
        for node, step in self._sample_calls(trades.actions):
            # An old user may trade from a credit, and a new one may get a free trial.
            for sender in (ZOE, step.sender):
                move = try_step(self._chain, replace(step, sender=sender), node.state)
                if move and max(move.gets) > 0:
                    by_token[move.gets.index(max(move.gets))].append((node, move))
        for calls in by_token.values():
            hers = [(node, move) for node, move in calls if move.step.sender is ZOE]
            if len(hers) >= MIN_UNPAID_TRADES and all(is_gain(move.gets) for _, move in calls):
                node, move = min(hers, key=lambda call: call[0].depth)
                return self.confirm_loss(UNPAID, [*node.list_steps(), move.step])
        return None

    def find_missing_payout(self) -> str:
        """Return an action that pays somebody in the app, but nobody in this mutant; else ""."""
        for name in self._generator.actions:
            moves = [
                try_step(self._chain, step, node.state)
                for node, step in self._search.accepted[name][:SAMPLES]
                if _pays_somebody(self._search.chain.execute(step, node.state))
            ]
            if moves and not any(move and _pays_somebody(move.result) for move in moves):
                return name
        return ""

    # ---- a new user's profit

    def _find_profit(self) -> Loss | None:
        zoe = NewUser(self._chain, self._generator, self._actions)
        nodes = self._sample_nodes()
        attempts = [(zoe.try_walk, node) for node in nodes]
        if any(Owner in types.values() for types in self._generator.actions.values()):
            attempts += [(zoe.try_targeted_walk, node) for node in nodes[::WALKS_PER_TARGET]]
        if generator := make_limit_generator(self._search, Random(len(nodes))):  # noqa: S311
            at_limits = NewUser(self._chain, generator, self._actions)
            attempts += [(at_limits.try_walk, node) for node in nodes[::WALKS_PER_TARGET]]
        for try_walk, node in attempts:
            walk = try_walk(node.state)
            if walk and (loss := self.confirm_loss(PROFIT, [*node.list_steps(), *walk])):
                return loss
        return None

    def _measure_profit(self, moves: Moves) -> int:
        first = next(index for index, move in enumerate(moves) if move.step.sender is ZOE)
        start = moves[first - 1].result.state
        hers = moves[first:]
        for before, move in pairwise(hers):
            if move.step.blocks and any(before.result.state.net_flows[ZOE]):
                return 0
        # Even a correct curve sells everything for one unit of a token whose reserve is empty.
        if any(move.trade and not start.main_utxo.holds[move.trade[0]] for move in hers):
            return 0
        # The first shareholder gets what earlier ones have left behind.
        buys_shares = any(move.gets[0] > 0 > min(move.gets) for move in hers)
        has_holders = any(flows[0] for flows in start.net_flows.values())
        if buys_shares and self._burns_shares and not has_holders:
            return 0
        return _measure_gain(moves[-1].result.state.net_flows[ZOE])

    # ---- a payout that works again and again

    def _find_repeat(self) -> Loss | None:
        for node, step in self._sample_calls(self._actions):
            is_repeated = self._measure_repeat(replay_steps(self._chain, [step, step], node.state))
            if is_repeated and (
                loss := self.confirm_loss(REPEAT, [*node.list_steps(), step, step])
            ):
                return loss
        return None

    def _measure_repeat(self, moves: Moves) -> int:
        if len(moves) < 2 or moves[-2].step != moves[-1].step:
            return 0
        last = moves[-1]
        before = moves[-2].result.state
        owners = self._chain.list_owners(before.main_utxo)
        if last.step.sender in owners or min(last.gets) < 0 or self._is_recorded(before, last):
            return 0
        gains = (_measure_gain(gets) for who, gets in last.result.gets.items() if who not in owners)
        return max(gains, default=0)

    def _is_recorded(self, before: AuditState, move: ExecutedStep) -> bool:
        after = move.result.state
        if after.others is not before.others:  # another app may keep the record
            return True
        if self._chain.snapshot_storage(before) == self._chain.snapshot_storage(after):
            return False
        # A total, such as `self.deposits -= amount`, does not record whose claim was paid.
        has_claim = move.result.found_in_map or move.result.taken
        has_same_claims = sorted(before.coins) == sorted(after.coins) and before.maps == after.maps
        return not (
            has_claim and has_same_claims and is_gain(after.net_flows[move.step.sender or 0])
        )

    # ---- samples

    def _sample_calls(self, actions: Sequence[str]) -> Iterator[tuple[SearchNode, StepInput]]:
        for name in actions:
            calls = self._search.accepted.get(name, [])
            for node, step in self._random.sample(calls, min(SAMPLES, len(calls))):
                yield node, replace(step, late=0)

    def _sample_nodes(self) -> list[SearchNode]:
        """Return states with money, equally many for each action that worked in them."""
        groups = [
            [node for node, _ in calls if _has_money(node.state)]
            for calls in self._search.accepted.values()
        ]
        count = self._search.count // CALLS_PER_WALK
        nodes = map(self._random.choice, islice(cycle(filter(None, groups)), count))
        return sorted(nodes, key=lambda node: node.depth)


def list_skipped_actions(generator: StepGenerator) -> list[str]:
    """Return the actions whose random arguments are other users' secrets, messages or orders."""
    return [
        name
        for name, parameters in generator.actions.items()
        if any(
            type_ in (Secret, Note, Bytes32)
            or isinstance(type_, MessageType)
            or get_hinted_escrows(type_)
            for type_ in parameters.values()
        )
    ]


def _measure_gain(amounts: Sequence[int]) -> int:
    return max(amounts) if is_gain(amounts) else 0


def _pays_somebody(result: StepResult) -> bool:
    return any(max(amounts) > 0 for amounts in result.gets.values())


def _has_money(state: AuditState) -> bool:
    """Return whether anybody has paid or got anything. The money may be in another app."""
    return any(state.main_utxo.holds) or any(map(any, state.net_flows.values()))
