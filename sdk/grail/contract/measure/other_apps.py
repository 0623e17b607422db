"""What the apps that an action calls or reads add to its costs and to their own coverage."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.interfaces.signatures import find_child_classes
from grail.contract.app_class.utxo_classes import get_app_fields
from grail.contract.compiled.description import Description
from grail.contract.compiled.execution_paths import ExecutionPath, FailingPath
from grail.contract.execution.traced.call import TracedCall
from grail.contract.execution.traced.settling import compute_sender_amount
from grail.contract.measure.recording import CallOutcome, fingerprint_app, format_class_origin
from grail.contract.pipeline.pooled_compiler import describe
from grail.protocol.charms.fact_list import AppRef


class UsedApp(NamedTuple):
    """An app that a run calls, deploys or reads. `path` is the callee's, and None for a read.

    `moved_tokens` has those of its tokens that may reach or leave the caller, so that names them
    too. A child's `field` is the name of its class.
    """

    field: str
    description: Description
    run: TracedCall
    path: ExecutionPath | None
    moved_tokens: Sequence[AppRef] = ()


def iter_used_apps(call: TracedCall, *, include_children: bool = True) -> Iterator[UsedApp]:
    """Yield the apps in the fields that a run calls or reads, and optionally its children."""
    others: Any = call.others
    for app_field in others._fields.values() if others else ():
        description = app_field.other.description
        if app_field.called is not None:
            _, run, use = app_field.called
            yield _describe_callee(app_field.name, description, run, use.method)
        elif app_field.read is not None:
            yield UsedApp(app_field.name, description, app_field.read[1], None)
    for child in others.created.values() if others and include_children else ():
        yield _describe_callee(child.of.description.name, child.of.description, child.run, DEPLOY)


def _describe_callee(field: str, description: Description, run: TracedCall, method: str) -> UsedApp:
    [path] = [
        candidate
        for candidate in description.get_method(method).paths
        if candidate.answers == tuple(run.decisions)
    ]
    assert isinstance(path, ExecutionPath)
    moved_tokens = [ref for ref in description.tokens if compute_sender_amount(run, ref).terms]
    return UsedApp(field, description, run, path, moved_tokens)


def iter_callee_proofs(
    app: UsedApp, *, include_children: bool = True
) -> Iterator[tuple[ExecutionPath, int]]:
    """Yield the path and the constraints of a callee's proof, and of its own callees' proofs."""
    if app.path is not None:
        yield app.path, app.description.compiled.circuits[app.path.action].constraints
        for callee in iter_used_apps(app.run, include_children=include_children):
            yield from iter_callee_proofs(callee, include_children=include_children)


def find_callee_rejections(app: Any, outcomes: Iterable[CallOutcome]) -> Iterator[CallOutcome]:
    """Yield the callee's outcome for each call of `app` that a callee's rule rejected."""
    if not get_app_fields(app) and not find_child_classes(app):
        return
    description = describe(app)
    rules = fingerprint_app(description)[1:]
    for circuits, name, answers, constraint in outcomes:
        if circuits[1:] != rules:
            continue
        [path] = [
            candidate
            for candidate in description.get_method(name).paths
            if candidate.answers == answers
        ]
        if isinstance(path, FailingPath):  # such as an `assert`: only its line says whose it is
            yield from list(_find_rule_rejections(app, "", (path.file, path.line, path.message)))[
                :1
            ]
        elif constraint is not None:
            spans = [first for first, end in path.links.spans if first < constraint < end]
            if spans:
                claim = path.find_claim(constraint)
                method = path.find_claim(max(spans)).message
                rule = claim.file, claim.line, claim.message
                yield from list(_find_rule_rejections(app, method.partition(".")[2], rule))[:1]


def _find_rule_rejections(
    app: Any, method: str, rule: tuple[str, int, str]
) -> Iterator[CallOutcome]:
    """Yield the outcomes in which a rule rejects `method` (or any) of callees and children."""
    method = DEPLOY if method == "start" else method
    for other in (*get_app_fields(app).values(), *find_child_classes(app)):
        description = describe(other)
        circuits = format_class_origin(other), *fingerprint_app(description)[1:]
        for name, other_method in description.methods.items():
            for path in other_method.paths if method in ("", name) else ():
                if isinstance(path, FailingPath):
                    if (path.file, path.line, path.message) == rule:
                        yield circuits, name, path.answers, None
                    continue
                claims = (c for c in path.claims if (c.file, c.line, c.message) == rule)
                yield from ((circuits, name, path.answers, claim.first) for claim in claims)
        yield from _find_rule_rejections(other, method, rule)
