"""An invariant as one formula. This restates the audit's `Step`."""

# ruff: noqa: D102 -- `Step` explains the methods
from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from grail.contract.audit.vacuity.names import ActionName, UsedNames
from grail.contract.values import NOBODY, Owner
from grail.verification import loops, numbers, paths
from grail.verification.calls import TermCall, sender_of
from grail.verification.coins import Coin
from grail.verification.interpreter import call
from grail.verification.model import GOT, Model, Record, State, running, this_run
from grail.verification.numbers import Cond, Kind, Num
from grail.verification.operators import as_plain
from grail.verification.paths import Unreadable, decide
from grail.verification.results import translate_result
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term, Terms
from grail.verification.values import Arguments, Id, Modelled, Namespace, id_term


def _plain(row: Sequence[Term]) -> tuple[Num, ...]:
    return (*(Num(each, Kind.PLAIN) for each in row),)


@dataclass(eq=False)
class StateOnly(Modelled):
    """The `step` of an invariant that reads only the state. Proofs may assume such an invariant."""

    WHAT = "`step`"

    now: State

    def view(self, record: Record, state: State) -> Coin:
        return Coin(record, None, None if record.kind else {**state.tables})

    def _coin(self, state: State, kind: int, serial: Terms) -> Coin:
        return self.view(this_run().model.coin(state, kind, serial), state)

    def _number(self, kind: Any) -> int:
        return this_run().model.classes.index(kind, 1)

    def attribute(self, name: str) -> Any:
        if name == "units":
            return this_run().model.chain.units
        return self.view(self.now.pool, self.now) if name == "after" else super().attribute(name)

    def do_coins(self, kind: object) -> loops.Bag:
        table = self.now.tables[number := self._number(kind)]
        return loops.Bag(
            lambda: loops.spread(table.sorts, table.has, lambda k: self._coin(self.now, number, k))
        )

    def do_has_got(self, who: object) -> tuple[Num, ...]:
        table = self.now.tables[GOT]
        return _plain(table.missing if who is None else table.row((id_term(Owner, who),))[1:])


@dataclass(eq=False)
class Step(StateOnly):
    """A call of an `action`; or without one, `blocks` pass. An unreadable action has no `tx`."""

    was: State
    block: Term
    action: str = ""
    tx: TermCall | None = None
    blocks: Term = t.ZERO
    used: UsedNames = field(default_factory=UsedNames)

    def __post_init__(self) -> None:
        self.was = State(self.was.pool, self.was.tables)  # `view` tells the two by identity

    @property
    def _call(self) -> TermCall | None:
        if self.action and self.tx is None:
            raise Unreadable(self.action)
        return self.tx

    def view(self, record: Record, state: State) -> Coin:
        coin = super().view(record, state)
        coin.height = lambda: t.sub(self.block, self.blocks) if state is self.was else self.block
        return coin

    def coin_at(self, kind: int, serial: Terms) -> Coin:
        return self._coin(self.was, kind, serial)

    def attribute(self, name: str) -> Any:
        match name:
            case "before":
                return self.view(self.was.pool, self.was)
            case "action":
                return ActionName(self.action, self.used)
            case "sender":
                if self.tx:
                    return Id(self.tx.by, Owner)
                return Id(sender_of(), Owner) if self.action else None
            case "height" | "blocks":
                return Num(self.block if name == "height" else self.blocks, Kind.PLAIN)
            case "given":
                tx = self._call
                parts = {n: (tx.parameters[n], tx.rows[n]) for n in tx.rows} if tx else {}
                return Arguments(parts, lambda pair: pair[0].value(pair[1], self))
        return super().attribute(name)

    def do_flows(self, who: object) -> tuple[Num, ...]:
        owner, tx = None if who is None else id_term(Owner, who), self._call
        return _plain(tx.flows(owner) if tx and owner else this_run().model.nothing)

    def do_gets(self, who: object, token: object) -> Num:
        return self.do_flows(who)[this_run().model.place(token)]

    def do_events(self, name: object) -> list[Namespace]:
        if type(name) is str:
            self.used.events.add(name)
        elif type(name) is not ActionName:
            raise Unreadable("the name of this event")
        events = self._call.events if self._call else ()
        return [Namespace(parts, _published) for each, parts in events if each == str(name)]

    def _only(self, kind: object, these: Sequence[Record], not_in: Sequence[Record]) -> list[Terms]:
        others: Collection[Terms] = [each.fields["serial"] for each in not_in]
        serials = (each.fields["serial"] for each in these if each.kind == self._number(kind))
        return [each for each in serials if each not in others]

    def do_opened(self, kind: object) -> list[Coin]:
        serials = self._only(kind, tx.left, tx.taken) if (tx := self._call) else []
        return [self._coin(self.now, self._number(kind), each) for each in serials]

    def do_closed(self, kind: object) -> list[Coin] | loops.Bag:
        serials = self._only(kind, tx.taken, tx.left) if (tx := self._call) else []
        number = self._number(kind)
        if len(serials) < 2:
            return [self.coin_at(number, each) for each in serials]

        def is_one(key: Terms) -> Term:
            return t.or_(*(t.same(key, each) for each in serials))

        sorts = self.was.tables[number].sorts  # their order is unknown
        return loops.Bag(lambda: loops.spread(sorts, is_one, lambda k: self.coin_at(number, k)))

    def do_changes(self, kind: object) -> loops.Bag:
        number, states = self._number(kind), (self.was, self.now)

        def exists(key: Terms) -> Term:
            return t.or_(*(each.tables[number].has(key) for each in states))

        def side(state: State, key: Terms) -> Coin | None:
            return self._coin(state, number, key) if decide(state.tables[number].has(key)) else None

        sorts = self.was.tables[number].sorts
        return loops.Bag(
            lambda: loops.spread(sorts, exists, lambda k: (*map(side, states, (k, k)),))
        )


def _published(value: object) -> Any:
    if type(value) not in {Num, Cond, Id, int, bool} and value is not NOBODY:
        raise Unreadable("this value of an event")
    return as_plain(numbers.number(value) if type(value) is int else value)


def formula(model: Model, invariant: str, step: StateOnly, known: Collection[Term] = ()) -> Term:
    """Return when an invariant is true and raises no error, given some `known` facts."""
    if isinstance(step, Step):
        step = replace(step, used=model.used_names.setdefault(invariant, UsedNames()))

    def run() -> None:
        paths.current().known.update(known)
        with running(model):
            method = getattr(model.chain.app, invariant)
            paths.need(translate_result(call(method, step.attribute("after"), step)))

    return paths.any_of([path.facts for path, _ in paths.explore(run, in_invariant=True)])
