"""Confirms an audit's findings with the app's circuits, since the audit itself runs plain Python.

These circuits have all rules of the app's methods. They verify no signature and no Merkle path.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from grail.contract import branches
from grail.contract.audit.other_apps import ChainOfApps
from grail.contract.audit.simulation import Chain, Coin, Deed, Done, State, escrows, refs
from grail.contract.bytes32.halves import stored_fields
from grail.contract.call import DEPLOY
from grail.contract.declarations.list_parameters import Items
from grail.contract.declarations.stored_names import stored_name
from grail.contract.description import Method, Outcome
from grail.contract.held import CARRIER, actions_of, stored_types
from grail.contract.maps.journal import EventShape
from grail.contract.maps.tree import Tree
from grail.contract.own_tokens import identity
from grail.contract.plain.stored import written
from grail.contract.pooled_compiler import _asked, with_other_apps
from grail.errors import InvalidInput, Unsatisfied
from grail.protocol.charms.fact_list import IN, OUT, Fact, Name


class Circuits:
    """The circuits of a chain's app. An action is compiled when it is first needed."""

    def __init__(self, chain: Chain) -> None:
        self._chain, self._layout = chain, chain.layout
        self._methods: dict[str, Method] = {}

    def _method(self, name: str) -> Method:
        if name not in self._methods:
            if not self._methods:
                with_other_apps(self._layout)
            ways = _asked(self._layout, branches.ways(self._layout, name, trial=True))
            self._methods[name] = Method(name, True, "", {}, {}, tuple(ways))
        return self._methods[name]

    def fault(self, action: str) -> str:
        """Say why the compiler refuses an action, or return an empty text."""
        try:
            self._method(action)
        except InvalidInput as exc:
            return f"{action} cannot be compiled: {exc.args[0]}"
        return ""

    def list_events(self) -> set[str]:
        """Return the names of the events on all execution paths of the actions that compile."""
        shapes = []
        for action in actions_of(self._chain.app):
            with suppress(InvalidInput):
                with_other_apps(self._layout)
                for call in branches.made(branches.ways(self._layout, action, trial=True)):
                    shapes += [shape for shape, _ in call.recorder.entries]
        return {shape.name for shape in shapes if isinstance(shape, EventShape)}

    def doubt(self, story: Iterable[tuple[Deed, Done]]) -> str:
        """Say where the circuits do not do what a story tells, or return an empty text."""
        state: State | None = None
        for deed, done in story:
            if isinstance(self._chain, ChainOfApps):  # these runs lack the facts of other apps
                if deed.action and not done.other and (fault := self.fault(deed.action)):
                    return fault
                continue
            before, state = state or self._chain.undeployed(deed), done.state
            if not deed.action:
                continue
            if fault := self.fault(deed.action):
                return fault
            try:
                outcome = self._run(deed, before)
            except Unsatisfied as exc:
                return f"the circuit of {deed.action} refuses: {exc.args[0]}"
            if not self._agrees(outcome, deed, before, done):
                return f"the circuit of {deed.action} has another result"
        return ""

    def _run(self, deed: Deed, state: State) -> Outcome:
        chain, trees = self._chain, []
        for each, content in zip(chain.plain.maps, state.maps, strict=True):
            trees.append(Tree(each.shape))
            for key, values in content.items():
                trees[-1].put(key, values)
        private = {identity.ADDRESS: int(chain.owner), identity.TOKEN: int(chain.token)}
        types = chain.plain.methods[deed.action].types
        for name, value in zip(types, chain.arguments(deed, state), strict=True):
            if isinstance(value, int):
                private[name] = value
            elif isinstance(value, Items):
                private |= types[name].inputs(name, value)
            elif isinstance(value, Mapping):
                private |= {f"{name}.{part}": number for part, number in value.items()}
        facts = self._facts(deed, state, trees)
        return self._method(deed.action).follow(facts, private, trees=trees)

    def _facts(self, deed: Deed, state: State, trees: Sequence[Tree]) -> dict[Any, int]:
        facts: dict[Any, int] = {
            Fact(Name.HEIGHT, ()): state.height - deed.late,
            Fact(Name.SIGNER, (0,)): int(deed.by or 0),
            Fact(Name.FRESH, ()): 1,
        }
        pool = dict(zip(self._chain.names[0], state.pool.fields, strict=True))
        for tree in trees:
            pool |= {tree.shape.root_field: tree.root, tree.shape.size_field: len(tree.entries)}
        taken = [state.pool._replace(fields=tuple(pool.values()))]
        taken += [self._chain.coin(state, ref) for ref in refs(deed)]
        taken = [*map(self._stored, taken)]
        side = OUT if deed.action == DEPLOY else IN  # a deployment reads its fields from its output
        for at, (kind, fields, (*units, sats)) in enumerate(taken):
            coin = side, kind, sum(each.kind == kind for each in taken[:at])
            facts |= {Fact(Name.STATE, (*coin, i)): int(n) for i, n in enumerate(fields)}
            for ref, n in zip(self._layout.refs, units, strict=False):
                facts[Fact(Name.UNITS, (*coin, ref))] = n
            held = dict(zip(map(int, self._chain.tokens), units[1:], strict=True))
            own = self._chain.plain.amounts.facts(*coin[1:], fields)
            facts |= {fact: held.get(token, 0) for fact, token in own.items()}
            facts[Fact(Name.SATS, coin)] = CARRIER + sats
        rows = [len(escrows(deed))]
        for left in escrows(deed):
            units, sats = [*left.holds[1 : len(self._layout.refs)]], left.holds[-1]
            rows += [1, CARRIER + sats, 0, *(n for each in units for n in (each, 0)), *left.numbers]
        return facts | {(Fact(Name.ROWS, self._layout.tokens), i): n for i, n in enumerate(rows)}

    def _agrees(self, outcome: Outcome, deed: Deed, before: State, done: Done) -> bool:
        """Return whether a circuit leaves the same coins and maps, and pays everybody the same."""
        chain, way, value = self._chain, outcome.way, outcome.value

        def holds(coin: Any) -> tuple[int, ...]:
            units = {ref: value(terms) for ref, terms in coin.units}
            units |= outcome.chosen(coin.units)
            refs = (*self._layout.refs, *chain.plain.more_tokens)
            return (*(units.get(ref, 0) for ref in refs), value(coin.sats) - CARRIER)

        coins = [Coin(c.kind, tuple(map(value, c.fields)), holds(c)) for c in way.coins]
        if self._own(coins) != self._own([*map(self._stored, (done.state.pool, *done.left))]):
            return False
        maps = [dict(each) for each in before.maps]
        for write in outcome.writes:
            at = [each.shape for each in chain.plain.maps].index(write.shape)
            maps[at] = written(maps[at], {write.key: write.new})
        payouts = tuple(map(holds, way.payouts))[: len(done.paid)]
        if maps != [*done.state.maps] or payouts != done.paid:
            return False
        # Everybody but the sender gets only payments and payouts. The sender gets the rest.
        flows = [(value(each.to), holds(each)) for each in way.payments]
        for left, back in zip(escrows(deed), payouts, strict=True):
            flows.append((left.owner, tuple(map(int.__sub__, back, left.holds))))
        return all(
            done.gets.get(who) == tuple(map(sum, zip(*his, strict=True)))
            for who in {*done.gets, *dict(flows)} - {int(deed.by or 0)}
            for his in [[numbers for to, numbers in flows if to == who]]
        )

    def _stored(self, coin: Coin) -> Coin:
        """Return a coin with each `Bytes32` in two fields, as a circuit has it."""
        means = [stored_name(each) for each in self._chain.types[coin.kind].values()]
        return coin._replace(fields=stored_fields(means, coin.fields))

    def _own(self, coins: Sequence[Coin]) -> list[Coin]:
        """Sort coins, and leave out the roots and sizes of maps, which a simulation lacks."""
        pool, *others = coins
        hidden = {name for each in self._chain.plain.maps for name in each.of.fields}
        fields = zip(stored_types(self._chain.app), pool.fields, strict=True)
        own = tuple(number for name, number in fields if name not in hidden)
        return [pool._replace(fields=own), *sorted(others)]
