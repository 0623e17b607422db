"""What the apps that an action calls or reads add to its costs and to their own coverage."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from grail.contract.call import DEPLOY
from grail.contract.description import Description, ExecutionPath, FailingPath
from grail.contract.held import apps_of
from grail.contract.interfaces.signatures import children_of
from grail.contract.measure.recording import Ending, circuits_of, origin
from grail.contract.pooled_compiler import describe
from grail.contract.traced.call import TracedCall
from grail.contract.traced.settling import released
from grail.protocol.charms.fact_list import AppRef


class Used(NamedTuple):
    """An app that a run calls, deploys or reads. `path` is the callee's, and None for a read.

    `moved` has those of its tokens that may reach or leave the caller, so that names them too.
    A child's `field` is the name of its class.
    """

    field: str
    description: Description
    run: TracedCall
    path: ExecutionPath | None
    moved: Sequence[AppRef] = ()


def used_by(call: TracedCall, *, children: bool = True) -> Iterator[Used]:
    """Yield the apps in the fields that a run calls or reads, and its `children`."""
    others: Any = call.others
    for of in others._fields.values() if others else ():
        description = of.other.description
        if of.called is not None:
            _, run, use = of.called
            yield _acting(of.name, description, run, use.method)
        elif of.read is not None:
            yield Used(of.name, description, of.read[1], None)
    for child in others.created.values() if others and children else ():
        yield _acting(child.of.description.name, child.of.description, child.run, DEPLOY)


def _acting(field: str, description: Description, run: TracedCall, method: str) -> Used:
    [path] = [way for way in description.method(method).ways if way.answers == tuple(run.went)]
    assert isinstance(path, ExecutionPath)
    moved = [ref for ref in description.tokens if released(run, ref).terms]
    return Used(field, description, run, path, moved)


def proofs_of(used: Used, *, children: bool = True) -> Iterator[tuple[ExecutionPath, int]]:
    """Yield the path and the constraints of a callee's proof, and of its own callees' proofs."""
    if used.path is not None:
        yield used.path, used.description.compiled.circuits[used.path.action].constraints
        for each in used_by(used.run, children=children):
            yield from proofs_of(each, children=children)


def refused_by_callees(app: Any, endings: Iterable[Ending]) -> Iterator[Ending]:
    """Yield an ending of the other app for each call of `app` that another app's rule refused."""
    if not apps_of(app) and not children_of(app):
        return
    description = describe(app)
    rules = circuits_of(description)[1:]
    for circuits, name, answers, constraint in endings:
        if circuits[1:] != rules:
            continue
        [way] = [each for each in description.method(name).ways if each.answers == answers]
        if isinstance(way, FailingPath):  # such as an `assert`: only its line says whose it is
            yield from [*_endings(app, "", (way.file, way.line, way.message))][:1]
        elif constraint is not None:
            spans = [first for first, end in way.links.spans if first < constraint < end]
            if spans:
                claim, method = way.claim_at(constraint), way.claim_at(max(spans)).message
                rule = claim.file, claim.line, claim.message
                yield from [*_endings(app, method.partition(".")[2], rule)][:1]


def _endings(app: Any, method: str, rule: tuple[str, int, str]) -> Iterator[Ending]:
    """Yield the ways in which a rule refuses a method, or any method, of callees and children."""
    method = DEPLOY if method == "start" else method
    for other in (*apps_of(app).values(), *children_of(app)):
        description = describe(other)
        circuits = origin(other), *circuits_of(description)[1:]
        for name, each in description.methods.items():
            for way in each.ways if method in ("", name) else ():
                if isinstance(way, FailingPath):
                    if (way.file, way.line, way.message) == rule:
                        yield circuits, name, way.answers, None
                    continue
                claims = (c for c in way.claims if (c.file, c.line, c.message) == rule)
                yield from ((circuits, name, way.answers, claim.first) for claim in claims)
        yield from _endings(other, method, rule)
