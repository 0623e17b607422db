"""Records a call from the facts and the wires of its circuit."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from grail.contract.abi.composites import Coins, Escrows, ForeignCoin, ListOf
from grail.contract.abi.scalars import U64
from grail.contract.abi.types import AbiType
from grail.contract.any_token.amounts import Other
from grail.contract.bytes32.halves import whole_fields, whole_row
from grail.contract.call import DEPLOY
from grail.contract.debug.on_chain import around_of, foreign_coin
from grail.contract.debug.recorded import CoinNumbers, Effects, Recorded, Seen
from grail.contract.description import (
    Description,
    ExecutionPath,
    FactKey,
    Method,
    Outcome,
    Terms,
    Units,
)
from grail.contract.held import CARRIER
from grail.contract.maps.journal import EventShape, Numbers
from grail.contract.maps.tree import Tree, end_rank
from grail.contract.own_tokens import identity
from grail.contract.plain.around import Around, Met
from grail.errors import AmountTooLarge, Unsatisfied, escaped
from grail.protocol.charms.fact_list import IN, OWN, AppRef, Fact, Name
from grail.zk import location

ESCROW = -1
"""The kind of an escrow, as in `plain.coins`."""


class CircuitCall:
    """A call whose circuit is about to run. `app` identifies the app on its network.

    `chain` is its `AppOnChain`, and `foreign` has the arguments that are coins of other apps.
    `met` gets the answers of the apps that it calls through an interface.
    """

    def __init__(
        self,
        description: Description,
        method: Method,
        facts: Mapping[FactKey, int],
        private: Mapping[str, int],
        trees: Sequence[Tree],
        *,
        app: object,
        chain: Any = None,
        foreign: Mapping[str, Any] | None = None,
        met: Met | None = None,
    ) -> None:
        self._chain, self._foreign, self._met = chain, foreign or {}, met or Met({}, {})
        self._description, self._method, self._facts = description, method, facts
        self._private, self._trees, self._app = private, trees, app
        self._refs: tuple[AppRef, ...] = (OWN, *description.tokens)
        self._count: Counter[int] = Counter()
        self._taken: list[CoinNumbers] = []
        self._escrows: list[CoinNumbers] = []

    def refused(self, error: Unsatisfied) -> Unsatisfied:
        """Give an error its call, and return it."""
        has_class = self._description.python is not None
        error.call = self._recorded([{**t.entries} if has_class else {} for t in self._trees])
        error.call.around = self._around(has_maps=True)
        if has_class and error.stated:
            error.call.replay.fill_message(error)
        return error

    def accepted(self, outcome: Outcome) -> Recorded:
        """Return the record of the call. Raises `AmountTooLarge`."""
        way, trees, python = outcome.way, self._trees, self._description.python
        after = [
            (
                c.kind,
                self._whole(c.kind, map(outcome.value, c.fields)),
                self._held(outcome, c.units, c.sats),
            )
            for c in way.coins
        ]
        pool = after[0][1]
        for at, coin in enumerate(way.coins):
            after[at] = self._holding(after[at], outcome.chosen(coin.units), pool)
        payouts = [self._held(outcome, each.units, each.sats) for each in way.payouts]
        payments = [self._held(outcome, each.units, each.sats) for each in way.payments]
        for *units, sats in (*(holds for _, _, holds in after), *payouts, *payments):
            for name, amount in (("an amount", max(units)), ("sats", sats + CARRIER)):
                if amount >> 64:
                    raise self._too_large(name, amount)
        reads: list[dict[Numbers, Numbers | None]] = [{} for _ in trees]
        for access in way.accesses:
            tree = trees[access.map]
            if access.is_made(tree.shape, outcome.value):
                key = whole_row(tree.shape.keys, map(outcome.value, access.numbers))
                reads[access.map][key] = tree.entries.get(key)
        is_shown = python is not None and python.code.has_looks  # a print may read any entry
        pairs = zip(trees, reads, strict=True)
        call = self._recorded([{**t.entries} if is_shown else _near(t, read) for t, read in pairs])
        call.around = self._around(has_maps=any(use.accesses for use in way.links.uses))
        journal, answer = self._description.journal, way.answer
        entries = journal.read(after[0][1]) if journal and self._method.is_action else []
        call.effects = Effects(
            self._taken,
            after,
            [(c, (ESCROW, c[1], left)) for c, left in zip(self._escrows, payouts, strict=False)],
            [
                (outcome.value(payment.to), place, units)
                for payment, holds in zip(way.payments, payments, strict=True)
                for place, units in (*enumerate(holds), *self._paid(outcome, payment.units, pool))
                if units
            ],
            outcome.minted,
            reads,
            [{w.key: w.new for w in outcome.writes if w.shape == tree.shape} for tree in trees],
            [(shape, row) for shape, row in entries if isinstance(shape, EventShape)],
            None if answer is None else (way.answer_type or U64.name, outcome.result),
            [*self._collected(way)],
        )
        return call

    def _whole(self, kind: int, stored: Iterable[int]) -> Numbers:
        return whole_fields(self._description.coins[kind].means, stored)

    def _around(self, *, has_maps: bool) -> Around | None:
        python, chain = self._description.python, self._chain
        if python is None or chain is None:
            return None
        needs_own = self._description.identity or self._description.any_token
        if not (python.uses_others or chain.waiting or needs_own):
            return None
        return around_of(chain, python, self._met, has_maps=has_maps)

    def _collected(self, way: ExecutionPath) -> Iterator[tuple[int, int]]:
        """Yield the place and the amount of each token that an execution path collects."""
        if self._chain is not None and self._chain.waiting:
            for fact in way.inputs:
                if isinstance(fact, Fact) and fact.number == Name.RECEIVED:
                    place = self._refs.index(fact.refs[0]) if fact.refs else -1
                    yield place, self._facts.get(fact, 0)

    def uncounted(self, why: str) -> Unsatisfied:
        """Return the error for tokens that no output can hold. Only the class knows its line."""
        _, file, line = self._refused_line()
        at = f"{location.place(file, line)}: " if file else ""
        return Unsatisfied(escaped(at + why), file=file, line=line)

    def _refused_line(self) -> tuple[Any, str, int]:
        call = self.refused(Unsatisfied("")).call
        refusal = call.replay.run.refusal if call.replay else None
        file, line = refusal.place if refusal else ("", 0)
        return call, file, line

    def _too_large(self, name: str, amount: int) -> AmountTooLarge:
        """No constraint of the app checks its amounts, so only its class knows the line."""
        call, file, line = self._refused_line()
        at = location.place(file, line) if file else f"{self._description.name} {call.name}"
        size = "a hidden number" if call.has_secrets else f"{amount:,}"
        text = f"{at}: {name} would be {size}, which does not fit in 64 bits"
        error = AmountTooLarge(escaped(text), file=file, line=line)
        error.call = call
        return error

    def _held(self, outcome: Outcome, units: Units, sats: Terms) -> Any:
        found = dict(units)
        amounts = (outcome.value(found.get(ref, ())) for ref in self._refs)
        return (*amounts, outcome.value(sats) - CARRIER)

    def _others(self, units: Mapping[int, int], pool: Numbers) -> dict[int, int]:
        """Leave out the tokens that the pool names."""
        named = {pool[at] for at in self._description.amounts.token_fields[0]}
        named |= {pool[at] for n, at in self._description.identity.items() if n == identity.TOKEN}
        return {token: n for token, n in units.items() if token not in named}

    def _holding(self, coin: CoinNumbers, units: Mapping[int, int], pool: Numbers) -> CoinNumbers:
        return coin[0], coin[1], self._description.amounts.holding(coin, self._others(units, pool))

    def _paid(self, outcome: Outcome, units: Units, pool: Numbers) -> list[tuple[Other, int]]:
        return [(Other(t), n) for t, n in self._others(outcome.chosen(units), pool).items()]

    def _recorded(self, maps: Sequence[Mapping[Numbers, Numbers]]) -> Recorded:
        description, facts, name = self._description, self._facts, self._method.name
        self._count.clear()
        self._taken = []
        pool = None if name == DEPLOY else self._coin(0)
        arguments = {n: self._argument(n, type_) for n, type_ in self._method.types.items()}
        return Recorded(
            name,
            pool,
            arguments,
            maps,
            facts[Fact(Name.HEIGHT, ())],
            facts[Fact(Name.SIGNER, (0,))],
            (facts[Fact(Name.SELF, ())], facts[Fact(Name.NET, ())]),
            description.python,
            description,
            app=self._app,
        )

    def _argument(self, name: str, type_: AbiType) -> Any:
        if name in self._private:
            return self._private[name]
        match type_:
            case ForeignCoin() if name in self._foreign:
                return foreign_coin(self._chain, type_, self._foreign[name])
            case ListOf():
                return type_.items(name, self._private)
            case Escrows() if escrow := self._description.escrow:
                self._escrows = self._rows(len(escrow.fields))
                return self._escrows if type_.is_list else self._escrows[0]
            case Coins():
                coins = [*map(self._coin, type_.kinds)]
                return coins if type_.is_list else coins[0]
        parts = (each.partition(".") for each in self._private)
        return {part: self._private[f"{name}.{part}"] for of, _, part in parts if of == name}

    def _coin(self, kind: int) -> CoinNumbers:
        """Return the next coin of this kind that the call takes."""
        facts, at = self._facts, (IN, kind, self._count[kind])
        self._count[kind] += 1
        count = len(self._description.coins[kind].fields)
        fields = self._whole(kind, (facts.get(Fact(Name.STATE, (*at, i)), 0) for i in range(count)))
        units = (facts.get(Fact(Name.UNITS, (*at, ref)), 0) for ref in self._refs)
        self._taken.append((kind, fields, (*units, facts.get(Fact(Name.SATS, at), 0) - CARRIER)))
        named = self._description.amounts.facts(*at[1:], fields)
        own = {token: facts.get(fact, 0) for fact, token in named.items()}
        self._taken[-1] = self._holding(self._taken[-1], own, self._taken[0][1])
        return self._taken[-1]

    def _rows(self, terms: int) -> list[CoinNumbers]:
        """Return the escrows. Each row has a flag, sats and units with their payouts, and terms."""
        tokens = self._description.tokens
        rows, width = Fact(Name.ROWS, tokens), 3 + 2 * len(tokens) + terms
        found: list[CoinNumbers] = []
        for start in range(1, 1 + width * self._facts[rows, 0], width):
            _, sats, _, *rest = (self._facts.get((rows, start + i), 0) for i in range(width))
            units, fields = rest[: 2 * len(tokens) : 2], rest[2 * len(tokens) :]
            found.append((ESCROW, tuple(fields), (0, *units, sats - CARRIER)))
        return found


def _near(tree: Tree, reads: Mapping[Numbers, Numbers | None]) -> Seen:
    """Return the entries that were read. In an ordered map, `after` also needs their neighbours."""
    found = dict(reads)
    for key in reads if tree.shape.is_ordered else ():
        for rank in tree.look(key)[1:3]:
            if 0 < rank < end_rank(tree.shape):
                found[rank - 1,] = tree.entries.get((rank - 1,))
    return Seen(found, len(tree.entries))
