"""Calls through an interface and `tx.deploy`, in a method that runs as plain Python.

As for an app field, the other app runs at once, and the caller's `PlainCall` keeps that run.
"""
# ruff: noqa: SLF001 -- public names belong to the apps' methods

from __future__ import annotations

import inspect
import warnings
from collections.abc import Callable, Mapping, Sequence
from contextvars import ContextVar
from typing import Any, cast

from grail.contract.bytes32.traced import Split
from grail.contract.call import DEPLOY
from grail.contract.declarations.app_values import app_type
from grail.contract.forms.enums import Choice
from grail.contract.forms.runs import original
from grail.contract.held import SATS, place
from grail.contract.interfaces import rules
from grail.contract.interfaces.rules import Invoking
from grail.contract.interfaces.signatures import Signature, annotated_shape
from grail.contract.plain import numbers
from grail.contract.plain.around import Called, Found, Reply, Request, callees
from grail.contract.plain.call import PlainCall
from grail.contract.plain.ids import PlainToken
from grail.contract.plain.other_apps import check_one_action, run_inner, settle
from grail.contract.plain.refusal import Refusal
from grail.contract.values import Id, Text, Token, in_python, misused

_callers: ContextVar[tuple[int, ...]] = ContextVar("callers", default=())
"""The apps that wait for the answer of a call through an interface."""


def action(app: Any, name: str) -> Callable[..., Invoking]:
    """Return an action of an app value, ready for its arguments."""

    def given(*values: object, **named: object) -> Invoking:
        tx, pending = in_python.get(), Invoking.of(app, name, values, named)
        types = pending.signature.parameters.values()
        pending.given = _stored(tx, dict(zip(pending.given, zip(types, pending.given.values()))))  # noqa: B905
        if not tx.is_looking:
            tx.pending = [*tx.pending, pending]
        return pending

    return given


def _stored(tx: PlainCall, given: Mapping[str, tuple[Any, Any]]) -> dict[str, int]:
    types = tx.types
    return {name: types[t].stored(types[t].assigned(value)) for name, (t, value) in given.items()}


def invoke(tx: PlainCall, pending: Invoking, pay: object, get: object) -> object:
    """Call an action of an app value within bounds, and return its result."""
    what, signature, least = pending.written, pending.signature, dict[int | None, int]()
    bounds = rules.bounds(pay, get)
    keys = [None if b.token is SATS else PlainToken.assigned(b.token).number for b in bounds]
    written = tx.inputs[0].bound_counts.get(pending.line, 0)
    if len({*keys}) < max(len(keys), written):
        raise Refusal(rules.TWICE.format(what))
    for key, each in zip(keys, bounds, strict=True):
        least[key] = int(numbers.u64(each.amount)) * (-1 if each.is_most else 1)
    reply = _reply(tx, pending, Request(signature, [*pending.given.values()], least))
    for token, units in reply.gets.items():
        if units and token not in least:
            moved = "sats" if token is None else tx.types[Token].read(token)
            raise Refusal(rules.UNBOUNDED.format(what, moved))
    for (token, limit), each in zip(least.items(), bounds, strict=True):
        if (units := reply.gets.get(token, 0)) < limit:
            if each.is_most:
                raise Refusal(rules.TAKES_MORE.format(what), compared=(-units, "at most", -limit))
            raise Refusal(rules.GIVES_LESS.format(what), compared=(units, "at least", limit))
    settle(tx, reply.gets, what)
    pairs = zip(signature.results, reply.results, strict=True)
    return signature.result([tx.types[type_].read(number) for type_, number in pairs])


def _reply(tx: PlainCall, pending: Invoking, request: Request) -> Reply:
    number, callers = pending.app.number, (*_callers.get(), tx.own[0])
    name = tx.types[Token].read(number)
    if number and number in callers:
        raise Refusal(rules.REENTRY.format(name))
    found = tx.around.beyond.find(number) if tx.around and tx.around.beyond else None
    if found is None:
        raise Refusal(rules.NO_APP.format(pending.written))
    if not isinstance(found, Found):
        return found(request)
    offered = found.app.layout.offers.get(pending.name)
    if offered is None or offered.text != request.signature.text:
        raise Refusal(rules.NO_ACTION.format(name, request.signature.text))
    tx.met = [*tx.met, found]
    outer = _callers.set(callers)
    try:
        run = run_inner(tx, found, pending.name, request.arguments)
    finally:
        _callers.reset(outer)
    tx.called = [*tx.called, Called("", found, run)]
    check_one_action(tx)
    results = zip(offered.results, offered.values(run.answer), strict=True)
    return Reply([run.types[type_].stored(value) for type_, value in results], run.released())


def deploy(tx: PlainCall, child: object, named: Mapping[str, object]) -> object:
    """Run the `start` of a new app, pay what it asks for, and return the app."""
    plain = tx.inputs[0]
    app = rules.child_class(child, plain.children)
    fields, arguments = (_stored(tx, each) for each in rules.deploy_arguments(app, child, named))
    assert tx.around is not None  # every network gives it to an app that deploys
    assert tx.around.beyond is not None
    found = tx.around.beyond.child(plain.children[app])
    _check_fields(found, fields)
    found = found._replace(pool=found.app.first_pool(fields, int(tx.height)))
    tx.met = [*tx.met, found]
    run = run_inner(tx, found, DEPLOY, [*arguments.values()])
    tx.called = [*tx.called, Called("", found, run)]
    check_children([each.tx for each in callees(tx)])
    settle(tx, run.released(), app.__name__)
    return tx.types[app_type(cast(type, app))].read(found.around.token)


def _check_fields(child: Found, fields: Mapping[str, int]) -> None:
    """Refuse the fields that the circuit of a deploy refuses."""
    tokens = [child.around.token] * child.app.layout.holds_own
    for name, type_ in child.app.kinds[0].classes.items():
        is_needed = issubclass(type_, Id) and not issubclass(type_, Text | Split | Choice)
        if is_needed and name in fields and not fields[name]:
            raise Refusal(f"{name} is missing")
        if type_ is Token:
            if fields[name] in tokens:
                raise Refusal(f"{name} is a token that has a name")
            tokens.append(fields[name])


def check_children(runs: Sequence[PlainCall]) -> None:
    """Raise `InvalidInput` if two of the runs of one transaction deploy the same class."""
    apps = [run.inputs[0].layout.app for run in runs if run._deploys]
    for each in (each for each in apps if apps.count(each) > 1):
        misused(*rules.second_child(each.__name__))


def answer(tx: PlainCall, signature: Signature) -> object:
    """Return the result of an external action with the types of its interface."""
    if signature.shape is not None and tx.shows and type(tx.answer) is not signature.shape:
        _warn_of_swapped_results(tx.inputs[0].layout.app, signature, type(tx.answer))
    pairs = zip(signature.results, signature.values(tx.answer), strict=True)
    return signature.result([tx.types[type_].assigned(value) for type_, value in pairs])


def _warn_of_swapped_results(app: type, signature: Signature, returned: type) -> None:
    """A simulated deploy checks only the annotation, and the action may return another class."""
    text = signature.explain_swapped_results(app, returned)
    if text and annotated_shape(app, signature.name) is not original(returned):
        method = inspect.unwrap(getattr(app, signature.name))
        code = method.__code__
        # With its module's registry, Python shows the warning once, and not for each call.
        registry = method.__globals__.setdefault("__warningregistry__", {})
        warnings.warn_explicit(
            f"{place(method)}: {text}",
            UserWarning,
            code.co_filename,
            code.co_firstlineno,
            registry=registry,
        )
