"""Checks the model against plain Python: computes its formulas for calls that have really run."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import product

from grail.contract.audit import simulation as plain
from grail.contract.call import DEPLOY
from grail.verification import stored
from grail.verification.arguments import parameters_of
from grail.verification.calls import sender_of
from grail.verification.induction import BLOCKS, HEIGHT, WAITING, Induction, Way
from grail.verification.model import GOT, Model, State
from grail.verification.paths import Unreadable
from grail.verification.smt import terms as t
from grail.verification.smt.terms import Term

Row = tuple[int, ...]

_OPERATORS: Mapping[str, Callable[..., int]] = {
    "+": lambda *addends: sum(addends),
    "*": lambda *factors: math.prod(factors),
    "//": lambda a, b: b and a // b,
    "%": lambda a, b: a % b,
    "root": lambda a: math.isqrt(max(0, a)),
    "ite": lambda test, a, b: a if test else b,
    "not": lambda a: not a,
    "and": lambda *tests: all(tests),
    "<=": lambda a, b: a <= b,
    "=": lambda a, b: a == b,
}


class Differs(Exception):
    """The model does not do what plain Python does. This is a fault of the SDK."""


class Values:
    """Values for the unknowns. The default is 0. Loops run over the `keys` of each sort."""

    def __init__(self) -> None:
        self.known: dict[Term, int] = {}
        self.columns: dict[t.Function, Mapping[Row, int]] = {}
        self.keys: dict[str, set[int]] = defaultdict(set)

    def __call__(self, whole: Term, keys: Mapping[Term, int] | None = None) -> int:
        """Compute a term. Raises `Differs` for a value outside the limits of its term."""
        known, inner = self.known, {**(keys or {})}
        for term in t.walk([whole], lambda each: each not in known and t.is_no_loop(each)):
            into = inner if term.free else known
            if term in into:
                pass
            elif term.op in t.BINDERS:
                into[term] = self._loop(term, keys or {})
            elif term.op in {"int", "bool", "variable"}:
                into[term] = 0 if term.op == "variable" else term.data
            else:
                args = (*((inner if each.free else known)[each] for each in term.args),)
                compute = _OPERATORS.get(term.op) or term.data.compute
                into[term] = compute(*args) if compute else self.columns[term.data][args]
            if not term.low <= into[term] <= term.high:
                raise Differs("a number is outside its limits")
        return (inner if whole.free else known)[whole]

    def _loop(self, loop: Term, outer: Mapping[Term, int]) -> int:
        guard, body = loop.args
        rows = product(*(self.keys[key.data[0]] for key in loop.data))
        rounds = ({**outer, **dict(zip(loop.data, row, strict=True))} for row in rows)
        results = (self(body, keys) for keys in rounds if self(guard, keys))
        return all(results) if loop.op == "all" else sum(results)

    def assign(self, terms: Iterable[Term], numbers: Iterable[int]) -> None:
        """Give values to those of some terms that are variables."""
        pairs = zip(terms, numbers, strict=True)
        self.known |= {term: int(number) for term, number in pairs if term.op == "variable"}


def _cells(model: Model, coin: plain.Coin) -> Row:
    fields = dict(zip(model.chain.names[coin.kind], coin.fields, strict=True))
    types = model.types[coin.kind]
    return *stored.flat(types.values(), map(fields.__getitem__, types)), *coin.holds


def _tables(model: Model, state: plain.State) -> dict[str | int, dict[Row, Row]]:
    tables: dict[str | int, dict[Row, Row]] = {name: {} for name in model.empty}
    for (name, of), content in zip(model.maps.items(), state.maps, strict=True):
        for key, row in content.items():
            tables[name][*stored.flat(of.keys, key),] = 1, *stored.flat(of.values, row)
    for coin in state.coins:
        tables[coin.kind][model.chain.serial(coin),] = 1, *_cells(model, coin)
    tables[GOT] = {(int(who),): (1, *got) for who, got in state.got.items()}
    return tables


def values_of(proof: Induction, was: plain.State, deed: plain.Deed, *later: plain.State) -> Values:
    """Return the unknowns of a real step. Loops also know the keys of the `later` states."""
    model, values = proof.model, Values()
    values.assign(proof.state.pool.cells, _cells(model, was.pool))
    values.assign([HEIGHT, BLOCKS, sender_of()], [was.height, deed.blocks, deed.by or 1])
    for state in (*later, was):
        for name, rows in _tables(model, state).items():
            table = proof.state.tables[name]
            for sort, number in (
                pair for key in rows for pair in zip(table.sorts, key, strict=True)
            ):
                values.keys[sort].add(number)
            for at, missing in enumerate((t.ZERO, *table.missing)):
                cells = {key: row[at] for key, row in rows.items()}
                values.columns[table.columns[at]] = defaultdict(missing.data.__int__, cells)
    for name, each in parameters_of(model.chain, deed.action).items() if deed.action else ():
        numbers = stored.flat(each.types, each.numbers(deed.given[name], was.height))
        values.assign((term for row in each.unknown(name) for term in row), numbers)
    return values


def _is_state(model: Model, values: Values, state: State, real: plain.State) -> bool:
    if (*map(values, state.pool.cells),) != _cells(model, real.pool):
        return False
    for name, rows in _tables(model, real).items():
        table = state.tables[name]
        columns = [values.columns[each] for each in table.columns]
        keys = [key for key, there in columns[0].items() if there] if columns else []
        own = {key: (*(each[key] for each in columns),) for key in keys}
        own |= {(*map(values, key),): (*map(values, row),) for key, row in table.writes}
        if {key: row for key, row in own.items() if row[0]} != rows:
            return False
    return True


def _way(proof: Induction, values: Values, ways: Iterable[Way], real: plain.State) -> Way:
    allowed = [way for way in ways if all(map(values, way.path.facts))]
    for way in allowed:
        if _is_state(proof.model, values, way.step.now, real):
            return way
    raise Differs("the model has another result" if allowed else "the model refuses it")


def modelled(
    proof: Induction, state: plain.State, deed: plain.Deed, after: plain.State
) -> Iterator[tuple[str, bool]]:
    """Yield what the model says of each invariant for a real step. Raises `Differs`."""
    chain, action = proof.model.chain, deed.action
    was, now = state if action == DEPLOY else chain.now(state), chain.now(after)
    if was is not state:
        _way(proof, values_of(proof, state, plain.Deed(None), was), proof.ways(WAITING, True), was)
    with suppress(Unreadable):
        ways = proof.ways(action, action == DEPLOY)
        if action in proof.unreadable:
            return
        values = values_of(proof, was if action else state, deed, was, now, after)
        if action:
            _way(proof, values, proof.ways(action, True), after)
        if action == DEPLOY:
            return
        if not action:
            ways = [each for each in ways if _is_state(proof.model, values, each.assumed[1], was)]
        way = _way(proof, values, ways, now)
        for name in proof.invariants:
            with suppress(Unreadable):
                yield name, bool(values(proof.goal(name, way)))
