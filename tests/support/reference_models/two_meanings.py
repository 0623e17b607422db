"""Runs a method in three ways on the same numbers: as plain Python, on `PlainApp`, as circuits.

A *state* has the pool's fields by name, and the keys of `OTHERS`.
"""

from __future__ import annotations

import linecache
import traceback
from collections.abc import Mapping, Sequence
from functools import cached_property
from itertools import count
from random import Random
from typing import Any, NamedTuple

import grail
from grail import native
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import CARRIER, get_maps
from grail.contract.compiled.description import Method
from grail.contract.compiled.execution_paths import ExecutionPath, FailingPath, Outcome
from grail.contract.datatypes.maps.journal import WORD_BITS, EventShape
from grail.contract.datatypes.maps.tree import Tree
from grail.contract.execution import branches
from grail.contract.execution.plain.app import PlainApp
from grail.contract.execution.plain.coins import ESCROW, Coin
from grail.contract.execution.plain.maps import get_map_writes
from grail.contract.execution.plain.refusal import Refusal
from grail.contract.execution.plain.stored import apply_map_writes
from grail.contract.execution.traced.path_data import describe_execution_path
from grail.contract.language.texts import encode_text_as_number
from grail.contract.pipeline import pooled_compiler
from grail.contract.pooled_app import PooledApp
from grail.errors import InvalidInput, Unsatisfied
from grail.protocol.charms.fact_list import IN, OWN, Fact, Name
from grail.zk.circuit import Field
from reference_models import plain_python
from reference_models.plain_python import (
    FUNCTIONS,
    Book,
    Call,
    Holder,
    Keys,
    Natural,
    Refuses,
    RemovingBook,
    Signed,
    Word,
    Yes,
    is_signed,
    plain,
    run,
)

OTHERS = {"held", "sats", "height", "boxes", "orders", "maps"}
"""What a state has beside fields. An order is like a box; `maps` has dicts of numbers by name."""

LIMIT = 1_000
HEAD = """    coin: Token
    x: U64 = 0
    y: U64 = 0
    t: bool = False
    name: str = "none"
    votes: list[U64] = [0] * 3
    more: list[U64] = [0] * 3
    class Box(Guarded):
        owner: Owner
        n: U64
        marks: list[U64] = [0] * 3
    def part(self, v: U64):
        return v // 3 + self.x
    def older(self, tx, v: U64):
        return tx.height + v % 10
"""
FILES = count()


def twice(value: Any) -> Any:
    return 2 * value


EXPORTED = {name: getattr(grail, name) for name in grail.__all__}


def app_of(source: str) -> type[PooledApp]:
    """An app with this source in its class."""
    text, file = f"class App(PooledApp):\n{source}", f"written{next(FILES)}.py"
    linecache.cache[file] = (len(text), None, text.splitlines(keepends=True), file)
    beside = {**EXPORTED, "grail": grail, "LIMIT": LIMIT, "twice": twice, "__name__": "written"}
    exec(compile(text, file, "exec", dont_inherit=True), beside)
    return beside["App"]


class Result(NamedTuple):
    """What a call comes to, in the numbers that a chain stores.

    - `coins`: the fields of each box, and the units in it. `sats` has the pool's and the boxes'.
    - `paid`: the payments `to=` an owner, as (owner, shares, units, sats).
    - `payouts`: what the owner of each order gets, as (units, sats).
    """

    fields: dict[str, int]
    held: int
    coins: list[tuple[list[int], int]]
    minted: int
    answer: int | None
    sats: list[int]
    paid: list[tuple[int, ...]]
    payouts: list[tuple[int, ...]]
    events: list[tuple[str, dict[str, int]]]
    maps: dict[str, dict[int, int]]


class Refused(NamedTuple):
    """A refusal. It has no line if it is found only after the method, or before its cause."""

    line: int | None


class Compiled:
    """The ways through a method, with their circuits."""

    def __init__(self, source: str, name: str = "go") -> None:
        self.source, self.name = source, name
        self.app = app_of(source)
        pooled_compiler.syntax.check_app(self.app)
        self.layout, self.paths, self.recorders = Layout(self.app), [], {}
        self.found = branches.find_execution_paths(self.layout, name)
        one, paths = Field.constant(1), list[ExecutionPath | FailingPath]()
        for each in self.found:
            if isinstance(each, FailingPath):
                paths.append(each)
                continue
            call, tried = each
            circuit = tried.circuit
            circuit.enforce(one, one, one)
            way = describe_execution_path(self.layout, call, circuit, tried.inputs, name)
            paths.append(way)
            self.paths.append((way, way.program, way.r1cs))
            self.recorders[way.answers] = call.recorder
        self.method = Method(name, True, "", {}, {}, tuple(paths))

    @cached_property
    def max_orders(self) -> int:
        """How many orders one call takes. A branch for each order lowers that limit."""
        return min(call.places.most for call in branches.list_successful_calls(self.found))

    @cached_property
    def plain(self) -> PlainApp:
        return PlainApp(self.app)

    def outcomes(
        self, facts: Mapping[Any, int], private: Mapping[str, int], trees: Sequence[Tree] = ()
    ) -> list[Outcome]:
        """What each way that allows this transaction comes to."""
        runs = [way.run(facts, private, trees) for way, _, _ in self.paths]
        return [outcome for outcome, failed in runs if failed is None]


def agreed(method: Compiled, state: Mapping[str, Any], given: Mapping[str, Any]) -> Any:
    """What all three say of a call, which has to be the same: a `Result`, or `Refused`."""
    circuit = circuit_says(method, state, given)
    try:
        simulated: Any = simulation_says(method, state, given)
    except (InvalidInput, TypeError) as error:  # the compiler has found no misuse
        simulated = error
    others = {
        "the simulation": simulated,
        "plain Python": python_says(method.source, state, given),
    }
    for who, found in others.items():
        both_refuse = isinstance(found, Refused) and isinstance(circuit, Refused)
        if both_refuse and (circuit.line is None or (found.line is None and who == "plain Python")):
            continue
        if found != circuit:
            lines = "\n".join(f"{n} {s}" for n, s in enumerate(method.source.splitlines(), 2))
            said = f"{who} says {found}\nthe circuit says {circuit}"
            raise Differs(f"{said}\n{lines}\n{state}\n{given}")
    return circuit


class Differs(AssertionError):
    """Two ways to run a method disagree."""


def some_state(random: Random) -> dict[str, Any]:
    """The pool's fields, what it holds, the height, and the two boxes that a method may take."""
    numbers = iter(lambda: some_number(random), None)

    def row() -> list[int]:
        return [next(numbers) for _ in range(3)]

    state: dict[str, Any] = {n: next(numbers) for n in ("x", "y", "shares", "held")}
    state |= {"opened": random.randrange(2, 50), "height": random.randrange(1, 1 << 20)}
    state |= {"t": random.random() < 0.5, "name": random.choice(("gold", "none"))}
    boxes = [
        {"serial": serial, "n": next(numbers), "marks": row(), "held": random.randrange(10_000)}
        for serial in (1, 2)
    ]
    for coin in (state, *boxes):
        coin["sats"] = coin["held"] // 3
    boxes = [box | {"owner": "bob"} for box in boxes]
    return state | {"votes": row(), "more": row(), "boxes": boxes}


def _fields(state: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in state.items() if name not in OTHERS}


def _flat(fields: Mapping[str, Any]) -> dict[str, int]:
    """Fields as they are on chain, where each item of a list is one."""
    flat = {}
    for name, value in fields.items():
        if isinstance(value, list):
            flat |= {f"{name}_{i}": _number(each) for i, each in enumerate(value)}
        else:
            flat[name] = _number(value)
    return flat


def _boxes(source: str, state: Mapping[str, Any]) -> list[dict[str, Any]]:
    return state["boxes"] if "p: Box, q: Box" in source else []


BOX = ("serial", "n", "marks_0", "marks_1", "marks_2", "owner")


def by_circuit(method: Compiled, state: Mapping[str, Any], given: Mapping[str, Any]) -> Any:
    """The `Result` of the circuits, or None for a refusal."""
    found = circuit_says(method, state, given)
    return found if isinstance(found, Result) else None


def by_python(source: str, state: Mapping[str, Any], given: Mapping[str, Any]) -> Any:
    """The `Result` of plain Python, or None for a refusal."""
    found = python_says(source, state, given)
    return found if isinstance(found, Result) else None


def circuit_says(
    method: Compiled, state: Mapping[str, Any], given: Mapping[str, Any]
) -> Result | Refused:
    layout, trees = method.layout, list[Tree]()
    facts: dict[Any, int] = {
        Fact(Name.HEIGHT, ()): state["height"],
        Fact(Name.SIGNER, (0,)): _number("alice"),
    }
    pool = dict(state)
    for name, declared in get_maps(method.app).items():
        trees.append(tree := Tree(declared.shape))
        for key, value in state["maps"][name].items():
            tree.put((key,), (value,))
        pool.update(zip(declared.fields, (tree.root, len(tree.entries)), strict=True))
    boxes = [(1, j, box) for j, box in enumerate(_boxes(method.source, state))]
    for kind, j, coin in [(0, 0, pool), *boxes]:
        flat = _flat(_fields(coin))
        for i, (name, _) in enumerate(layout.kinds[kind].fields):
            facts[Fact(Name.STATE, (IN, kind, j, i))] = flat.get(name, 0)
        facts[Fact(Name.UNITS, (IN, kind, j, layout.tokens[0]))] = coin["held"]
        facts[Fact(Name.SATS, (IN, kind, j))] = CARRIER + coin.get("sats", 0)
    rows = [len(orders := state.get("orders", ()))]
    for order in orders:
        rows += [1, CARRIER + order["sats"], 0, order["held"], 0, 0, order["least"]]
    facts |= {(Fact(Name.ROWS, layout.tokens), i): value for i, value in enumerate(rows)}

    private = {name: _number(value) for name, value in given.items()}
    if found := method.outcomes(facts, private, trees):
        assert len(found) == 1, "two ways allow one transaction"
        return _read(method, found[0], state, trees)
    try:
        method.method.follow(facts, private, trees=trees)
    except Unsatisfied as error:
        _, answers, rule = error.ending
        [way] = [each for each in method.method.paths if each.answers == answers]
        # if all that follows a branch refuses, the circuit blames the branch
        is_early = rule is None and way.line != error.line
        return Refused(None if is_early else error.line)
    raise AssertionError("a wallet follows a way that refuses")


def _read(
    method: Compiled, outcome: Outcome, state: Mapping[str, Any], trees: Sequence[Tree]
) -> Result | Refused:
    way, value, coins = outcome.way, outcome.evaluate_terms, []

    def holds(coin: Any) -> tuple[int, int, int]:
        own = sum(value(terms) for ref, terms in coin.units if ref == OWN)
        units = sum(value(terms) for ref, terms in coin.units if ref != OWN)
        return own, units, value(coin.sats) - CARRIER

    for coin in way.coins:
        kind = method.layout.kinds[coin.kind]
        fields = {n: value(t) for (n, _), t in zip(kind.fields, coin.fields, strict=True)}
        assert not any(n >> 64 for name, n in fields.items() if kind.type_of(name) == "u64")
        coins.append((fields, *holds(coin)[1:]))
    payouts = [holds(each)[1:] for each in way.payouts[: len(state.get("orders", ()))]]
    if any(n >> 64 for each in (*coins, *payouts) for n in each[-2:]):
        return Refused(None)  # no chain has such a coin
    for tree in trees:
        for write in (each for each in outcome.writes if each.shape == tree.shape):
            tree.put(write.key, write.new)
        assert coins[0][0][tree.shape.root_field] == tree.root
    events, recorder = [], method.recorders[way.answers]
    for (shape, words), when in zip(recorder.entries, recorder._conditions, strict=True):
        if isinstance(shape, EventShape) and (when is None or value(tuple(when.terms.items()))):
            rest = (value(tuple(word.terms.items())) for word in words)
            parts = {
                c.name: next(rest) << WORD_BITS | next(rest) if c.words == 2 else next(rest)
                for c in shape.columns
            }
            events.append((shape.name, parts))
    return _result(
        state,
        coins,
        minted=outcome.minted,
        answer=None if way.answer is None else value(way.answer),
        paid=[(value(each.to), *holds(each)) for each in way.payments],
        payouts=payouts,
        events=events,
        maps={t.shape.name: {k: n for (k,), (n,) in t.entries.items()} for t in trees},
    )


def _result(
    state: Mapping[str, Any], coins: Sequence[tuple[Mapping[str, int], int, int]], **rest: Any
) -> Result:
    """`coins` has the fields, the units and the sats of the pool, and then of each box."""
    (pool, held, _), *boxes = coins
    return Result(
        fields={name: pool[name] for name in _flat(_fields(state))},
        held=held,
        coins=[([fields[name] for name in BOX], units) for fields, units, _ in boxes],
        sats=[sats for _, _, sats in coins],
        **rest,
    )


def simulation_says(
    method: Compiled, state: Mapping[str, Any], given: Mapping[str, Any]
) -> Result | Refused:
    app = method.plain

    def coin(kind: Any, of: Mapping[str, Any]) -> Coin:
        flat = _flat(_fields(of))
        fields = tuple(flat.get(name, 0) for name in kind.names)
        return Coin(kind.number, fields, (0, of["held"], of.get("sats", 0)))

    arguments: dict[str, Any] = {name: _number(value) for name, value in given.items()}
    for name, box in zip("pq", _boxes(method.source, state), strict=False):
        arguments[name] = coin(app.kinds[1], box)
    arguments["orders"] = [coin(app.escrow, order) for order in state.get("orders", ())]
    before = {each.name: state["maps"][each.name] for each in app.maps}
    try:
        tx = app.run(
            method.name,
            coin(app.kinds[0], state),
            [arguments[name] for name in app.methods[method.name].types],
            [{(k,): (n,) for k, n in each.items()} for each in before.values()],
            height=state["height"],
            sender=_number("alice"),
        )
    except Refusal as refusal:
        return Refused(refusal.place[1])
    assert all(each.kind == ESCROW for each in tx.payouts)
    answer = app.encode_result(tx)
    return _result(
        state,
        [
            (dict(zip(app.kinds[c.kind].names, c.fields, strict=True)), *c.holds[1:])
            for c in tx.after
        ],
        minted=int(tx.minted) - int(tx.burned),
        answer=None if answer is None else answer[1] % native.R,
        paid=[(to, *(n * (at == place) for at in range(3))) for to, place, n in tx.paid],
        payouts=[each.holds[1:] for each in tx.payouts],
        events=[
            (shape.name, {c.name: n for c, n in zip(shape.columns, numbers, strict=True)})
            for shape, numbers in tx.events
        ],
        maps={
            name: {
                k: n for (k,), (n,) in apply_map_writes(each._content, get_map_writes(each)).items()
            }
            for name, each in zip(before, tx.maps, strict=True)
        },
    )


def _number(value: Any) -> int:
    """The field element that stands for a value."""
    if isinstance(value, str):
        return encode_text_as_number(value)
    signed = isinstance(value, Signed) or (isinstance(value, Natural | int) and is_signed(value))
    return (int(plain(value)) + 2**63 * signed) % native.R


def python_says(
    source: str, state: Mapping[str, Any], given: Mapping[str, Any]
) -> Result | Refused:
    def holder(coin: Mapping[str, Any]) -> Holder:
        fields = {name: _wrapped(value) for name, value in _fields(coin).items()}
        holds = {"coin": coin["held"], "sats": coin.get("sats", 0)}
        return Holder({**fields, "coin": "coin"}, holds)

    def left(coin: Holder, names: Any) -> tuple[dict[str, int], int, int]:
        fields = _flat({name: vars(coin)[name] for name in names})
        return fields, coin.units["coin"], coin.units["sats"]

    pool, boxes = holder(state), [*map(holder, _boxes(source, state))]
    orders = [*map(holder, state.get("orders", ()))]
    books = RemovingBook if "removes=True" in source else Book
    maps = {
        name: (Keys if f"{name}: Set" in source else books)(entries)
        for name, entries in state.get("maps", {}).items()
    }
    vars(pool).update(maps)
    tx = Call(pool, Natural(state["height"]), coins=[*boxes], orders=orders)
    values = {name: _wrapped(value) for name, value in given.items()}
    values |= dict(zip("pq", boxes, strict=False)) | ({"orders": [*orders]} if orders else {})
    try:
        answer = run(source, "go", pool, tx, values)
        coins = [left(box, ("serial", "n", "marks", "owner")) for box in tx.coins]
        return _result(
            state,
            [left(pool, _fields(state)), *coins],
            minted=tx.made,
            answer=None if answer is None else _number(answer),
            paid=[
                (_number(to), *(n * (token == each) for each in ("shares", "coin", "sats")))
                for to, token, n in tx.paid
            ],
            payouts=[left(order, ())[1:] for order in orders],
            events=[(name, _flat(parts)) for name, parts in tx.events],
            maps={name: each.entries for name, each in maps.items()},
        )
    except Refuses as refusal:
        steps = [*traceback.walk_tb((refusal.__cause__ or refusal).__traceback__)][1:]
        lines = [n for frame, n in steps if frame.f_globals is not vars(plain_python)]
        return Refused(lines[-1] if lines else None)


def _wrapped(value: Any) -> Any:
    if isinstance(value, list):
        return [*map(_wrapped, value)]
    if isinstance(value, str):
        return Word(value)
    if isinstance(value, bool):
        return Yes(value)
    return Natural(int(value), signed=isinstance(value, Signed))


def some_number(random: Random) -> int:
    """0, 1, limits, and anything."""
    if random.random() < 0.7:
        return random.choice((0, 1, 2, 3, 5, 7, 10, 99, 100, 2**16, 2**32, 2**63, 2**64 - 1))
    return random.randrange(1 << random.choice((3, 8, 33, 64)))


FUNCTIONS |= {"LIMIT": LIMIT, "twice": twice}
