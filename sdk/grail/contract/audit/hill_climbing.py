"""Leads an audit to an action that random calls hardly ever reach, such as a liquidation.

This is hill climbing. For each rule of the action, it keeps the refused calls whose comparison came
nearest to holding. It changes one of them a little, or the state before it, and tries again.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace

from grail.contract.audit.random_steps import Players
from grail.contract.audit.simulation import (
    CoinRef,
    Deed,
    Moment,
    Quote,
    Refusal,
    State,
    iter_coin_refs,
)

MAX_NEAR_MISSES = 6
"""Number of calls that are kept for each rule, and of calls that have worked."""


class HillClimber:
    """The nearest misses of each action."""

    def __init__(self, players: Players) -> None:
        self.players = players
        self.random = players.random
        self._near: dict[str, dict[object, list[tuple[float, Moment, Deed]]]]
        self._near = defaultdict(lambda: defaultdict(list))

    def note(self, moment: Moment, step: Deed, refusal: Refusal | None) -> None:
        """Keep a call if it has worked, or was nearer than another. A tie goes to the newer one."""
        place, gap = ((refusal.message, refusal.line), refusal.gap) if refusal else (("", 0), 0)
        nearest = self._near[step.action][place]
        if len(nearest) < MAX_NEAR_MISSES or gap <= nearest[-1][0]:
            nearest.insert(sum(entry[0] < gap for entry in nearest), (gap, moment, step))
            del nearest[MAX_NEAR_MISSES:]

    def start(self, action: str) -> tuple[Moment, Deed] | None:
        """Return a call that was kept. Each rule is as likely, however seldom it has refused."""
        if not (rules := [*self._near[action].values()]):
            return None
        return self.random.choice(self.random.choice(rules))[1:]

    def choose_related_step(self, step: Deed, state: State) -> Deed:
        """Return a wait, or a call that takes the step's coins if its action can."""
        if self.random.random() < 0.3 or not (names := self.players.list_possible_actions(state)):
            return self.players.choose_wait(state)
        other = self.players.use(self.random.choice(names), state)
        refs_by_kind = {ref.kind: ref for ref in iter_coin_refs(step)}
        arguments = {
            name: refs_by_kind.pop(value.kind, value) if isinstance(value, CoinRef) else value
            for name, value in other.given.items()
        }
        chain = self.players.chain
        coins = [c for c in state.coins if CoinRef(c.kind, chain.serial(c)) in arguments.values()]
        owners = [owner for coin in coins for owner in chain.owners(coin)]
        sender = self.random.choice(owners) if owners else other.by
        return self._refresh_prices(Deed(sender, other.action, arguments), state)

    def vary_arguments(self, step: Deed, state: State) -> Deed:
        """Return the step with the prices of this state, and with some other arguments."""
        other = self.players.use(step.action, state)
        chance = self.random.choice((0, 0.3, 0.6))
        arguments = {
            name: other.given[name] if self.random.random() < chance else old
            for name, old in step.given.items()
        }
        sender = other.by if self.random.random() < chance else step.by
        return self._refresh_prices(Deed(sender, step.action, arguments), state)

    def _refresh_prices(self, step: Deed, state: State) -> Deed:
        """Return the step with the oracles' current prices."""
        keys = self.players.chain.keys
        prices = {
            name: Quote(state.prices[name], 0, old.key if old.key in keys else keys[0])
            for name, old in step.given.items()
            if isinstance(old, Quote) and keys
        }
        return replace(step, given={**step.given, **prices}) if prices else step
