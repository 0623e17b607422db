"""An invariant as one formula. This restates the audit's `Step`."""

# ruff: noqa: D102 -- `Step` explains the methods
from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any

from grail.contract.app_class.parameters import group_arguments
from grail.contract.audit.evaluation.asserts import has_only_asserts
from grail.contract.audit.leaf_classes import get_leaf_classes
from grail.contract.audit.vacuity.names import ActionName, UsedNames
from grail.contract.datatypes.values import NOBODY, OracleKey, Owner
from grail.verification import loops, numbers, paths
from grail.verification.arguments import PriceParameter
from grail.verification.calls import TermCall, make_sender_variable
from grail.verification.coins import SymbolicCoin
from grail.verification.interpreter import call
from grail.verification.model import (
    GOT,
    CoinRecord,
    Model,
    SymbolicState,
    begin_run,
    get_current_run,
)
from grail.verification.numbers import Cond, Num, NumberKind
from grail.verification.operators import as_plain
from grail.verification.paths import Unreadable, decide_branch
from grail.verification.results import translate_result
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term, Terms
from grail.verification.values import Modelled, Namespace, StepArguments, SymbolicId, make_id_term


def _to_plain_numbers(row: Sequence[Term]) -> tuple[Num, ...]:
    return (*(Num(term, NumberKind.PLAIN) for term in row),)


@dataclass(eq=False)
class StateOnly(Modelled):
    """The `step` of an invariant that reads only the state. Proofs may assume such an invariant."""

    WHAT = "`step`"

    now: SymbolicState

    def view(self, record: CoinRecord, state: SymbolicState) -> SymbolicCoin:
        return SymbolicCoin(record, None, None if record.kind else {**state.tables})

    def _coin(self, state: SymbolicState, kind: int, serial: Terms) -> SymbolicCoin:
        return self.view(get_current_run().model.coin(state, kind, serial), state)

    def _get_kind_index(self, kind: Any) -> int:
        return get_current_run().model.classes.index(kind, 1)

    def attribute(self, name: str) -> Any:
        if name == "units":
            return get_current_run().model.chain.units
        return (
            self.view(self.now.main_utxo, self.now) if name == "after" else super().attribute(name)
        )

    def do_coins(self, kind: object) -> loops.Bag:
        table = self.now.tables[number := self._get_kind_index(kind)]
        return loops.Bag(
            lambda: loops.spread(table.sorts, table.has, lambda k: self._coin(self.now, number, k))
        )

    def do_has_got(self, who: object) -> tuple[Num, ...]:
        table = self.now.tables[GOT]
        return _to_plain_numbers(
            table.missing if who is None else table.get_row((make_id_term(Owner, who),))[1:]
        )


@dataclass(eq=False)
class SymbolicStep(StateOnly):
    """A call of an `action`; or without one, `blocks` pass. An unreadable action has no `tx`."""

    was: SymbolicState
    block: Term
    action: str = ""
    tx: TermCall | None = None
    blocks: Term = t.ZERO
    used: UsedNames = field(default_factory=UsedNames)

    def __post_init__(self) -> None:
        self.was = SymbolicState(
            self.was.main_utxo, self.was.tables
        )  # `view` tells the two by identity

    @property
    def _call(self) -> TermCall | None:
        if self.action and self.tx is None:
            raise Unreadable(self.action)
        return self.tx

    def view(self, record: CoinRecord, state: SymbolicState) -> SymbolicCoin:
        coin = super().view(record, state)
        coin.height = lambda: t.sub(self.block, self.blocks) if state is self.was else self.block
        return coin

    def coin_at(self, kind: int, serial: Terms) -> SymbolicCoin:
        return self._coin(self.was, kind, serial)

    def attribute(self, name: str) -> Any:
        match name:
            case "before":
                return self.view(self.was.main_utxo, self.was)
            case "action":
                return ActionName(self.action, self.used)
            case "sender":
                if self.tx:
                    return SymbolicId(self.tx.sender_term, Owner)
                return SymbolicId(make_sender_variable(), Owner) if self.action else None
            case "height" | "blocks":
                return Num(self.block if name == "height" else self.blocks, NumberKind.PLAIN)
            case "args":
                return self._read_arguments()
        return super().attribute(name)

    def _read_arguments(self) -> StepArguments:
        tx = self._call
        if tx is None:
            return StepArguments({})

        def read_argument(name: str) -> Any:
            if group := tx.groups.get(name):
                return group.container(map(read_argument, group.name_items(name)))
            return tx.parameters[name].value(tx.rows[name], self)

        names = group_arguments(tx.groups, tx.rows)
        return StepArguments({name: name for name in names}, read_argument)

    def _list_price_parameters(self) -> list[tuple[PriceParameter, list[Terms]]]:
        tx = self._call
        if tx is None:
            return []
        return [
            (parameter, tx.rows[name])
            for name, parameter in tx.parameters.items()
            if isinstance(parameter, PriceParameter)
        ]

    def _list_trusted_oracles(self) -> list[Term]:
        keys = _list_oracle_keys([self.was.main_utxo])
        if keys or self.tx is None:
            return keys
        return _list_oracle_keys(self.tx.taken or self.tx.left)

    def do_prices(self, within: object) -> list[Namespace]:
        max_age = numbers.peek_number(within).term
        prices = []
        for parameter, rows in self._list_price_parameters():
            _, (signed_at,), (oracle,) = rows
            if decide_branch(t.at_most(self.block, t.add(signed_at, max_age))):
                # The audit may or may not trust any other key, so such a price proves nothing.
                is_trusted = (t.equal(oracle, key) for key in self._list_trusted_oracles())
                paths.require_fact(t.or_(*is_trusted))
                prices.append(parameter.value(rows, self))
        return paths.mark_owned(prices)

    def do_price(self, within: object) -> Modelled:
        prices = self.do_prices(within)
        if prices:
            return prices[-1]
        return _OutdatedPrice() if self._list_price_parameters() else _MissingPrice()

    def do_flows(self, who: object) -> tuple[Num, ...]:
        owner = None if who is None else make_id_term(Owner, who)
        tx = self._call
        return _to_plain_numbers(
            tx.flows(owner) if tx and owner else get_current_run().model.zero_amounts
        )

    def do_gets(self, who: object, token: object) -> Num:
        key = get_current_run().model.resolve_token_key(token)
        owner = None if who is None else make_id_term(Owner, who)
        tx = self._call
        return Num(tx.compute_flow(owner, key) if tx and owner else t.ZERO, NumberKind.PLAIN)

    def do_events(self, name: object) -> list[Namespace]:
        if type(name) is str:
            self.used.events.add(name)
        elif type(name) is not ActionName:
            raise Unreadable("the name of this event")
        events = self._call.events if self._call else ()
        return [
            Namespace(parts, _convert_event_value) for each, parts in events if each == str(name)
        ]

    def _subtract_serials(
        self, kind: object, records: Sequence[CoinRecord], excluded: Sequence[CoinRecord]
    ) -> list[Terms]:
        others: Collection[Terms] = [each.fields["serial"] for each in excluded]
        serials = (
            each.fields["serial"] for each in records if each.kind == self._get_kind_index(kind)
        )
        return [each for each in serials if each not in others]

    def do_opened(self, kind: object) -> list[SymbolicCoin]:
        serials = self._subtract_serials(kind, tx.left, tx.taken) if (tx := self._call) else []
        return [self._coin(self.now, self._get_kind_index(kind), each) for each in serials]

    def do_closed(self, kind: object) -> list[SymbolicCoin] | loops.Bag:
        serials = self._subtract_serials(kind, tx.taken, tx.left) if (tx := self._call) else []
        number = self._get_kind_index(kind)
        if len(serials) < 2:
            return [self.coin_at(number, each) for each in serials]

        def is_one(key: Terms) -> Term:
            return t.or_(*(t.rows_equal(key, each) for each in serials))

        sorts = self.was.tables[number].sorts  # their order is unknown
        return loops.Bag(lambda: loops.spread(sorts, is_one, lambda k: self.coin_at(number, k)))

    def do_changes(self, kind: object) -> loops.Bag:
        number = self._get_kind_index(kind)
        states = (self.was, self.now)

        def exists(key: Terms) -> Term:
            return t.or_(*(each.tables[number].has(key) for each in states))

        def side(state: SymbolicState, key: Terms) -> SymbolicCoin | None:
            return (
                self._coin(state, number, key)
                if decide_branch(state.tables[number].has(key))
                else None
            )

        sorts = self.was.tables[number].sorts
        return loops.Bag(
            lambda: loops.spread(sorts, exists, lambda k: (*map(side, states, (k, k)),))
        )


class _MissingPrice(Modelled):
    """The price of a step without one. Its value is NaN, which the model lacks."""

    WHAT = "a missing price"


class _OutdatedPrice(_MissingPrice):
    """Reading it counts as false, so a proof must show that the action rejects such a price."""

    def attribute(self, _name: str) -> Any:
        raise paths.PathRefused


def _list_oracle_keys(coins: Sequence[CoinRecord]) -> list[Term]:
    keys: list[Term] = []
    for coin in coins:
        for name, type_ in get_current_run().model.types[coin.kind].items():
            cells = zip(get_leaf_classes(type_).values(), coin.fields[name], strict=True)
            keys.extend(term for leaf, term in cells if leaf is OracleKey)
    return keys


def _convert_event_value(value: object) -> Any:
    if type(value) not in {Num, Cond, SymbolicId, int, bool} and value is not NOBODY:
        raise Unreadable("this value of an event")
    return as_plain(numbers.convert_to_num(value) if type(value) is int else value)


def list_invariant_paths(
    model: Model, invariant: str, step: SymbolicStep, known: Collection[Term]
) -> list[paths.SymbolicPath]:
    """Return each execution path of an invariant, as far as the model can follow it."""

    def run() -> None:
        paths.current().known.update(known)
        with suppress(paths.PathRefused, paths.Unreadable), begin_run(model):
            call(getattr(model.chain.app, invariant), step.attribute("after"), step)

    return [path for path, _ in paths.explore(run, in_invariant=True)]


def translate_invariant(
    model: Model, invariant: str, step: StateOnly, known: Collection[Term] = ()
) -> Term:
    """Return when an invariant is true and raises no error, given some `known` facts."""
    if isinstance(step, SymbolicStep):
        step = replace(step, used=model.used_names.setdefault(invariant, UsedNames()))

    def run() -> None:
        paths.current().known.update(known)
        with begin_run(model):
            method = getattr(model.chain.app, invariant)
            result = call(method, step.attribute("after"), step)
            if result is not None or not has_only_asserts(method):
                paths.require_fact(translate_result(result))

    return paths.any_of([path.facts for path, _ in paths.explore(run, in_invariant=True)])
