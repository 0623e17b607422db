"""Fields that name other apps, in a circuit: `tx.call(self.pool.swap(..))`, `self.pool.fee`.

The caller's circuit runs the callee's method too, on the callee's facts, which the operators
compute for it (the fact `call`). It then requires that the callee's outputs are what that run
gives. This binds the action, the arguments, the result and the payments, and needs nothing of the
callee's own circuit. A read gets the other app's pool as the transaction finds it (fact `read`).

So a read would miss an earlier call of that app, which may have been made at any depth. If such a
call may have changed what is read, the method branches on whether it went to the same app. A read
of the method's own then sees the call's result. A callee's read is fixed by the callee's circuit,
so the caller requires that it has the value which the call has left.
"""
# ruff: noqa: SLF001 -- the public names of these classes belong to the app's author

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import zip_longest
from typing import Any, NamedTuple, NoReturn, cast

from grail.contract.abi.results import mapped
from grail.contract.bytes32.halves import high_fields, input_names
from grail.contract.bytes32.traced import Split, read_argument
from grail.contract.call import STATE, checked_result
from grail.contract.declarations.list_parameters import ListType, length_input
from grail.contract.declarations.methods import getter_of
from grail.contract.description import Description, ExecutionPath
from grail.contract.forms.containers import raw
from grail.contract.forms.packed import unpacked
from grail.contract.forms.passing import incoming
from grail.contract.functions.text_length import as_len
from grail.contract.held import (
    CARRIER,
    FIELD_CLASSES,
    SATS,
    Held,
    Layout,
    Pooled,
    Sats,
    actions_of,
    apps_of,
    coins_of,
    fields_of,
    is_static,
    maps_of,
    own_tokens_of,
    questions_of,
    several_of,
    stored_types,
    units_of,
)
from grail.contract.language.edition import Correction
from grail.contract.language.running import fork, guard
from grail.contract.merging.numbers import settled
from grail.contract.merging.plan import Plan
from grail.contract.other_apps import reads, rules
from grail.contract.other_apps.links import Links, Use, prefix
from grail.contract.other_apps.reads import Fields, OtherList, OtherMap
from grail.contract.other_apps.rules import Pending
from grail.contract.own_tokens.fields import supply_field
from grail.contract.reflection import traced_code
from grail.contract.traced.call import ANSWERS, Facts, RefusedHere, TracedCall
from grail.contract.traced.changes import Changes, elements
from grail.contract.traced.settling import released, settle
from grail.contract.values import U64, Condition, Id, Token, misused
from grail.protocol.charms.app import TOKEN
from grail.protocol.charms.fact_list import (
    IN,
    OUT,
    OWN,
    Action,
    Fact,
    FieldRef,
    Name,
    pool_facts,
    width,
)
from grail.zk import location
from grail.zk.circuit import Circuit, Field, enforce_zero, existing_circuit
from grail.zk.gadgets.bits import equal

ZERO = Field.constant(0)


@dataclass(frozen=True)
class Compiled:
    """The class of an app field, compiled."""

    layout: Layout
    description: Description
    others: Mapping[str, Compiled] = field(default_factory=dict)
    """The classes of its own app fields."""

    @property
    def mints(self) -> bool:
        """Whether an action changes the supply of the app's own token."""
        actions = self.description.compiled.bundle.actions.values()
        return any(TOKEN in each.changes for each in actions)


# ---------------------------------------------------------------------- the other app's facts


class _Called:
    """The facts of a callee: the elements of the caller's fact `call`, and the arguments."""

    def __init__(self, outer: Facts, at: int, callee: Description, given: dict[str, Field]) -> None:
        self._outer, self._at, self._given = outer, at, given
        self._action: Action | None = None
        self._facts: dict[Fact, Sequence[Field]] = {}
        # A trial does not know the callee's execution path yet, and declares no facts.
        for link, count in getattr(outer, "widths", tuple)():
            if link.number == Name.CALL and link.args[0] == at:
                self._action = callee.compiled.bundle.actions[link.args[3]]
                left = iter(outer.parts(link, count))
                self._facts = {fact: [next(left) for _ in range(n)] for fact, n in self.widths()}

    def widths(self) -> list[tuple[Fact, int]]:
        action = self._action
        return [] if action is None else [(fact, width(fact, action)) for fact in action.facts]

    def fact(self, fact: Fact, /) -> Field:
        return self.parts(fact, 1)[0]

    def parts(self, fact: Fact, count: int, _: int = 0, /) -> Sequence[Field]:
        if self._action is None and fact not in self._facts:
            self._facts[fact] = self._outer.parts(Fact(Name.CALL, (self._at, str(fact))), count)
        return self._facts[fact]

    def private_field(self, name: str, /) -> Field:
        if name in self._given:
            return self._given[name]
        return self._outer.private_field(prefix(self._at, called=True) + name)


class _Read:
    """The facts of an app that is read: its pool."""

    def __init__(self, outer: Facts, at: int, elements: Mapping[Fact, Field]) -> None:
        self._outer, self._at, self._elements = outer, at, elements

    def fact(self, fact: Fact, /) -> Field:
        if fact not in self._elements:
            rules.beyond_a_read("the sender")
        return self._elements[fact]

    def parts(self, *_: object) -> NoReturn:
        rules.beyond_a_read("a third app")

    def private_field(self, name: str, /) -> Field:
        return self._outer.private_field(prefix(self._at, called=False) + name)


class _Inner(TracedCall):
    """A run of another app's method. Each of its branches is also a branch of the caller."""

    changes: Changes
    """What the action does to the pool and to the coins that it takes."""
    given: Mapping[str, object]

    def __init__(
        self, outer: TracedCall, layout: Layout, facts: Facts, lengths: Mapping[str, int]
    ) -> None:
        super().__init__(layout, facts, trial=outer._trial)
        self._outer, self.lengths = outer, dict(lengths)
        self.merged = outer.merged
        self.left_out, self.spans, self.proves = outer.left_out, outer.spans, outer.proves

    def _arguments(self, method: Callable[..., object]) -> dict[str, object]:
        known = len(self.ever)
        given = self.given = super()._arguments(method)
        self.changes = Changes(self.pool, self.ever[known:])
        return given

    def _plan_of(self, name: str) -> Plan | None:
        # An action must go the way of one of its own circuits. A read has no such circuit.
        return self._outer.plan if name == STATE else super()._plan_of(name)

    def _settled(self, result: object) -> object:
        return result

    def _height(self) -> U64:
        return self._outer._height()

    def _decide(self, condition: Condition) -> bool:
        if condition.answer is None:
            fork("a condition inside a function of Python or the SDK")
        if condition.answer is None:
            self.went.append(self._outer._decide(condition))
        return bool(condition.answer)

    def _list(self, name: str, of: ListType) -> list[object]:
        length, private = self.lengths[name], self._facts.private_field
        self.went += [*[False] * of.lengths.index(length), True]
        return of.made(of.input_names(name, length), partial(read_argument, private=private))


# ---------------------------------------------------------------------- what a method sees


def _foreign(value: Any) -> Any:
    """Return a value for use in another app, where a token's field has no meaning."""
    return Token(value.field) if isinstance(value, Token) else value


def _map(field: str, name: str, look: reads.Look) -> OtherMap:
    return OtherMap(field, name, lambda use: _foreign(look(use)))


class _ThirdApp:
    """An app field of another app. Only its token is known."""

    def __init__(self, field: str, app: type[Pooled], other: OtherApp) -> None:
        self._field, self._app, self._token = field, app, _foreign(other._token)

    def __getattr__(self, name: str) -> Token:
        if not reads.means_shares(self._field, self._app, name):
            rules.beyond_a_read("a third app")
        return cast(Token, self._token)


class OtherCoin:
    """A coin of another app as an argument. Its fields are proven when that app takes it."""

    _name: str
    _held: type[Held]
    _field: str
    _private: Callable[[str], Field]
    _seen: dict[str, Field]
    _read_at: tuple[str, int]
    _is_passed = False
    _taken: tuple[Changes, Held] | None = None
    """Once the app has been called: what its action did, and the coin as that has left it."""

    def __init__(self, name: str, held: type[Held], field: str, facts: Facts) -> None:
        private = facts.private_field
        vars(self).update(_name=name, _held=held, _field=field, _private=private, _seen={})

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return reads.as_read(self._held, name, self._flat(name))

    def _flat(self, name: str) -> Any:
        if name in several_of(self._held):
            return self._list(name)
        if name not in fields_of(self._held):
            fields = ", ".join(fields_of(self._held))
            misused(f"{self._name}.{name} is no field of this coin", f"read one of: {fields}")
        if changed := self._changed(name):
            return _foreign(raw(changed[1], name))
        vars(self).setdefault("_read_at", location.app_line())
        if issubclass(type_ := fields_of(self._held)[name], Split):
            return type_.of(*map(self._stored, (*high_fields(name, type_.COUNT), name)))
        return type_.read(self._stored(name))

    def _changed(self, name: str) -> tuple[Changes, Held] | None:
        taken = self._taken
        return taken if taken and taken[0].of_field(taken[1], name) else None

    def _list(self, name: str) -> OtherList:
        items = [getattr(self, item) for item in several_of(self._held)[name].names]
        was_taken = self._taken is not None

        def look(use: Callable[[Any], Any]) -> Any:
            changed = None if was_taken else self._changed(name)
            return use(map(_foreign, changed[0].first_list(changed[1], name)) if changed else items)

        return OtherList(items, look)

    def _stored(self, name: str) -> Field:
        if not self._is_passed:
            fork("a read of another app's coin")
        if name not in self._seen:
            self._seen[name] = self._private(f"{self._name}.{name}")
        return self._seen[name]

    def __setattr__(self, name: str, _: object) -> NoReturn:
        rules.read_only(self._name, name)


Changed = Callable[[Changes], bool]
"""Says whether a call may have changed what is read."""


class _Seen(NamedTuple):
    """A read of an app as the transaction finds it. `read` repeats it on another run."""

    what: str
    changed: Changed
    read: Callable[[_Inner], Any]
    elements: list[object]
    when: Field | None = None


@dataclass(eq=False)
class _Field:
    """An app field in one run of a method, with the read and the call of that app."""

    call: TracedCall
    name: str
    token: Token
    other: Compiled
    pending: list[Pending] = field(default_factory=list)
    read: tuple[Fact, _Inner] | None = None
    called: tuple[Fact, _Inner, Use] | None = None
    coins: list[tuple[OtherCoin, int, int]] = field(default_factory=list)
    """The coins that the callee took, each with its kind and its number among that kind."""
    seen: list[_Seen] = field(default_factory=list)

    @property
    def at(self) -> int:
        return cast(FieldRef, self.token.ref).field

    @property
    def apps(self) -> OtherApps:
        return cast(OtherApps, self.call.others)

    @property
    def circuit(self) -> Circuit:
        return existing_circuit(self.token.field)

    def span(self, what: str) -> AbstractContextManager[object]:
        return spanned(self.call, self.circuit, f"{self.name}.{what}")

    def current(self) -> _Inner:
        """Return the run of the method's own call of the app, or else that of a read."""
        if self.called is not None:
            return self.called[1]
        if self.read is None:
            fork("the first read of another app")
            if self.call._deploys:
                rules.read_in_start()
            bundle, outer = self.other.description.compiled.bundle, self.call._facts
            facts = pool_facts(bundle.kinds[0])
            link = Fact(Name.READ, (self.at, bundle.class_id, len(facts)))
            given = dict(zip(facts, outer.parts(link, len(facts)), strict=True))
            run = _Inner(self.call, self.other.layout, _Read(outer, self.at, given), {})
            with self.span("before"):
                run.run(STATE)
            self.read = link, run
        return self.read[1]

    def newest(self, changed: Changed) -> _Inner:
        """Return the run that has the present value of something."""
        return (None if self.called else self.apps.last_call(self, changed)) or self.current()

    def look(self, run: _Inner, what: str, changed: Changed, read: Callable[[_Inner], Any]) -> Any:
        """Read something of a run. A caller compares it with its own earlier calls."""
        value = read(run)
        if self.read is not None and run is self.read[1]:
            what = f"{self.other.description.name}.{what}"
            self.seen.append(_Seen(what, changed, read, elements(settled(value)), guard()))
        return value

    def value(self, name: str) -> Any:
        """Return a field, a list or a map of the other app."""
        return reads.as_read(self.other.layout.app, name, self._flat(name))

    def _flat(self, name: str) -> Any:
        app = self.other.layout.app
        if name not in fields_of(app) and name not in maps_of(app) and name not in several_of(app):
            rules.unknown(app, name)
        if name in _other_apps(app):
            other = vars(self.current().pool)[name]
            return _ThirdApp(f"{self.name}.{name}", apps_of(app)[name], other)

        def changed(changes: Changes) -> bool:
            return changes.of_field(changes.pool, name)

        def now(run: _Inner) -> Any:
            return raw(run.pool, name)

        named = self.newest(changed)
        if name not in maps_of(app) and name not in several_of(app):
            return _foreign(self.look(named, name, changed, now))

        def look(use: Callable[[Any], Any]) -> Any:
            if name in maps_of(app):
                fork("a read of another app's map")
            later = self.apps.last_call(self, changed)
            if later is None or later is named:
                return self.look(named, name, changed, lambda run: use(now(run)))
            is_map = name in maps_of(app)
            return use(now(later) if is_map else later.changes.first_list(later.pool, name))

        if name in maps_of(app):
            return _map(self.name, name, look)
        return OtherList(now(named), lambda use: look(lambda items: use(map(_foreign, items))))

    def holds(self, token: Token | Sats) -> Any:
        """Return how many units of a token, or how many sats, the other app's pool holds."""

        def changed(changes: Changes) -> bool:
            return changes.of_holdings(sats=isinstance(token, Sats))

        def read(run: _Inner) -> Any:
            wanted = token
            if isinstance(token, Token):
                if token.field is self.token.field:
                    return units_of(run.pool)[OWN]
                own = (each for each in vars(run.pool).values() if isinstance(each, Token))
                wanted = next((each for each in own if each.field is token.field), _foreign(token))
            with run.entered():
                return run.pool.holds(wanted)

        fork("a read of what another app holds")
        return self.look(self.newest(changed), "holds(..)", changed, read)

    def ask(self, name: str, /, *given: object, **named: object) -> Any:
        """Return the answer to a question."""
        fork("a question to another app")
        run = self.newest(Changes.of_pool)
        app = self.other.layout.app
        bound = {} if getter_of(app, name) else rules.bound(app, name, given, named)
        asked = partial(self._answer, name, bound)
        return incoming(self.look(run, f"{name}(..)", Changes.of_pool, asked))

    def _answer(self, name: str, given: Mapping[str, tuple[Any, Any]], run: _Inner) -> Any:
        """Run a question on a copy of a run's pool, since it may assign fields."""
        app = self.other.layout.app
        arguments: dict[str, Any] = {}
        for each, (hint, value) in given.items():
            if coins_of(hint):
                rules.beyond_a_read("a coin")
            is_list = isinstance(hint, ListType)
            arguments[each] = (
                hint.made(self._rows(each, hint, value), lambda _, n: unpacked(n, is_argument=True))
                if is_list
                else unpacked(FIELD_CLASSES[hint].assigned(_foreign(value)), is_argument=True)
            )
        pool, was = object.__new__(app), vars(run.pool)
        vars(pool).update({each: was[each] for each in (*fields_of(app), "_units")})
        for each in maps_of(app):
            vars(pool)[each] = _map(self.name, each, partial(_applied, was[each]))
        for each, third in _other_apps(app).items():
            vars(pool)[each] = _ThirdApp(each, third, was[each])
        method = getter_of(app, name) or getattr(app, name)
        own_code = traced_code.installed(run._layout)
        with self.span(name), run.entered(), as_len(run._layout), own_code:
            answer = run.invoke(
                self.call.plan, method, *[pool][is_static(app, name) :], **arguments
            )
            return mapped(checked_result(answer, ANSWERS, method, run), _foreign)

    def _rows(self, name: str, of: ListType, value: Any) -> list[list[Any]]:
        """Return the items of a list argument, each as its values with their declared types."""
        rows = [of.cells(item) for item in value]
        if len(rows) not in of.lengths or any(len(row) != len(of.parts) for row in rows):
            misused(
                f"{self.name}: {name} has {len(rows)} items, expected a {of}", "pass such a list"
            )
        return [
            [t.assigned(_foreign(v)) for t, v in zip(of.parts, row, strict=True)] for row in rows
        ]

    def action(self, name: str, /, *given: object, **named: object) -> Pending:
        """Return an action with its arguments, for `tx.call`."""
        fork("tx.call")
        arguments = rules.bound(self.other.layout.app, name, given, named)
        self.pending.append(Pending(self.name, name, arguments, location.app_line()))
        return self.pending[-1]

    def carry_out(self, pending: Pending) -> object:
        """Run the callee's action, and return its result."""
        if self.called is not None:
            rules.called_twice(self.name)
        self.pending.remove(pending)
        name, described = pending.name, self.other.description
        values, lengths = self._passed(pending)
        # Each argument gets a wire of its own. With a constant, the method could skip a branch,
        # and would then not go the way of any of the callee's circuits.
        inputs = (pair for each in values.items() for pair in _elements(*each))
        given = {n: self.circuit.materialise(each).named(n) for n, each in inputs}
        facts = _Called(self.call._facts, self.at, described, given)
        run = _Inner(self.call, self.other.layout, facts, lengths)
        with self.span(name):
            run.run(name)
        for each, (hint, price) in pending.given.items():
            if rules.takes_price(hint):
                price.passed_on(run.given[each])
        [way] = [each for each in described.method(name).ways if each.answers == tuple(run.went)]
        bundle = described.compiled.bundle
        action = bundle.action(cast(ExecutionPath, way).action)
        count = sum(width(fact, action) for fact in action.facts)
        link = Fact(Name.CALL, (self.at, bundle.class_id, count, action.number))
        given |= {length_input(each): Field.constant(n) for each, n in lengths.items()}
        arguments = tuple((n, tuple(wire.terms.items())) for n, wire in given.items())
        coins = tuple(coin._name for coin, _, _ in self.coins)
        self.apps.check_reads(self.name, run)
        self.called = link, run, Use((self.at,), name, arguments, coins)
        if Correction.FRESH_READS.applies:
            for (coin, _, _), taken in zip(self.coins, run.changes.coins, strict=True):
                vars(coin)["_taken"] = run.changes, taken
        if self.name in own_tokens_of(self.call._layout.app):  # the sender gets or gives the units
            ref = cast(FieldRef, self.token.ref)
            self.call.gained[ref] = released(run, OWN) + self.call.gained.get(ref, ZERO)
        else:
            settle(self.call, run, self.token, self.name)
        return incoming(mapped(run.answer, _foreign))

    def _passed(self, pending: Pending) -> tuple[dict[str, Any], dict[str, int]]:
        """Return the values by the names of the callee's inputs, and the lengths of its lists."""
        values: dict[str, Any] = {}
        lengths: dict[str, int] = {}
        for name, (hint, value) in pending.given.items():
            if isinstance(hint, ListType):
                rows = self._rows(name, hint, value)
                lengths[name] = len(rows)
                for names, row in zip(hint.input_names(name, len(rows)), rows, strict=True):
                    values |= zip(names, row, strict=True)
            elif classes := coins_of(hint):
                coins = value if isinstance(value, tuple | list) else [value]
                if len(coins) != len(classes):
                    rules.wrong_coin(self.name, name, classes[0].__name__)
                for coin, held in zip(coins, classes, strict=True):
                    self._pass(name, coin, held)
            elif rules.takes_price(hint):
                rules.check_price(self.name, name, hint, value)
                values |= {f"{name}.{part}": Id(each) for part, each in value.inputs.items()}
            else:
                values[name] = FIELD_CLASSES[hint].assigned(_foreign(value))
        return values, lengths

    def _pass(self, name: str, coin: object, held: type[Held]) -> None:
        if not isinstance(coin, OtherCoin) or coin._is_passed or coin._held is not held:
            rules.wrong_coin(self.name, name, held.__name__)
        if coin._field != self.name:
            rules.wrong_coin(self.name, name, held.__name__)
        vars(coin)["_is_passed"] = True
        kind = self.other.layout.number(held)
        self.coins.append((coin, kind, sum(kind == each for _, each, _ in self.coins)))


def spanned(call: TracedCall, circuit: Circuit, what: str) -> AbstractContextManager[object]:
    """Record the range of another app's code. The caller need not use its comparisons."""
    one = Field.constant(1)
    first, compared = len(circuit.constraints), len(circuit.comparisons)
    with circuit.statement(what):
        circuit.enforce(one, one, one)

    def end() -> None:
        call.spans.append((first, len(circuit.constraints)))
        del circuit.comparisons[compared:]

    stack = ExitStack()  # in a generator, the first constraint would get a line of contextlib
    stack.callback(end)
    return stack


def _other_apps(app: type[Pooled]) -> dict[str, type[Pooled]]:
    """Return the app fields that a method sees as apps. It sees an own token as a token."""
    return {name: of for name, of in apps_of(app).items() if name not in own_tokens_of(app)}


def _elements(name: str, value: Any) -> Iterable[tuple[str, Field]]:
    """Return the private inputs of an argument."""
    if isinstance(value, Split):
        return zip(input_names(name, value.COUNT), value.pieces, strict=True)
    return [(name, value.element)]


def _applied(entries: object, use: Callable[[Any], Any]) -> Any:
    return use(entries)


class OtherApp:
    """The value of an app field: the fields, questions and actions of that app, and its `token`."""

    _of: _Field
    _token: Token

    def __init__(self, of: _Field) -> None:
        vars(self).update(_of=of, _token=of.token, holds=of.holds)

    def _as_app(self) -> tuple[type, Token]:
        return self._of.other.layout.app, self._token

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        of, app = self._of, self._of.other.layout.app
        if reads.means_shares(of.name, app, name, mints=of.other.mints):
            return of.token
        if name == "state" and not reads.has_member(app, name):
            return Fields(of.value)
        if name in actions_of(app):
            return partial(of.action, name)
        if getter_of(app, name):
            return of.ask(name)
        if name in questions_of(app):
            return partial(of.ask, name)
        if name in fields_of(app) or name in maps_of(app) or name in several_of(app):
            return of.value(name)
        if not isinstance(constant := getattr(app, name, None), int | str | tuple):
            rules.unknown(app, name)
        return constant

    def __setattr__(self, name: str, _: object) -> NoReturn:
        rules.read_only(self._of.name, name)

    def __repr__(self) -> str:
        return f"the app {self._of.name}"


# ---------------------------------------------------------------------- for the compiler

Equation = tuple[Field, Field, str]
"""A fact of a callee, the value that it must have, and the message of that constraint."""


class OtherApps:
    """All app fields of one run. It puts an `OtherApp` into each of these fields of the pool."""

    def __init__(self, compiled: Mapping[str, Compiled], call: TracedCall) -> None:
        pool, self._call = vars(call.pool), call
        named = compiled.items()
        self._fields = {name: _Field(call, name, pool[name], other) for name, other in named}
        self._coins: list[OtherCoin] = []
        self._same: dict[tuple[_Field, _Field], bool] = {}
        app = call._layout.app
        self._supplies = {name: pool[supply_field(name)].element for name in own_tokens_of(app)}
        pool.update({name: OtherApp(self._fields[name]) for name in _other_apps(app)})

    def coin(self, name: str, held: type[Held], of: str) -> OtherCoin:
        """Return the argument `name`, a coin of the app that the field `of` names."""
        self._coins.append(OtherCoin(name, held, of, self._call._facts))
        return self._coins[-1]

    def carry_out(self, action: object) -> object:
        """Run another app's action, and return its result."""
        of = self._fields.get(action.field) if isinstance(action, Pending) else None
        if of is None or not isinstance(action, Pending):
            rules.not_an_action()
        if action not in of.pending:
            rules.called_twice(of.name)
        return of.carry_out(action)

    def _all_fields(self) -> Iterator[_Field]:
        """Yield the app fields of this run, and of the calls that have ended, at all depths."""
        for of in self._fields.values():
            yield of
            if of.called is not None and (others := of.called[1].others) is not None:
                yield from cast(OtherApps, others)._all_fields()

    def last_call(self, of: _Field, changed: Changed) -> _Inner | None:
        """Return the run of an earlier call of a field's app, if it may have changed something.

        If the call went through another field of that class, this is a branch of the method.
        """
        if not Correction.FRESH_READS.applies:
            return None
        about = of.other.description.compiled.bundle.about
        for each in self._all_fields():
            if each.called is None or each.other.description.compiled.bundle.about != about:
                continue
            if changed(each.called[1].changes) and (each is of or self._is_same(of, each)):
                return each.called[1]
        return None

    def _is_same(self, one: _Field, other: _Field) -> bool:
        if one.call is other.call:  # a deploy proves that an app's tokens differ
            return False
        if (one, other) not in self._same:
            with one.circuit.statement(reads.SAME_APP):
                is_same = Condition(equal(one.token.field, other.token.field))
            self._same[one, other] = self._call._decide(is_same)
        return self._same[one, other]

    def check_reads(self, callee: str, run: _Inner) -> None:
        """Require that a callee and its callees have read nothing that earlier calls changed."""
        for of in cast(OtherApps, run.others)._all_fields() if run.others else ():
            for what, changed, read, seen, when in of.seen:
                if (earlier := self.last_call(of, changed)) is None:
                    continue
                message = reads.STALE.format(callee=callee, what=what)
                now = elements(settled(read(earlier)))
                for got, expected in zip_longest(seen, now):
                    if isinstance(got, Field) and isinstance(expected, Field):
                        enforce_zero((got - expected) * (1 if when is None else when), message)
                    elif type(got) is not type(expected) or got != expected:
                        raise RefusedHere(message, *location.app_line())

    def finish(self) -> None:
        """Prove the fields of passed coins. Raises `InvalidInput` for what the method left open.

        First, each minter whose token's supply may have changed is called.
        """
        for name, before in self._supplies.items():
            supply, minter = vars(self._call.pool)[supply_field(name)], self._fields[name]
            if supply.element.terms != before.terms:
                minter.carry_out(minter.action("set_supply", supply))
        for of in self._fields.values():
            for each in of.pending:
                rules.never_called(each)
            for coin, kind, j in of.coins if of.called else ():
                run, names = cast(Any, of.called)[1], [*stored_types(coin._held)]
                for name, given in coin._seen.items():
                    taken = run.fact(Name.STATE, IN, kind, j, names.index(name))
                    given.assert_equal(taken, f"{of.name} takes another coin as {coin._name}")
        for coin in self._coins:
            if coin._seen and not coin._is_passed:
                rules.coin_not_passed(coin._name, coin._read_at)

    def facts(self) -> list[Fact]:
        """Return the facts `call` and `read` that the run needs."""
        return [each[0] for of in self._fields.values() for each in (of.read, of.called) if each]

    def only_read(self) -> list[str]:
        """Return the fields whose apps the run reads, but does not call."""
        return [name for name, of in self._fields.items() if of.read and not of.called]

    def links(self) -> Links:
        """Return the calls and reads at all depths, for the app's description."""
        return Links(tuple(self._uses()), tuple(self._call.spans))

    def _uses(self) -> Iterator[Use]:
        for of in self._fields.values():
            if of.read is not None:
                yield Use((of.at,), accesses=tuple(of.read[1].recorder.accesses))
            if of.called is not None:
                _, run, use = of.called
                yield replace(use, accesses=tuple(run.recorder.accesses))
                for each in run.others.links().uses if run.others else ():
                    yield Use((of.at, *each.route), each.method, accesses=each.accesses)

    def outcomes(self) -> Iterator[Equation]:
        """Yield the equations that make each callee do exactly what the caller's run computed.

        A callee's own proof ties the outcome of its callees to other arguments, which are private.
        So the equations cover the callees at every depth.
        """
        for of in self._fields.values():
            if of.called is None:
                continue
            _, run, use = of.called
            yield from equations(run, run._facts, f"{of.name}.{use.method} does another thing")


def equations(run: TracedCall, facts: Any, message: str) -> Iterator[Equation]:
    """Yield the equations between the facts of a callee's action, and a run of that action."""
    for fact, value in run.outcome():
        yield facts.fact(fact), value, message
    if run.changes_supply:
        before, after = (facts.fact(Fact(Name.SUPPLY, (side, OWN))) for side in (IN, OUT))
        yield after - before, run.minted.element - run.burned.element, message
    for fact, count in facts.widths():
        if fact.number == Name.PAY:
            to, units = run.paid[cast(int, fact.args[0])]
            script, sats, *paid = facts.parts(fact, count)
            yield script, to.field, message
            yield sats, (units[SATS].element if SATS in units else ZERO) + CARRIER, message
            listed = dict(zip(fact.refs, paid, strict=True))
            for ref, amount in run.tokens.counted(units, listed).items():
                yield listed[ref], ZERO if amount is None else amount.element, message
    yield from run.others.outcomes() if run.others else ()
