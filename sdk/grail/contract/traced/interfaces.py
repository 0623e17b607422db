"""Calls through an interface, `tx.deploy`, and external actions, in a circuit.

A method computes with private inputs for what an unknown callee returns and moves, and for a
child's id. A wallet finds them by running the other app. After the method's own constraints,
`OpenApps.outcomes` ties each of them to the facts `invoke` and `created`.
"""
# ruff: noqa: SLF001 -- the public names of a run belong to the app's author

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import combinations
from typing import Any, cast

from grail.contract.any_token.refusals import ADDED_TO_PAYMENT
from grail.contract.any_token.traced import is_same
from grail.contract.bytes32.traced import Split
from grail.contract.call import DEPLOY
from grail.contract.declarations.app_values import AppId, app_type
from grail.contract.held import SATS, FieldClass, Pooled
from grail.contract.interfaces import rules
from grail.contract.interfaces.rules import Invoking
from grail.contract.interfaces.signatures import Signature
from grail.contract.language.edition import Correction
from grail.contract.language.running import fork
from grail.contract.other_apps import rules as other_apps
from grail.contract.other_apps.links import SALT, Child, Invoke, Links, Terms, signature_number
from grail.contract.own_tokens import identity
from grail.contract.traced.call import Facts, TracedCall
from grail.contract.traced.other_apps import (
    Compiled,
    Equation,
    OtherApps,
    _elements,
    _foreign,
    _Inner,
    equations,
    spanned,
)
from grail.contract.traced.settling import ZERO, Flow, receive, settle
from grail.contract.values import Number, Token, misused
from grail.protocol.charms.fact_list import EXTERNAL_ARGS, Action, Fact, Name, width
from grail.zk.circuit import Circuit, Field, existing_circuit
from grail.zk.gadgets import wide
from grail.zk.gadgets.poseidon import poseidon

_ROOM = 72
"""Bits of an amount's distance from its bound. A transaction moves less than 2^71 of a token."""


@dataclass(frozen=True)
class _Invoked:
    """A call through an interface. `hashed` has the salt, the arguments and the results."""

    data: Invoke
    app: Field
    hashed: Sequence[Field]
    sats: Field
    flows: Sequence[Flow]


class _Facts:
    """The facts of a child's action, once the factory's run has ended."""

    def __init__(self, action: Action, elements: Sequence[Field]) -> None:
        left = iter(elements)
        self._all = {f: [next(left) for _ in range(width(f, action))] for f in action.facts}

    def widths(self) -> list[tuple[Fact, int]]:
        return [(fact, len(elements)) for fact, elements in self._all.items()]

    def fact(self, fact: Fact, /) -> Field:
        return self._all[fact][0]

    def parts(self, fact: Fact, *_: int) -> Sequence[Field]:
        return self._all[fact]


@dataclass(frozen=True)
class _Given:
    """What a child's `start` reads: the wires that the factory gives, by name."""

    wires: Mapping[str, Field]
    fields: Sequence[str]
    outer: Callable[[str], Field]

    def fact(self, fact: Fact, /) -> Field:
        is_field = fact.number == Name.STATE
        return self.wires[self.fields[cast(int, fact.args[3])] if is_field else fact.number.name]

    def private_field(self, name: str, /) -> Field:
        return self.wires[name] if name in self.wires else self.outer(name)


class _Starting(_Inner):
    """A run of a child's `start`."""

    def _field(self, type_: FieldClass, name: str, port: tuple[int, int, int], at: int) -> object:
        if issubclass(type_, Split):
            return type_._from_inputs(name, self._facts.private_field)
        return super()._field(type_, name, port, at)


@dataclass(frozen=True)
class Created:
    """A `tx.deploy`, with the run of the child's `start` and the action that this run is."""

    data: Child
    of: Compiled
    run: TracedCall
    action: Action
    token: Field
    owner: Field


class OpenApps(OtherApps):
    """The app fields of one run, and the apps that it calls through an interface or deploys."""

    def __init__(
        self,
        compiled: Mapping[str, Compiled],
        children: Mapping[type[Pooled], Compiled],
        call: TracedCall,
    ) -> None:
        super().__init__(compiled, call)
        self._children, self._pending = children, list[Invoking]()
        self.invoked: list[_Invoked] = []
        self.created: dict[type[Pooled], Created] = {}
        self._offered: tuple[Signature, Sequence[Field]] | None = None
        self.fixes_open_amounts = False

    @property
    def _circuit(self) -> Circuit:
        return existing_circuit(*(f for f in self._call._known.values() if isinstance(f, Field)))

    def _wires(self, given: Mapping[str, tuple[Any, Any]]) -> dict[str, Field]:
        """Return a wire for each element of these values, converted to their declared types."""
        values = ((name, type_.assigned(_foreign(value))) for name, (type_, value) in given.items())
        pairs = [pair for each in values for pair in _elements(*each)]
        return {name: self._circuit.materialise(each).named(name) for name, each in pairs}

    # ---- the caller's side

    def action(self, app: AppId, name: str) -> Callable[..., Invoking]:
        """Return an action of an app value, ready for its arguments."""

        def given(*values: object, **named: object) -> Invoking:
            fork("tx.call")
            self._pending.append(made := Invoking.of(app, name, values, named))
            made.hashed = self._call.tokens.hashed
            return made

        return given

    def invoke(self, action: object, pay: object, get: object) -> object:
        """Call an action of an app value within bounds, and return its result."""
        if not any(action is each for each in self._pending):
            other_apps.not_an_action()
        pending, call = cast(Invoking, action), self._call
        self._pending.remove(pending)
        signature, what, bounds = pending.signature, pending.written, rules.bounds(pay, get)
        types = signature.parameters.values()
        given = self._wires(dict(zip(pending.given, zip(types, pending.given.values()))))  # noqa: B905
        tokens = [Token.assigned(each.token).field for each in bounds if each.token is not SATS]
        if len(bounds) - len(tokens) > 1:
            misused(rules.TWICE.format(what), "name it in only one of pay= and get=")
        # A dict keeps only the last of two equal keys, so a sender's token could cancel a bound.
        if (written := call.tokens.hashed - pending.hashed) < len(tokens):
            misused(f"the bounds of {what} were made earlier", "write both dicts inside tx.call")
        call.require(written == len(tokens), rules.TWICE.format(what))
        for one, other in combinations(tokens, 2):
            (one - other).assert_nonzero(rules.TWICE.format(what))
        # `.uint.field` proves the range: a negative demand would let the callee take.
        limits = [Number.assigned(each.amount).uint.field for each in bounds]
        data = Invoke(
            (),
            len(self.invoked),
            len(self._circuit.constraints),
            _named_terms(given),
            what,
            signature.text,
            _terms(pending.app.field),
            tuple(map(_terms, tokens)),
            len(tokens) < len(bounds),
        )
        with self._circuit.statement(what):  # wallets report the callee's faults at this line
            self._circuit.enforce(*[Field.constant(1)] * 3)

        def private(name: str) -> Field:
            return call._facts.private_field(data.prefix + name)

        sats = private("sats") if data.has_sats else ZERO
        flows = [(token, private(f"units{at}")) for at, token in enumerate(tokens)]
        amounts = (amount for _, amount in flows)
        for each, limit in zip(bounds, limits, strict=True):
            _check(what, sats if each.token is SATS else next(amounts), limit, is_most=each.is_most)
        receive(call, self._circuit, {SATS: sats}, flows, what)
        results = [private(f"result{at}") for at in range(len(signature.results))]
        hashed = [private(SALT), *given.values(), *results]
        self.invoked.append(_Invoked(data, pending.app.field, hashed, sats, flows))
        values = zip(signature.results, results, strict=True)
        return signature.result([type_.read(each.named(pending.name)) for type_, each in values])

    def deploy(self, child: object, named: Mapping[str, object]) -> AppId:
        """Run the `start` of a new app, pay what it asks for, and return the app."""
        app, call = rules.child_class(child, self._children), self._call
        if app in self.created:
            misused(*rules.second_child(app.__name__))
        fields, arguments = rules.deploy_arguments(app, child, named)
        of, given = self._children[app], self._wires(fields | arguments)
        data = Child((), len(self.created), len(self._circuit.constraints), _named_terms(given))

        def private(name: str) -> Field:
            return call._facts.private_field(data.prefix + name)

        token, owner = private("token").named(app.__name__), private("owner")
        wires = {identity.TOKEN: token, identity.ADDRESS: owner, **given}
        with spanned(call, self._circuit, f"{app.__name__}.start"):
            wires[Name.FRESH.name] = self._circuit.materialise(Field.constant(1))
            facts = _Given(wires, [name for name, _ in of.layout.kinds[0].fields], private)
            run = _Starting(call, of.layout, cast(Facts, facts), {})
            run.run(DEPLOY)
        [way] = [e for e in of.description.method(DEPLOY).ways if e.answers == tuple(run.went)]
        action = of.description.compiled.bundle.action(cast(Any, way).action)
        data = replace(data, accesses=tuple(run.recorder.accesses))
        self.created[app] = Created(data, of, run, action, token, owner)
        settle(call, run, Token(token), app.__name__)
        return app_type(cast(type, app))(token)

    # ---- the callee's side

    def answer(self, signature: Signature, given: Mapping[str, object], result: object) -> object:
        """Return the result of an external action with the types of its interface."""
        pairs = zip(signature.results, signature.values(result), strict=True)
        values = [type_.assigned(value) for type_, value in pairs]
        if not isinstance(self._call, _Inner):  # else the caller runs this very code
            arguments = (each for pair in given.items() for _, each in _elements(*pair))
            hashed = [self._call._facts.private_field(SALT), *arguments]
            self._offered = signature, [*hashed, *(each.element for each in values)]
        return signature.result(values)

    # ---- for the compiler

    def finish(self) -> None:
        """See `OtherApps.finish`."""
        super().finish()
        for each in self._pending:
            other_apps.never_called(each)

    def _fact(self, made: _Invoked | Created) -> Fact:
        layout = self._call._layout
        if isinstance(made, Created):
            count = sum(width(fact, made.action) for fact in made.action.facts)
            return Fact(Name.CREATED, (self._index(made), count, made.action.number))
        first = EXTERNAL_ARGS * (self._call.method_name in layout.offers)
        return Fact(Name.INVOKE, (first + made.data.number, len(made.flows)))

    def _index(self, made: Created) -> int:
        return (self._call._layout.deploys or [*self._children]).index(made.of.layout.app)

    def facts(self) -> list[Fact]:
        """Return the facts about other apps that the run needs."""
        own = [*map(self._fact, self.invoked), *map(self._fact, self.created.values())]
        return [*super().facts(), *own, *[Fact(Name.EXTERNAL, ())] * bool(self._offered)]

    def links(self) -> Links:
        """Return what the run does with other apps at all depths, for the app's description."""
        found: list[Invoke | Child] = [each.data for each in self.invoked]
        found += [replace(each.data, child=self._index(each)) for each in self.created.values()]
        for of in self._fields.values():
            inner = of.called[1].others if of.called else None
            below = inner.links().requests if inner else ()
            found += [replace(each, route=(of.at, *each.route)) for each in below]
        requests = tuple(sorted(found, key=lambda each: each.first))
        offers = self._offered[0].text if self._offered else ""
        return replace(super().links(), requests=requests, offers=offers)

    def outcomes(self) -> Iterator[Equation]:
        """Yield the equations that tie the run to what the other apps do."""
        yield from super().outcomes()
        facts = self._call._facts
        for made in self.invoked:
            elements = facts.parts(self._fact(made), 3 + 2 * len(made.flows))
            message = f"{made.data.what} does another thing"
            yield from ((*pair, message) for pair in _answered(made, elements))
        for child in self.created.values():
            fact, message = self._fact(child), f"another {child.of.description.name} is deployed"
            token, owner, *rest = facts.parts(fact, 2 + cast(int, fact.args[1]))
            yield token, child.token, message
            yield owner, child.owner, message
            yield from equations(child.run, _Facts(child.action, rest), message)
        if self._offered is not None:
            signature, hashed = self._offered
            stated = facts.fact(Fact(Name.EXTERNAL, ()))
            off = stated - poseidon([signature_number(signature.text), *hashed])
            yield stated * off, ZERO, f"{signature.name} answers another call"
            for pair in self._open_amounts(facts) if Correction.FIXED_PAYMENTS.applies else ():
                self.fixes_open_amounts = True
                yield *pair, ADDED_TO_PAYMENT

    def _open_amounts(self, facts: Any) -> Iterator[tuple[Field, Field]]:
        """Yield `_uncounted` for this run, and for its callees and children at all depths.

        What a builder adds to a payment is his own gift, unless an `invoke` is above it: there the
        operators count it against the caller. So only external actions need these equations.
        """
        yield from _uncounted(self._call, facts)
        for run in (of.called[1] for of in self._fields.values() if of.called):
            if isinstance(run.others, OpenApps):
                yield from run.others._open_amounts(run._facts)
            else:
                yield from _uncounted(run, run._facts)
        for child in self.created.values():
            fact = self._fact(child)
            elements = facts.parts(fact, 2 + cast(int, fact.args[1]))[2:]
            yield from _uncounted(child.run, _Facts(child.action, elements))


def _uncounted(run: TracedCall, facts: Any) -> Iterator[tuple[Field, Field]]:
    """Yield the pairs that must be equal to fix every amount in the `pay` facts of one run."""
    for fact, count in facts.widths():
        if fact.number == Name.PAY:
            _, units = run.paid[fact.args[0]]
            amounts = facts.parts(fact, count)[2:]
            yield from run.tokens.uncounted(units, dict(zip(fact.refs, amounts, strict=True)))


def _check(what: str, amount: Field, limit: Field, *, is_most: bool) -> None:
    """Add the rule that what a callee gives, with its sign, is within a bound."""
    check = partial(wide.narrowed, amount + limit if is_most else amount - limit, _ROOM)
    if is_most:
        check(rules.TAKES_MORE.format(what), **{"got": (-amount).named(""), "at most": limit})
    else:
        check(rules.GIVES_LESS.format(what), **{"got": amount.named(""), "at least": limit})


def _answered(made: _Invoked, elements: Sequence[Field]) -> Iterator[tuple[Field, Field]]:
    """Yield the pairs that must be equal if the fact `invoke` is what a run has assumed."""
    app, stated, sats, *rest = elements
    yield app, made.app
    yield stated, poseidon([signature_number(made.data.signature), *made.hashed])
    yield sats, made.sats
    slots = [*zip(rest[::2], rest[1::2], strict=True)]
    # The run's tokens differ from each other. So each slot counts for at most one of them.
    same = [[is_same(token, moved).field * n for moved, n in slots] for token, _ in made.flows]
    for (_, amount), parts in zip(made.flows, same, strict=True):
        yield amount, sum(parts, ZERO)
    for at, (_, amount) in enumerate(slots):
        yield amount, sum((parts[at] for parts in same), ZERO)


def _terms(value: Field) -> Terms:
    return tuple(value.terms.items())


def _named_terms(wires: Mapping[str, Field]) -> tuple[tuple[str, Terms], ...]:
    return tuple((name, _terms(wire)) for name, wire in wires.items())
