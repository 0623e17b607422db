"""Checks that the parts of a description agree. Anybody can write one, and wallets follow it."""

from __future__ import annotations

from collections.abc import Iterator

from grail.contract.app_class.call import DEPLOY, STATE
from grail.contract.compiled.description import SATS, Description, Method
from grail.contract.compiled.execution_paths import ExecutionPath, TokenOf
from grail.contract.datatypes.abi.scalars import HIGH, IDENTITY, JOURNAL, ROOT, SIZE, Internal
from grail.contract.datatypes.own_tokens import identity
from grail.errors import DecodeError
from grail.protocol.charms.fact_list import LINKS, OWN, Fact, FieldRef


def check_description(app: Description) -> None:
    """Raise `DecodeError` if a description hides a field, or refers to something that it lacks."""
    _check_hidden_fields(app)
    _require_valid(
        {DEPLOY, STATE} <= app.methods.keys(), "the deploy method or the state method is missing"
    )
    _require_valid(0 in app.compiled.bundle.kinds, "the main UTXO's kind is missing")
    for coin in app.coins[1:]:
        _require_valid(("serial", "u64") in coin.fields, "a coin has no serial number")
    _require_valid(
        all(_is_token_ref(app, ref) for ref in app.tokens), "a token is not stored in any field"
    )
    for circuit in app.compiled.circuits.values():
        _require_valid(
            _are_of_type(int, circuit.constraints, circuit.wires),
            "a circuit's size is not an integer",
        )
        _require_valid(
            _are_of_type(str, *circuit.facts, *circuit.private), "an input's name is not a string"
        )
    for method in app.methods.values():
        are_tokens = (ref == SATS or _is_token_ref(app, ref) for ref in method.counts.values())
        _require_valid(all(are_tokens), "a token amount refers to an unknown field")
        for path in method.paths:
            _require_valid(_are_of_type(bool, *path.answers), "a branch's result is not a bool")
            if isinstance(path, ExecutionPath):
                _check_path(app, method, path)


def _check_hidden_fields(app: Description) -> None:
    main_utxo = app.main_utxo
    hidden = dict.fromkeys(app.journal.fields if app.journal else (), JOURNAL)
    hidden |= dict.fromkeys(identity.FIELDS, IDENTITY)
    for shape in app.maps:
        hidden |= {shape.root_field: ROOT, shape.size_field: SIZE}
    for coin in (*app.coins, *filter(None, [app.escrow])):
        for (name, _), type_, list_name in zip(coin.fields, coin.types, coin.lists, strict=True):
            allowed = hidden.get(name) if coin is main_utxo else None
            if isinstance(type_, Internal) and (list_name or type_ is not HIGH):
                _require_valid(
                    type_ is allowed and not list_name, f"a type would hide the field {name}"
                )
            if coin is main_utxo:  # a view shows each map under its name
                _require_valid(
                    all(map_shape.name != (list_name or name) for map_shape in app.maps),
                    f"a map hides the field {name}",
                )


def _check_path(app: Description, method: Method, path: ExecutionPath) -> None:
    claim_starts = [claim.first for claim in path.claims]
    _require_valid(
        _are_of_type(int, path.own, *path.branch_constraints, *claim_starts),
        "a constraint's index is not an integer",
    )
    _require_valid(len(path.branch_constraints) == len(path.answers), "a branch has no constraint")
    names = (name for claim in path.claims for side in claim.sides for name in side[:2])
    _require_valid(_are_of_type(str, *names), "a rule's operand names are not strings")
    _require_valid(
        _are_of_type(int, *(coin.kind for coin in path.coins)), "a coin's kind is not an integer"
    )
    _require_valid(bool(path.action) or not method.is_action, "an action has no circuit")
    refs = []
    for outputs in (path.coins, path.payments, path.payouts):
        for output in outputs:
            refs += [ref for ref, _ in output.units if not isinstance(ref, TokenOf)]
    _require_valid(
        all(_is_token_ref(app, ref) for ref in refs),
        "an output's token amount refers to an unknown field",
    )
    fields = [name for name, _ in app.main_utxo.fields]
    app_fields = {fields.index(name) for name in app.apps}
    _require_valid(
        all(use.route[0] in app_fields for use in path.links.uses),
        "a call or read refers to an undeclared app",
    )
    for request in path.links.requests:
        _require_valid(
            bool(path.action) and {*request.route[:1]} <= app_fields,
            "a request refers to an undeclared app",
        )
        _require_valid(
            any(first <= request.first for first in claim_starts), "a request has no rule"
        )
    for fact in _iter_facts(path):
        parts = ((a.kind, a.j, a.field) if isinstance(a, FieldRef) else (a,) for a in fact.args)
        _require_valid(
            all(type(n) in {int, str} for part in parts for n in part), "a fact is malformed"
        )
        if fact.number in LINKS:
            declared_facts = (
                app.compiled.bundle.action(path.action).facts if path.action else (fact,)
            )
            _require_valid(
                fact in declared_facts and len(fact.args) > 2,
                "a reference to another app is not among the action's facts",
            )


def _iter_facts(path: ExecutionPath) -> Iterator[Fact]:
    for entry in path.inputs:
        fact = entry[0] if isinstance(entry, tuple) else entry
        if isinstance(fact, Fact):
            yield fact


def _is_token_ref(app: Description, ref: object) -> bool:
    """Whether a reference is to the app's own token, or to an id field of the main UTXO."""
    if not isinstance(ref, FieldRef):
        return ref == OWN
    ids = [index for index, (_, type_) in enumerate(app.main_utxo.fields) if type_ == "id"]
    return (
        _are_of_type(int, ref.kind, ref.j, ref.field)
        and ref.kind == ref.j == 0
        and ref.field in ids
    )


def _are_of_type(type_: type, *values: object) -> bool:
    return all(type(value) is type_ for value in values)


def _require_valid(condition: bool, problem: str) -> None:
    if not condition:
        raise DecodeError(problem)
