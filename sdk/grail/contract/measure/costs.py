"""What each action of an app costs: constraints, the time of its proof, and virtual bytes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass
from itertools import pairwise
from textwrap import shorten
from typing import Any

from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.other_apps.links import Child, Invoke
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.measure.other_apps import iter_callee_proofs, iter_used_apps
from grail.contract.measure.proof_time import measure_proof_seconds
from grail.contract.measure.sizes import SIZE_ASSUMPTIONS, TxSizeEstimator
from grail.contract.measure.traces import PathTracer
from grail.contract.pipeline.pooled_compiler import describe
from grail.contract.pooled_app import PooledApp
from grail.contract.reflection.source_text import read_line
from grail.display import Cell, Html, Table, make_frame, render_html_table, text_table
from grail.display.progress import open_progress_bar
from grail.errors import InvalidInput
from grail.markup import card
from grail.user_input.short_repr import format_input
from grail.zk import location

SHOWN_LINES = 3
"""Number of lines that the table shows for each action."""

LINE_TABLE_HEADER = ("action", "constraints", "line", "code")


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

    _may_omit_rows = False

    app: str
    actions: Mapping[str, ActionCost]

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        actions = {name: cost.as_dict() for name, cost in self.actions.items()}
        return {"app": self.app, "assumed": SIZE_ASSUMPTIONS.replace("\n", " "), "actions": actions}

    def to_frame(self) -> Any:
        """A pandas DataFrame with the highest costs of each action."""
        rows = [
            (name, cost.paths, cost.constraints[1], cost.proof_seconds, cost.vbytes[1])
            for name, cost in self.actions.items()
        ]
        return make_frame(("action", "paths", "constraints", "proof_seconds", "vbytes"), rows)

    def _title(self) -> str:
        notes = [
            f"{name} is sized for up to {c.escrows} escrows"
            for name, c in self.actions.items()
            if c.escrows > 1
        ]
        notes += [
            f"{name} calls through an interface: add the costs of that app's action"
            for name, cost in self.actions.items()
            if cost.unknown_callees
        ]
        return "\n".join([f"costs of {self.app}", SIZE_ASSUMPTIONS, *notes])

    def _head(self) -> Sequence[str]:
        return ("action", "paths", "constraints", "proof, ms", "vbytes")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        rows: list[Sequence[Cell]] = []
        for name, cost in self.actions.items():
            proof_ms = None if cost.proof_seconds is None else round(cost.proof_seconds * 1000)
            rows.append((name, cost.paths, span(cost.constraints), proof_ms, span(cost.vbytes)))
        return rows

    def _build_line_rows(self) -> list[Sequence[Cell]]:
        rows: list[Sequence[Cell]] = []
        for name, cost in self.actions.items():
            action_rows: list[tuple[int, str, str]] = []
            for line_cost in cost.lines[:SHOWN_LINES]:
                if line_cost.file:
                    position = location.format_location(line_cost.file, line_cost.line)
                    code = shorten(line_cost.code, 60)
                else:
                    position = ""
                    code = "the apps that mint its own tokens"
                action_rows.append((line_cost.constraints, position, code))
            other_constraints = sum(line_cost.constraints for line_cost in cost.lines[SHOWN_LINES:])
            if other_constraints:
                action_rows.append((other_constraints, "", "other lines"))
            overhead = cost.constraints[1] - sum(line_cost.constraints for line_cost in cost.lines)
            action_rows.append((overhead, "", "overhead: inputs, fields and outputs"))
            rows += [("" if i else name, *row) for i, row in enumerate(action_rows)]
        return rows

    def __str__(self) -> str:
        return f"{super().__str__()}\n\n{text_table(LINE_TABLE_HEADER, self._build_line_rows())}"

    def _render_parts(self) -> list[Html]:
        table = render_html_table(LINE_TABLE_HEADER, self._build_line_rows())
        return [*super()._render_parts(), card.section("Most expensive lines", table, is_open=True)]


def span(values: Sequence[int]) -> int | str:
    """Format the range from the lowest to the highest value as a table cell."""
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
            f"got {format_input(app, 60)}, expected a class of an app",
            hint="pass the class itself: grail.costs(Lending)",
        )
    return measure_costs(app, timed=timed, progress=progress)


def measure_costs(
    app: type[PooledApp],
    *,
    timed: bool,
    progress: bool = True,
    one_token_output: bool = False,
    include_children: bool = True,
) -> Costs:
    """Compute `costs`. The last two options give the figures of costs files of 0.4.0 and 0.6.0."""
    description = describe(app, progress=progress)
    tracer = PathTracer(app, description)
    circuits = description.compiled.circuits
    methods = {name: method for name, method in description.methods.items() if method.is_action}
    runs = {name: list(tracer.trace_paths(name).values()) for name in methods}
    sizer = TxSizeEstimator(description, [call for calls in runs.values() for call in calls])
    sizer.one_token_output = one_token_output
    sizer.include_children = include_children
    actions = {}
    with open_progress_bar(
        f"costs of {app.__name__}", len(methods), shown=progress and timed
    ) as step:
        for name, method in methods.items():
            step(name)
            paths = [path for path in method.paths if isinstance(path, ExecutionPath)]
            sizes = [
                sizer.estimate_vbytes(c, p.action) for c, p in zip(runs[name], paths, strict=True)
            ]
            callees = []
            counts = []
            for path, run in zip(paths, runs[name], strict=True):
                proofs_by_callee = {
                    callee.field: list(
                        iter_callee_proofs(callee, include_children=include_children)
                    )
                    for callee in iter_used_apps(run, include_children=include_children)
                }
                constraints = circuits[path.action].constraints
                for callee_proofs in proofs_by_callee.values():
                    constraints += sum(count for _, count in callee_proofs)
                callees.append(proofs_by_callee)
                counts.append(constraints)
            # The time and the costs by line are those of the worst case.
            index = counts.index(max(counts))
            largest_path = paths[index]
            largest_callees = callees[index]
            proofs = [largest_path]
            for callee_proofs in largest_callees.values():
                proofs += [callee_path for callee_path, _ in callee_proofs]
            seconds = None
            if timed:
                seconds = sum(measure_proof_seconds(path.r1cs, path.program) for path in proofs)
            actions[name] = ActionCost(
                len(paths),
                (min(counts), max(counts)),
                (min(sizes), max(sizes)),
                max(len(call.answered) for call in runs[name]),
                seconds,
                _compute_line_costs(largest_path, tracer.files, largest_callees),
                _count_max_requests(paths, Child),
                _count_max_requests(paths, Invoke),
            )
    return Costs(app.__name__, actions)


def _count_max_requests(paths: Sequence[ExecutionPath], kind: type) -> int:
    return max(sum(isinstance(request, kind) for request in path.links.requests) for path in paths)


def _compute_line_costs(
    path: ExecutionPath,
    files: Collection[str],
    proofs_by_callee: Mapping[str, Sequence[tuple[ExecutionPath, int]]],
) -> tuple[LineCost, ...]:
    """Count constraints by line. Another app's, with its proof, go to the line that uses it."""
    claims = [claim for claim in path.claims if claim.first < path.own]
    counts = Counter[tuple[str, int]]()
    bounds = pairwise([*(claim.first for claim in claims), path.own])
    for claim, (first, end) in zip(claims, bounds, strict=True):
        spans = [start for start, stop in path.links.spans if start <= first < stop]
        charged_claim = path.find_claim(min(spans)) if spans else claim
        if charged_claim.file in files:
            counts[charged_claim.file, charged_claim.line] += end - first
        if spans and first == min(spans):
            field, _, method = claim.message.partition(".")
            method = DEPLOY if method == "start" else method
            if (proofs := proofs_by_callee.get(field)) and proofs[0][0].action.partition(".")[
                0
            ] == method:
                counts[charged_claim.file, charged_claim.line] += sum(count for _, count in proofs)
    return tuple(
        LineCost(*source_line, read_line(*source_line), n)
        for source_line, n in counts.most_common()
    )
