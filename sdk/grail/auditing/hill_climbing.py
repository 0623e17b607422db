"""Leads an audit to an action that random calls hardly ever reach, such as a liquidation.

This is hill climbing. For each rule of the action, it keeps the refused calls whose comparison came
nearest to holding. It changes one of them a little, or the state before it, and tries again.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace

from grail.auditing.random_steps import StepGenerator
from grail.contract.audit.steps import (
    AuditState,
    CoinRef,
    PriceArgument,
    SearchNode,
    StepInput,
    StepRejected,
    iter_coin_refs,
)

MAX_NEAR_MISSES = 6
"""Number of calls that are kept for each rule, and of calls that have worked."""


class HillClimber:
    """The nearest misses of each action."""

    def __init__(self, generator: StepGenerator) -> None:
        self.generator = generator
        self.random = generator.random
        self._near: dict[str, dict[object, list[tuple[float, SearchNode, StepInput]]]]
        self._near = defaultdict(lambda: defaultdict(list))

    def record_call(self, node: SearchNode, step: StepInput, refusal: StepRejected | None) -> None:
        """Keep a call if it has worked, or was nearer than another. A tie goes to the newer one."""
        place, distance = (
            ((refusal.message, refusal.line), refusal.distance) if refusal else (("", 0), 0)
        )
        nearest = self._near[step.action][place]
        if len(nearest) < MAX_NEAR_MISSES or distance <= nearest[-1][0]:
            nearest.insert(sum(entry[0] < distance for entry in nearest), (distance, node, step))
            del nearest[MAX_NEAR_MISSES:]

    def choose_start(self, action: str) -> tuple[SearchNode, StepInput] | None:
        """Return a call that was kept. Each rule is as likely, however seldom it has refused."""
        if not (rules := list(self._near[action].values())):
            return None
        return self.random.choice(self.random.choice(rules))[1:]

    def choose_related_step(self, step: StepInput, state: AuditState) -> StepInput:
        """Return a wait, or a call that takes the step's coins if its action can."""
        if self.random.random() < 0.3 or not (names := self.generator.list_possible_actions(state)):
            return self.generator.choose_wait(state)
        other = self.generator.choose_call(self.random.choice(names), state)
        refs_by_kind = {ref.kind: ref for ref in iter_coin_refs(step)}
        arguments = {
            name: refs_by_kind.pop(value.kind, value) if isinstance(value, CoinRef) else value
            for name, value in other.args.items()
        }
        chain = self.generator.chain
        coins = [
            c for c in state.coins if CoinRef(c.kind, chain.get_serial(c)) in arguments.values()
        ]
        owners = [owner for coin in coins for owner in chain.list_owners(coin)]
        sender = self.random.choice(owners) if owners else other.sender
        return self._refresh_prices(StepInput(sender, other.action, arguments), state)

    def vary_arguments(self, step: StepInput, state: AuditState) -> StepInput:
        """Return the step with the prices of this state, and with some other arguments."""
        other = self.generator.choose_call(step.action, state)
        chance = self.random.choice((0, 0.3, 0.6))
        arguments = {
            name: other.args[name] if self.random.random() < chance else old
            for name, old in step.args.items()
        }
        sender = other.sender if self.random.random() < chance else step.sender
        return self._refresh_prices(StepInput(sender, step.action, arguments), state)

    def _refresh_prices(self, step: StepInput, state: AuditState) -> StepInput:
        """Return the step with the oracles' current prices."""
        keys = self.generator.chain.keys
        prices = {
            name: PriceArgument(state.prices[name], 0, old.key if old.key in keys else keys[0])
            for name, old in step.args.items()
            if isinstance(old, PriceArgument) and keys
        }
        return replace(step, args={**step.args, **prices}) if prices else step
