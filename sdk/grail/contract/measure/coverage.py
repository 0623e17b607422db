"""Reports which execution paths a program's calls took, and which rules held or failed.

A rule is a `tx.require`, or a line that refuses the call in another way, such as an `assert`. Lines
and rules pass only in calls that the app accepted. A refused call covers just the rule that
refused it.
"""

from __future__ import annotations

import hashlib
import inspect
import json
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Literal, NamedTuple

from grail.contract.app_class.call import DEPLOY, STATE
from grail.contract.compiled.claims import Claim
from grail.contract.compiled.description import Method
from grail.contract.compiled.execution_paths import ExecutionPath, FailingPath
from grail.contract.execution.merging.guards import Guard
from grail.contract.measure.recording import (
    AppFingerprint,
    CallOutcome,
    fingerprint_app,
    format_class_origin,
)
from grail.contract.measure.traces import PathTrace, PathTracer, SourceLine
from grail.contract.pipeline.pooled_compiler import describe
from grail.contract.pooled_app import PooledApp
from grail.contract.reflection.class_lines import find_class_line
from grail.contract.reflection.source_text import read_line
from grail.display import Cell, text_table
from grail.errors import escaped
from grail.storage.relative_paths import format_relative_path

PRAGMA = re.compile(r"#\s*pragma:\s*no cover")

Branches = tuple[bool, ...]


class CoverageItem(NamedTuple):
    """A path, a rule or a line of one method. `home` is the file that defines the app's class.

    `variant` tells classes of one name and one file apart: a text for the user, and a hash.
    """

    home: str
    app: str
    method: str
    kind: Literal["path", "rule", "line"]
    file: str
    line: int
    text: str = ""
    branches: str = ""
    variant: str = ""


class HitCount(NamedTuple):
    """The numbers of accepted calls that passed an item, and of calls that it rejected.

    A count is None where no call is expected: a path refuses nothing, for example.
    """

    passed: int | None
    refused: int | None = None


class Coverage:
    """The counts of all items. Each path is one case to cover, and each rule is two."""

    def __init__(self) -> None:
        self.items: dict[CoverageItem, HitCount] = {}

    def add(self, items: Iterable[tuple[CoverageItem, HitCount]]) -> None:
        """Add these counts to the totals."""
        for item, count in items:
            pairs = zip(count, self.items.get(item, (0, 0)), strict=True)
            self.items[item] = HitCount(*(n if n is None else n + (m or 0) for n, m in pairs))

    def to_json(self) -> str:
        """Serialize the counts, for `add_json` in another process."""
        return json.dumps(list(self.items.items()))

    def add_json(self, text: str) -> None:
        """Add the counts that `to_json` wrote."""
        self.add((CoverageItem(*item), HitCount(*count)) for item, count in json.loads(text))

    @property
    def percent(self) -> float:
        """The share of all cases that are covered. It is 0 if there is no app."""
        covered, cases = _count_covered_cases(self.items.items())
        return 100 * covered / (cases or 1)

    def text(self, root: Path) -> str:
        """A table for each app, and the total. Paths of files are relative to `root`."""
        apps = defaultdict[tuple[str, str, str], list[tuple[CoverageItem, HitCount]]](list)
        for item, count in self.items.items():
            if item.kind != "line":
                apps[item.home, item.app, item.variant].append((item, count))
        parts = []
        variant_counts = Counter(key[:2] for key in apps)
        for (home, app, variant), items in sorted(apps.items()):
            rows: list[list[Cell]] = []
            for (item, count), previous in zip(items, [None, *items], strict=False):
                method = "" if previous and previous[0].method == item.method else item.method
                file_prefix = (
                    "" if item.file == home else "/".join(Path(item.file).parts[-2:]) + ":"
                )
                rows.append(
                    [method, f"{file_prefix}{item.line}", *count, _format_item_status(item, count)]
                )
            table = text_table(("action", "line", "accepted", "rejected", "path or rule"), rows)
            suffix = f" ({variant})" if variant_counts[home, app] > 1 else ""
            title = escaped(f"{format_relative_path(home, root)}: {app}{suffix}")
            parts.append(f"{title}, {_format_coverage_ratio(items)}\n{table}")
        return "\n\n".join([*parts, f"total: {_format_coverage_ratio(self.items.items())}"])

    def format_lcov(self, root: Path) -> str:
        """The counts as an LCOV tracefile, in which each case is a branch."""
        files = defaultdict[str, list[tuple[CoverageItem, HitCount]]](list)
        for item, count in sorted(self.items.items()):
            files[item.file].append((item, count))
        records = []
        for file, items in sorted(files.items()):
            lines = Counter[int]()
            cases = []
            for block, (item, count) in enumerate(items):
                if item.kind == "line":
                    lines[item.line] += count.passed or 0
                else:
                    cases += [
                        (item.line, block, i, n) for i, n in enumerate(count) if n is not None
                    ]
            records += ["TN:", f"SF:{format_relative_path(file, root)}"]
            records += [f"BRDA:{line},{block},{i},{n}" for line, block, i, n in sorted(cases)]
            records += [f"BRF:{len(cases)}", f"BRH:{sum(n > 0 for *_, n in cases)}"]
            records += [f"DA:{line},{n}" for line, n in sorted(lines.items())]
            records += [
                f"LF:{len(lines)}",
                f"LH:{sum(n > 0 for n in lines.values())}",
                "end_of_record",
            ]
        return "".join(f"{line}\n" for line in records)


def _count_covered_cases(items: Iterable[tuple[CoverageItem, HitCount]]) -> tuple[int, int]:
    cases = [n for item, count in items if item.kind != "line" for n in count if n is not None]
    return sum(n > 0 for n in cases), len(cases)


def _format_coverage_ratio(items: Iterable[tuple[CoverageItem, HitCount]]) -> str:
    covered, cases = _count_covered_cases(items)
    return f"{covered} of {cases} cases covered, {1000 * covered // (cases or 1) / 10:g} %"


def _format_item_status(item: CoverageItem, count: HitCount) -> str:
    if item.kind == "path":
        return f"{'' if count.passed else 'NEVER TAKEN: '}{item.text}"
    missing_outcomes = [word for word, n in zip(("HELD", "FAILED"), count, strict=True) if n == 0]
    return f"NEVER {' OR '.join(missing_outcomes)}: {item.text}" if missing_outcomes else item.text


def measure_app_coverage(
    app: type[PooledApp],
    app_file: str,
    outcomes: Iterable[CallOutcome],
    *,
    include_opened: bool = True,
) -> Iterator[tuple[CoverageItem, HitCount]]:
    """Yield the items of an app's actions and views, with their counts. Raises `InvalidInput`.

    With `include_opened`, the calls of apps with these rules that were opened, and not deployed,
    count too.
    """
    description = describe(app)
    tracer = PathTracer(app, description)
    rules = fingerprint_app(description)[1:]
    app_keys = {(format_class_origin(app), *rules), *[("", *rules)] * include_opened}
    outcome_counts = Counter(outcome[1:] for outcome in outcomes if outcome[0] in app_keys)
    variant = _describe_class_variant(app, rules)
    for name, method in description.methods.items():
        if name != STATE:
            function = inspect.unwrap(app.start if name == DEPLOY else getattr(app, name))
            code = function.__code__
            source_line = (code.co_filename, code.co_firstlineno)
            source_line = (
                tracer.statement(*source_line)
                if source_line[0] in tracer.files
                else (app_file, find_class_line(app))
            )
            method_counts = {
                (decisions, rule): n
                for (method_name, decisions, rule), n in outcome_counts.items()
                if method_name == name
            }
            yield from _measure_method_coverage(
                CoverageItem(app_file, app.__name__, name, "path", *source_line, variant=variant),
                method,
                tracer,
                method_counts,
            )


def _describe_class_variant(app: type, rules: AppFingerprint) -> str:
    """Identify a class by its factory function, the integers in its closures, and a hash."""
    closure_values: dict[str, object] = {}
    for function in map(inspect.unwrap, filter(inspect.isfunction, vars(app).values())):
        with suppress(ValueError):  # a variable of that function has no value yet
            closure_values |= inspect.getclosurevars(function).nonlocals
    numbers = [f"{name}={n}" for name, n in sorted(closure_values.items()) if isinstance(n, int)]
    factory_path = app.__qualname__.replace(".<locals>", "").split(".")[:-1]
    return ", ".join(
        [*factory_path, *numbers, hashlib.sha256(repr(rules).encode()).hexdigest()[:8]]
    )


def _measure_method_coverage(
    template: CoverageItem,
    method: Method,
    tracer: PathTracer,
    outcome_counts: Mapping[tuple[Branches, int | None], int],
) -> Iterator[tuple[CoverageItem, HitCount]]:
    traces = tracer.trace_paths(method.name)
    path_counts = {decisions: outcome_counts.get((decisions, None), 0) for decisions in traces}
    statements_by_path = {
        decisions: {tracer.statement(*source_line) for source_line in trace.lines}
        for decisions, trace in traces.items()
    }
    explicit_rules = {rule for trace in traces.values() for rule in trace.required}
    rejection_counts = Counter[tuple[SourceLine, str]]()

    def add_rejections(rule: Claim | FailingPath, outcome: tuple[Branches, int | None]) -> None:
        rejection_counts[tracer.statement(rule.file, rule.line), rule.message] += (
            outcome_counts.get(outcome, 0)
        )

    for path in method.paths:
        if isinstance(path, ExecutionPath):
            for claim in path.claims:
                if (claim.file, claim.line, claim.message) in explicit_rules:
                    add_rejections(claim, (path.answers, claim.first))
        elif path.file in tracer.files:
            add_rejections(path, (path.answers, None))

    def count_guarded_calls(decisions: Branches, guard: Guard | None) -> int:
        """Return the number of a path's calls that ran under this guard."""
        if guard is None:
            return path_counts[decisions]
        return sum(outcome_counts.get((decisions, ~side.number), 0) for side in guard.sides)

    def count_calls_by_path(source_line: SourceLine) -> list[int]:
        call_counts = []
        for decisions, trace in traces.items():
            if source_line not in statements_by_path[decisions]:
                continue
            # A statement may span several lines, each with its own guards.
            lines = [line for line in trace.lines if tracer.statement(*line) == source_line]
            guards = [guard for line in lines for guard in trace.guards[line]]
            call_counts.append(max(count_guarded_calls(decisions, guard) for guard in guards))
        return call_counts

    # A path may run a rule's line without the rule, as in `if big: tx.require(..)`.
    pass_counts = defaultdict[tuple[SourceLine, str], dict[Branches, int]](dict)
    for decisions, trace in traces.items():
        for file, line, message in trace.required:
            rule_guards = trace.guards[file, line, message]
            calls = max(count_guarded_calls(decisions, guard) for guard in rule_guards)
            pass_counts[tracer.statement(file, line), message][decisions] = calls

    rule_lines = {source_line for source_line, _ in rejection_counts}
    for decisions, trace in traces.items():
        if not any(map(_is_excluded, statements_by_path[decisions] - rule_lines)):
            text = _describe_path(trace, list(traces))
            branches = "".join("ny"[answer] for answer in decisions)
            yield template._replace(text=text, branches=branches), HitCount(path_counts[decisions])
    yield from _measure_merged_branch_coverage(template, traces, tracer, outcome_counts)
    for (source_line, message), fail_count in sorted(rejection_counts.items()):
        if not _is_excluded(source_line):
            text = message.partition("\n")[0]  # pytest adds lines to the message of an `assert`
            if text in {"", "does not hold"}:
                text = read_line(*source_line) or message
            counts = list(pass_counts[source_line, message].values())
            if not counts:
                counts = count_calls_by_path(source_line)
            pass_count = sum(counts) if counts else None
            item = template._replace(
                kind="rule", file=source_line[0], line=source_line[1], text=text
            )
            yield item, HitCount(pass_count, fail_count)
    for source_line in sorted(rule_lines.union(*statements_by_path.values())):
        if not _is_excluded(source_line):
            calls = sum(count_calls_by_path(source_line)) + sum(
                n for (place, _), n in rejection_counts.items() if place == source_line
            )
            yield (
                template._replace(kind="line", file=source_line[0], line=source_line[1]),
                HitCount(calls),
            )


def _measure_merged_branch_coverage(
    template: CoverageItem,
    traces: Mapping[Branches, PathTrace],
    tracer: PathTracer,
    outcome_counts: Mapping[tuple[Branches, int | None], int],
) -> Iterator[tuple[CoverageItem, HitCount]]:
    """Yield each side of a merged branch as a case. A side that always rejects is a rule."""
    counts = Counter[tuple[object, SourceLine, bool]]()
    for decisions, trace in traces.items():
        for branch_index, (site, line) in enumerate(trace.merged.branches):
            for number in (2 * branch_index, 2 * branch_index + 1):
                if number not in trace.merged.refusing:
                    counts[site, line, number == 2 * branch_index] += outcome_counts.get(
                        (decisions, ~number), 0
                    )
    for index, ((_, line, holds), count) in enumerate(counts.items()):
        if line[0] in tracer.files and not _is_excluded(line):
            text = f"the {holds} branch of `{read_line(*line)}`"
            side = template._replace(
                file=line[0], line=line[1], text=text, branches=f"side {index}"
            )
            yield side, HitCount(count)


def _is_excluded(source_line: SourceLine) -> bool:
    return PRAGMA.search(read_line(*source_line)) is not None


def _describe_path(trace: PathTrace, paths: Sequence[Branches]) -> str:
    """Name a path by the branches at which another path leaves it."""
    parts = []
    for index, ((_, line), condition_text) in trace.conditions.items():
        other_branch = (*trace.decisions[:index], not trace.decisions[index])
        if any(other[: index + 1] == other_branch for other in paths):
            parts.append(f"{condition_text} (line {line})")
    if trace.places.exact:
        parts.insert(0, f"{len(trace.answered)} of {type(trace.answered[0]).__name__}")
    return f"path: {', '.join(parts)}" if parts else "the only path"
