"""What each action of an app costs: constraints, the time of its proof, and virtual bytes."""

from __future__ import annotations

import linecache
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass
from itertools import pairwise
from textwrap import shorten
from typing import Any

from grail.contract.call import DEPLOY
from grail.contract.description import ExecutionPath
from grail.contract.guarded import PooledApp
from grail.contract.measure.other_apps import proofs_of, used_by
from grail.contract.measure.proof_time import proof_seconds
from grail.contract.measure.sizes import ASSUMED, Sizer
from grail.contract.measure.traces import Tracer
from grail.contract.other_apps.links import Child, Invoke
from grail.contract.pooled_compiler import describe
from grail.display import Cell, Html, Table, frame, html_table, tag, text_table
from grail.display.progress import showing
from grail.display.user_input import as_given
from grail.errors import InvalidInput
from grail.zk import location

SHOWN_LINES = 3
"""Number of lines that the table shows for each action."""

LINES_HEAD = ("action", "constraints", "line", "code")


@dataclass(frozen=True)
class LineCost:
    """The constraints that one line of the app adds."""

    file: str
    line: int
    code: str
    constraints: int


@dataclass(frozen=True)
class ActionCost:
    """The costs of one action, with those of the apps that it calls, reads or deploys.

    - `constraints`, `vbytes`: the lowest and the highest value among its execution paths.
    - `escrows`: the most escrows, such as orders, that `vbytes` includes.
    - `proof_seconds`, `lines`: of the path with the most constraints. The dearest line is first.
    - `children`: the most apps that it deploys.
    - `unknown_callees`: its most calls through an interface. No figure includes those apps.
    """

    paths: int
    constraints: tuple[int, int]
    vbytes: tuple[int, int]
    escrows: int
    proof_seconds: float | None
    lines: tuple[LineCost, ...]
    children: int = 0
    unknown_callees: int = 0

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON. The last two are left out if they are 0."""
        return {
            k: v for k, v in asdict(self).items() if v or k not in {"children", "unknown_callees"}
        }


@dataclass(frozen=True, repr=False)
class Costs(Table):
    """The costs of an app's actions, by their names."""

    app: str
    actions: Mapping[str, ActionCost]

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        actions = {name: cost.as_dict() for name, cost in self.actions.items()}
        return {"app": self.app, "assumed": ASSUMED.replace("\n", " "), "actions": actions}

    def to_frame(self) -> Any:
        """A pandas DataFrame with the highest costs of each action."""
        rows = [
            (name, cost.paths, cost.constraints[1], cost.proof_seconds, cost.vbytes[1])
            for name, cost in self.actions.items()
        ]
        return frame(("action", "paths", "constraints", "proof_seconds", "vbytes"), rows)

    def _title(self) -> str:
        many = [
            f"{name} is sized for up to {c.escrows} escrows"
            for name, c in self.actions.items()
            if c.escrows > 1
        ]
        many += [
            f"{name} calls through an interface: add the costs of that app's action"
            for name, cost in self.actions.items()
            if cost.unknown_callees
        ]
        return "\n".join([f"costs of {self.app}", ASSUMED, *many])

    def _head(self) -> Sequence[str]:
        return ("action", "paths", "constraints", "proof, ms", "vbytes")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [
            (
                name,
                cost.paths,
                span(cost.constraints),
                None if cost.proof_seconds is None else round(cost.proof_seconds * 1000),
                span(cost.vbytes),
            )
            for name, cost in self.actions.items()
        ]

    def _lines(self) -> list[Sequence[Cell]]:
        rows: list[Sequence[Cell]] = []
        for name, cost in self.actions.items():
            own: list[tuple[int, str, str]] = [
                (each.constraints, location.place(each.file, each.line), shorten(each.code, 60))
                if each.file
                else (each.constraints, "", "the apps that mint its own tokens")
                for each in cost.lines[:SHOWN_LINES]
            ]
            if others := sum(each.constraints for each in cost.lines[SHOWN_LINES:]):
                own.append((others, "", "its other lines"))
            fixed = cost.constraints[1] - sum(each.constraints for each in cost.lines)
            own.append((fixed, "", "no line: inputs, fields and outputs"))
            rows += [("" if i else name, *row) for i, row in enumerate(own)]
        return rows

    def __str__(self) -> str:
        return f"{super().__str__()}\n\n{text_table(LINES_HEAD, self._lines())}"

    def _parts(self) -> list[Html]:
        lines = tag("p", "the lines that cost most"), html_table(LINES_HEAD, self._lines())
        return [*super()._parts(), *lines]


def span(values: Sequence[int]) -> int | str:
    """Return the lowest and the highest value as a cell of a table."""
    low, high = values
    return low if low == high else f"{low:,} to {high:,}"


def costs(app: type[PooledApp], *, timed: bool = True, progress: bool = True) -> Costs:
    """Return each action's constraints, proof time and vbytes, and the lines that cost most.

    No network is needed. Proofs are timed on this machine; `timed=False` saves the seconds that
    their keys take. The vbytes are an upper bound for a sender who pays from one coin of sats and
    one coin of each token, without other tokens in them. Each number counts with its longest
    encoding, and a list of escrows as full. Each further coin adds 58 vB. Other tokens in a coin
    add 43 vB, and up to 90 vB each. A private call that pays its own fee saves 58 vB. Fixed callees
    and children count. An app behind an interface is unknown, and the report says that it does not.

    A proof's time is the shortest of three, with its key loaded. Raises `InvalidInput` if the class
    does not compile.
    """
    if not (isinstance(app, type) and issubclass(app, PooledApp)):
        raise InvalidInput(
            f"got {as_given(app, 60)}, expected a class of an app",
            hint="give the class itself: grail.costs(Lending)",
        )
    return measured(app, timed=timed, progress=progress)


def measured(
    app: type[PooledApp],
    *,
    timed: bool,
    progress: bool = True,
    one_token_output: bool = False,
    children: bool = True,
) -> Costs:
    """Compute `costs`. With `one_token_output` as 0.4.0 did, and without `children` as 0.6.0."""
    description = describe(app)
    tracer, circuits = Tracer(app, description), description.compiled.circuits
    methods = {name: each for name, each in description.methods.items() if each.is_action}
    runs = {name: [*tracer.traces(name).values()] for name in methods}
    sizer = Sizer(description, [call for calls in runs.values() for call in calls])
    sizer.one_token_output, sizer.children = one_token_output, children
    actions = {}
    with showing(f"costs of {app.__name__}", len(methods), shown=progress and timed) as step:
        for name, method in methods.items():
            step(name)
            paths = [way for way in method.ways if isinstance(way, ExecutionPath)]
            sizes = [sizer.vbytes(c, p.action) for c, p in zip(runs[name], paths, strict=True)]
            callees = [
                {
                    each.field: [*proofs_of(each, children=children)]
                    for each in used_by(c, children=children)
                }
                for c in runs[name]
            ]
            counts = [
                circuits[path.action].constraints + sum(n for each in of.values() for _, n in each)
                for path, of in zip(paths, callees, strict=True)
            ]
            at = counts.index(max(counts))
            largest, called = paths[at], callees[at]
            proofs = [largest, *(path for each in called.values() for path, _ in each)]
            actions[name] = ActionCost(
                len(paths),
                (min(counts), max(counts)),
                (min(sizes), max(sizes)),
                max(len(call.answered) for call in runs[name]),
                sum(proof_seconds(each.r1cs, each.program) for each in proofs) if timed else None,
                _lines(largest, tracer.files, called),
                _most_requests(paths, Child),
                _most_requests(paths, Invoke),
            )
    return Costs(app.__name__, actions)


def _most_requests(paths: Sequence[ExecutionPath], kind: type) -> int:
    return max(sum(isinstance(each, kind) for each in path.links.requests) for path in paths)


def _lines(
    path: ExecutionPath,
    files: Collection[str],
    called: Mapping[str, Sequence[tuple[ExecutionPath, int]]],
) -> tuple[LineCost, ...]:
    """All that another app adds counts for the line that uses it, its own proof too."""
    claims = [claim for claim in path.claims if claim.first < path.own]
    found = Counter[tuple[str, int]]()
    bounds = pairwise([*(claim.first for claim in claims), path.own])
    for claim, (first, end) in zip(claims, bounds, strict=True):
        spans = [start for start, stop in path.links.spans if start <= first < stop]
        of = path.claim_at(min(spans)) if spans else claim
        if of.file in files:
            found[of.file, of.line] += end - first
        if spans and first == min(spans):
            field, _, method = claim.message.partition(".")
            method = DEPLOY if method == "start" else method
            if (proofs := called.get(field)) and proofs[0][0].action.partition(".")[0] == method:
                found[of.file, of.line] += sum(count for _, count in proofs)
    return tuple(LineCost(*at, linecache.getline(*at).strip(), n) for at, n in found.most_common())
