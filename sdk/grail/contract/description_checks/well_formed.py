"""Checks that the parts of a description agree. Anybody can write one, and wallets follow it."""

from __future__ import annotations

from collections.abc import Iterator

from grail.contract.abi.scalars import HIGH, IDENTITY, JOURNAL, ROOT, SIZE, Internal
from grail.contract.call import DEPLOY, STATE
from grail.contract.description import SATS, Description, ExecutionPath, Method, TokenOf
from grail.contract.own_tokens import identity
from grail.errors import DecodeError
from grail.protocol.charms.fact_list import LINKS, OWN, Fact, FieldRef


def check(app: Description) -> None:
    """Raise `DecodeError` if a description hides a field, or refers to something that it lacks."""
    _check_hidden(app)
    _expect({DEPLOY, STATE} <= app.methods.keys(), "no method that deploys, or reads the state")
    _expect(0 in app.compiled.bundle.kinds, "no pool")
    for coin in app.coins[1:]:
        _expect(("serial", "u64") in coin.fields, "a coin without a serial number")
    _expect(all(_is_token(app, ref) for ref in app.tokens), "a token that no field names")
    for circuit in app.compiled.circuits.values():
        _expect(_are(int, circuit.constraints, circuit.wires), "a size that is no number")
        _expect(_are(str, *circuit.facts, *circuit.private), "an input whose name is no text")
    for method in app.methods.values():
        counted = (ref == SATS or _is_token(app, ref) for ref in method.counts.values())
        _expect(all(counted), "an amount of a token that no field names")
        for way in method.ways:
            _expect(_are(bool, *way.answers), "a branch whose result is no bool")
            if isinstance(way, ExecutionPath):
                _check_path(app, method, way)


def _check_hidden(app: Description) -> None:
    pool, hidden = app.coins[0], dict.fromkeys(app.journal.fields if app.journal else (), JOURNAL)
    hidden |= dict.fromkeys(identity.FIELDS, IDENTITY)
    for shape in app.maps:
        hidden |= {shape.root_field: ROOT, shape.size_field: SIZE}
    for coin in (*app.coins, *filter(None, [app.escrow])):
        for (name, _), type_, of in zip(coin.fields, coin.types, coin.lists, strict=True):
            allowed = hidden.get(name) if coin is pool else None
            if isinstance(type_, Internal) and (of or type_ is not HIGH):
                _expect(type_ is allowed and not of, f"a type that would hide the field {name}")
            if coin is pool:  # a view shows each map under its name
                _expect(all(m.name != (of or name) for m in app.maps), f"a map that hides {name}")


def _check_path(app: Description, method: Method, way: ExecutionPath) -> None:
    firsts = [claim.first for claim in way.claims]
    _expect(_are(int, way.own, *way.questions, *firsts), "a constraint's index that is no number")
    _expect(len(way.questions) == len(way.answers), "a branch without a constraint")
    names = (name for claim in way.claims for side in claim.sides for name in side[:2])
    _expect(_are(str, *names), "a rule whose names are no texts")
    _expect(_are(int, *(coin.kind for coin in way.coins)), "a kind of coin that is no number")
    _expect(bool(way.action) or not method.is_action, "an action without a circuit")
    units = (each.units for outputs in (way.coins, way.payments, way.payouts) for each in outputs)
    refs = (ref for each in units for ref, _ in each if not isinstance(ref, TokenOf))
    _expect(all(_is_token(app, ref) for ref in refs), "units of a token that no field names")
    fields = [name for name, _ in app.coins[0].fields]
    named = {fields.index(name) for name in app.apps}
    _expect(all(use.route[0] in named for use in way.links.uses), "a use of an unnamed app")
    for each in way.links.requests:
        _expect(bool(way.action) and {*each.route[:1]} <= named, "a request of an unnamed app")
        _expect(any(first <= each.first for first in firsts), "a request without a rule")
    for fact in _facts(way):
        parts = ((a.kind, a.j, a.field) if isinstance(a, FieldRef) else (a,) for a in fact.args)
        _expect(all(type(n) in {int, str} for each in parts for n in each), "a malformed fact")
        if fact.number in LINKS:
            listed = app.compiled.bundle.action(way.action).facts if way.action else (fact,)
            _expect(fact in listed and len(fact.args) > 2, "a use of an app that no fact lists")


def _facts(way: ExecutionPath) -> Iterator[Fact]:
    for each in way.inputs:
        if isinstance(fact := each[0] if isinstance(each, tuple) else each, Fact):
            yield fact


def _is_token(app: Description, ref: object) -> bool:
    """Whether a reference is to the app's own token, or to an id among the pool's fields."""
    if not isinstance(ref, FieldRef):
        return ref == OWN
    ids = [at for at, (_, type_) in enumerate(app.coins[0].fields) if type_ == "id"]
    return _are(int, ref.kind, ref.j, ref.field) and ref.kind == ref.j == 0 and ref.field in ids


def _are(type_: type, *values: object) -> bool:
    return all(type(each) is type_ for each in values)


def _expect(holds: bool, got: str) -> None:
    if not holds:
        raise DecodeError(f"got {got}")
