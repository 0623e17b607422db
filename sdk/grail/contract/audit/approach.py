"""Leads an audit to an action that random calls hardly ever reach, such as a liquidation.

This is hill climbing. For each rule of the action, it keeps the refused calls whose comparison came
nearest to holding. It changes one of them a little, or the state before it, and tries again.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace

from grail.contract.audit.random_steps import Players
from grail.contract.audit.simulation import CoinRef, Deed, Moment, Quote, Refusal, State, refs

KEPT = 6
"""Number of calls that are kept for each rule, and of calls that have worked."""


class Approach:
    """The nearest misses of each action."""

    def __init__(self, players: Players) -> None:
        self.players, self.random = players, players.random
        self._near: dict[str, dict[object, list[tuple[float, Moment, Deed]]]]
        self._near = defaultdict(lambda: defaultdict(list))

    def note(self, moment: Moment, deed: Deed, refusal: Refusal | None) -> None:
        """Keep a call if it has worked, or was nearer than another. A tie goes to the newer one."""
        place, gap = ((refusal.message, refusal.line), refusal.gap) if refusal else (("", 0), 0)
        kept = self._near[deed.action][place]
        if len(kept) < KEPT or gap <= kept[-1][0]:
            kept.insert(sum(each[0] < gap for each in kept), (gap, moment, deed))
            del kept[KEPT:]

    def start(self, action: str) -> tuple[Moment, Deed] | None:
        """Return a call that was kept. Each rule is as likely, however seldom it has refused."""
        if not (rules := [*self._near[action].values()]):
            return None
        return self.random.choice(self.random.choice(rules))[1:]

    def beside(self, deed: Deed, state: State) -> Deed:
        """Return a wait, or a call that takes the deed's coins if its action takes such coins."""
        if self.random.random() < 0.3 or not (names := self.players.possible(state)):
            return self.players.wait(state)
        other = self.players.use(self.random.choice(names), state)
        mine = {ref.kind: ref for ref in refs(deed)}
        given = {
            name: mine.pop(value.kind, value) if isinstance(value, CoinRef) else value
            for name, value in other.given.items()
        }
        chain = self.players.chain
        coins = [c for c in state.coins if CoinRef(c.kind, chain.serial(c)) in given.values()]
        owners = [owner for coin in coins for owner in chain.owners(coin)]
        by = self.random.choice(owners) if owners else other.by
        return self._priced(Deed(by, other.action, given), state)

    def varied(self, deed: Deed, state: State) -> Deed:
        """Return the deed with the prices of this state, and with some other arguments."""
        other, chance = self.players.use(deed.action, state), self.random.choice((0, 0.3, 0.6))
        given = {
            name: other.given[name] if self.random.random() < chance else old
            for name, old in deed.given.items()
        }
        by = other.by if self.random.random() < chance else deed.by
        return self._priced(Deed(by, deed.action, given), state)

    def _priced(self, deed: Deed, state: State) -> Deed:
        """Return the deed with the oracles' present prices."""
        keys = self.players.chain.keys
        prices = {
            name: Quote(state.prices[name], 0, old.key if old.key in keys else keys[0])
            for name, old in deed.given.items()
            if isinstance(old, Quote) and keys
        }
        return replace(deed, given={**deed.given, **prices}) if prices else deed
