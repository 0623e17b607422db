"""The parts of a draft that concern the apps that an app calls through an interface, or deploys.

The caller's circuit says which app it calls, and with what. So a wallet runs that circuit up to
the call, then runs the callee, and gives the caller the answer as private inputs.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, NoReturn, cast

from grail.contract.call import DEPLOY
from grail.contract.description import Description, ExecutionPath, FactKey, Method, Outcome
from grail.contract.interfaces import rules
from grail.contract.maps.tree import Tree
from grail.contract.maps.witness import OfOther
from grail.contract.other_apps.links import SALT, Child, Invoke, signature_number
from grail.contract.plain.around import Around, Found, Met, Reply
from grail.crypto.poseidon import poseidon
from grail.draft import other_apps
from grail.errors import InvalidInput, Unsatisfied, escaped
from grail.protocol.charms.app import App, Contract, fe, identity_of, script_fe
from grail.protocol.charms.fact_list import EXTERNAL_ARGS
from grail.protocol.charms.spell import MAX_CONTRACTS
from grail.types import OutPoint
from grail.wallet.coins import Coin
from grail.zk.location import place, unsatisfied
from grail.zk.r1cs import MODULUS


class Opener(NamedTuple):
    """Opens the apps that no field fixes. Each function returns an `AppOnChain`.

    - `app`: the app whose token has a number; None if there is no such app.
    - `child`: the app with a new contract, given its factory and its index among the children.
    """

    app: Callable[[int], Any]
    child: Callable[[Description, int, Contract], Any]


@dataclass(frozen=True)
class Transit:
    """An app's place in the transaction that is being drafted.

    - `origin`: the transaction's first input, from which children get their ids.
    - `new`: the tokens of the children so far, by their numbers.
    - `callers`: the apps above this one. `is_invoked` says that the last calls it by `invoke`.
    - `tried`: what each call through an interface has given, or None while it runs.
    """

    origin: OutPoint
    salt: int = field(default_factory=lambda: secrets.randbits(250), repr=False)
    new: dict[int, App] = field(default_factory=dict)
    callers: tuple[Contract, ...] = ()
    is_invoked: bool = False
    tried: dict[object, Tried | None] = field(default_factory=dict, repr=False)

    def salt_for(self, callee: Contract) -> int:
        """Return the salt of one call. Its callee may publish it, so it must reveal no other."""
        return fe(b"salt" + self.salt.to_bytes(32) + bytes(callee))

    def below(self, *callers: Contract, is_invoked: bool = False) -> Transit:
        """Return the place of an app that is reached through these further callers."""
        return replace(self, callers=(*self.callers, *callers), is_invoked=is_invoked)


class Callee(NamedTuple):
    """An `AppOnChain`, the method that is asked of it, and that method's private inputs.

    For a call through an interface, `hashed` has the start of what the call's hash covers.
    """

    app: Any
    method: Method
    private: Mapping[str, int]
    hashed: Sequence[int] = ()


Tried = tuple[Outcome, Mapping[App | None, int]]
"""A callee's outcome, and what it releases. None stands for sats."""

Trial = Callable[[Callee, bytes], Tried]
"""Runs a callee for a sender."""


def callee_of(app: Any, request: Invoke | Child, outcome: Outcome) -> Callee:
    """Return what a request of an `AppOnChain` asks for. Raises `Unsatisfied`."""
    route, transit = request.route, app.transit
    *above, caller = (other_apps.at_route(app, route[:n]) for n in range(len(route) + 1))
    below = transit.below(*(each.contract for each in (*above, caller)))
    given = other_apps.arguments(outcome, request)
    if isinstance(request, Child):
        child = _child(app, request).within(below)
        return Callee(child, child.description.method(DEPLOY), given)
    number = outcome.value(request.app)
    if any(number == each.token.fe for each in below.callers):
        _refuse(outcome, request, rules.REENTRY.format(app.shown(app.tokens[number])))
    if (callee := app.opener.app(number)) is None:
        _refuse(outcome, request, rules.NO_APP.format(request.what))
    method = callee.description.offers.get(request.signature)
    if method is None or len(method.parameters) != len(given):
        name = app.shown(callee.contract.token)
        _refuse(outcome, request, rules.NO_ACTION.format(name, request.signature))
    salt = transit.salt_for(callee.contract)
    private = dict(zip(method.parameters, given.values(), strict=True)) | {SALT: salt}
    elements = (outcome.value(terms) for _, terms in request.arguments)
    hashed = signature_number(request.signature), salt, *elements
    return Callee(callee.within(replace(below, is_invoked=True)), method, private, hashed)


def _child(app: Any, request: Child) -> Any:
    factory = other_apps.at_route(app, request.route).description
    vks = factory.compiled.bundle.children
    if not 0 <= request.child < len(vks):
        raise other_apps.contradiction(factory.name)
    contract = Contract(identity_of(app.transit.origin), vks[request.child])
    app.transit.new[contract.token.fe] = contract.token
    return app.opener.child(factory, request.child, contract)


def _refuse(outcome: Outcome, request: Invoke, message: str) -> NoReturn:
    way = outcome.way
    claim = way.claim_at(request.first)
    error = unsatisfied(escaped(message), claim.file, claim.line, {})
    error.ending = way.action.partition(".")[0], way.answers, claim.first
    raise way.with_callers(error, request.first)


def stated_args(hashed: Sequence[int], outcome: Outcome) -> tuple[int, ...]:
    """Return the args in which an external action states its call: zeros for a user's own."""
    if not outcome.way.links.offers:
        return ()
    stated = poseidon([*hashed, *map(outcome.value, outcome.way.results)]) if hashed else 0
    return tuple(stated >> 64 * at & (1 << 64) - 1 for at in range(EXTERNAL_ARGS))


class Others:
    """What one call of an `AppOnChain` gets from other apps. `met` keeps that for a trace."""

    def __init__(self, app: Any, foreign: Mapping[str, Coin], trial: Trial) -> None:
        self._app, self._foreign, self._trial = app, foreign, trial
        self.met = Met({}, {})

    def __call__(self, way: ExecutionPath) -> tuple[Mapping[FactKey, int], Sequence[OfOther]]:
        """Return the facts and the maps of the apps in the fields, and the maps of children."""
        facts, maps = other_apps.seen_by(self._app, self._foreign, way)
        for each in way.links.requests:
            if isinstance(each, Child) and each.accesses:
                child = _child(self._app, each).description
                other_apps.check_accesses(child, each.accesses, self._app.description.name)
                maps = [*maps, OfOther(each.prefix, each.accesses, [*map(Tree, child.maps)])]
        return facts, maps

    def answer(self, request: Invoke | Child, outcome: Outcome) -> dict[str, int]:
        """Return the private inputs that answer a request. Raises `Unsatisfied`."""
        callee = callee_of(self._app, request, outcome)
        found = (
            self._created(callee.app)
            if isinstance(request, Child)
            else self._invoked(request, outcome, callee)
        )
        return {request.prefix + name: number % MODULUS for name, number in found.items()}

    def _created(self, child: Any) -> dict[str, int]:
        token, owner = child.contract.token.fe, script_fe(child.script)
        scope = child.contract.fe, fe(child.context.network.id)
        around = Around(token, owner, {}, {})
        self.met.children[child.description.name] = Found(None, None, (), scope, around)
        return {"token": token, "owner": owner}

    def _once(self, callee: Callee, sender: bytes) -> Tried:
        """Try a callee only once, or the work would double with each app in a chain of calls."""
        app, transit = callee.app, callee.app.transit
        key = app.contract, transit.callers, callee.method.name, *callee.private.values()
        if (found := transit.tried.get(key)) is None:
            if len(transit.tried) + 1 >= MAX_CONTRACTS:
                raise InvalidInput(
                    f"the call reaches more than {MAX_CONTRACTS} apps, which no transaction holds",
                    hint="use an app that calls fewer others",
                )
            transit.tried[key] = None
            found = transit.tried[key] = self._trial(callee, sender)
        return cast(Tried, found)

    def _invoked(self, request: Invoke, outcome: Outcome, callee: Callee) -> dict[str, int]:
        app, way = self._app, outcome.way
        try:
            done, released = self._once(callee, other_apps.at_route(app, request.route).script)
        except Unsatisfied as exc:
            claim = way.claim_at(request.first)
            at = f"at {place(claim.file, claim.line)}" if claim.file else f"as {request.what}"
            exc.args = (f"{exc.args[0]}; called {escaped(at)}", *exc.args[1:])
            raise way.with_callers(exc, request.first) from None
        tokens = [*map(outcome.value, request.tokens)]
        gets = {None if t is None else t.fe: units for t, units in released.items() if units}
        for token in (each for each, units in released.items() if units):
            if not (request.has_sats if token is None else token.fe in tokens):
                moved = "sats" if token is None else app.shown(token)
                _refuse(outcome, request, rules.UNBOUNDED.format(request.what, moved))
        results = [*map(done.value, done.way.results)]
        if len(callee.hashed) + len(results) > 16:
            raise other_apps.contradiction(callee.app.description.name)
        self.met.apps[callee.app.contract.token.fe] = lambda _: Reply(results, gets)
        found = {SALT: callee.private[SALT], "sats": gets.get(None, 0)}
        found |= {f"units{at}": gets.get(token, 0) for at, token in enumerate(tokens)}
        return found | {f"result{at}": number for at, number in enumerate(results)}
