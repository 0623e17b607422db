"""Which paths of an app's methods a program's calls took, and which rules they saw hold and fail.

A rule is a `tx.require`, or a line that refuses the call in another way, such as an `assert`. Lines
and rules pass only in calls that the app accepted. A refused call covers just the rule that
refused it.
"""

from __future__ import annotations

import hashlib
import inspect
import json
import linecache
import os
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Literal, NamedTuple

from grail.contract.call import DEPLOY, STATE
from grail.contract.description import Claim, ExecutionPath, FailingPath, Method
from grail.contract.guarded import PooledApp
from grail.contract.measure.recording import Circuits, Ending, circuits_of, origin
from grail.contract.measure.traces import Place, Trace, Tracer
from grail.contract.merging.guards import Guard
from grail.contract.pooled_compiler import describe
from grail.display import Cell, text_table
from grail.errors import escaped

PRAGMA = re.compile(r"#\s*pragma:\s*no cover")

Branches = tuple[bool, ...]


class Item(NamedTuple):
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


class Count(NamedTuple):
    """The accepted calls that passed an item, and the calls that it refused.

    A count is None where no call is expected: a path refuses nothing, for example.
    """

    passed: int | None
    refused: int | None = None


class Coverage:
    """The counts of all items. Each path is one case to cover, and each rule is two."""

    def __init__(self) -> None:
        self.items: dict[Item, Count] = {}

    def add(self, items: Iterable[tuple[Item, Count]]) -> None:
        """Add counts to those that are there."""
        for item, count in items:
            pairs = zip(count, self.items.get(item, (0, 0)), strict=True)
            self.items[item] = Count(*(n if n is None else n + (m or 0) for n, m in pairs))

    def to_json(self) -> str:
        """Serialize the counts, for `add_json` in another process."""
        return json.dumps([*self.items.items()])

    def add_json(self, text: str) -> None:
        """Add the counts that `to_json` wrote."""
        self.add((Item(*item), Count(*count)) for item, count in json.loads(text))

    @property
    def percent(self) -> float:
        """The share of all cases that are covered. It is 0 if there is no app."""
        covered, cases = _covered(self.items.items())
        return 100 * covered / (cases or 1)

    def text(self, root: Path) -> str:
        """A table for each app, and the total. Paths of files are relative to `root`."""
        apps = defaultdict[tuple[str, str, str], list[tuple[Item, Count]]](list)
        for item, count in self.items.items():
            if item.kind != "line":
                apps[item.home, item.app, item.variant].append((item, count))
        parts, namesakes = [], Counter(key[:2] for key in apps)
        for (home, app, variant), items in sorted(apps.items()):
            rows: list[list[Cell]] = []
            for (item, count), before in zip(items, [None, *items], strict=False):
                method = "" if before and before[0].method == item.method else item.method
                other = "" if item.file == home else "/".join(Path(item.file).parts[-2:]) + ":"
                rows.append([method, f"{other}{item.line}", *count, _said(item, count)])
            table = text_table(("action", "line", "passed", "refused", "path or rule"), rows)
            which = f" ({variant})" if namesakes[home, app] > 1 else ""
            title = escaped(f"{os.path.relpath(home, root)}: {app}{which}")
            parts.append(f"{title}, {_share(items)}\n{table}")
        return "\n\n".join([*parts, f"total: {_share(self.items.items())}"])

    def lcov(self, root: Path) -> str:
        """The counts as an LCOV tracefile, in which each case is a branch."""
        files = defaultdict[str, list[tuple[Item, Count]]](list)
        for item, count in sorted(self.items.items()):
            files[item.file].append((item, count))
        out = []
        for file, items in sorted(files.items()):
            lines, cases = Counter[int](), []
            for block, (item, count) in enumerate(items):
                if item.kind == "line":
                    lines[item.line] += count.passed or 0
                else:
                    cases += [
                        (item.line, block, i, n) for i, n in enumerate(count) if n is not None
                    ]
            out += ["TN:", f"SF:{Path(os.path.relpath(file, root)).as_posix()}"]
            out += [f"BRDA:{line},{block},{i},{n}" for line, block, i, n in sorted(cases)]
            out += [f"BRF:{len(cases)}", f"BRH:{sum(n > 0 for *_, n in cases)}"]
            out += [f"DA:{line},{n}" for line, n in sorted(lines.items())]
            out += [f"LF:{len(lines)}", f"LH:{sum(n > 0 for n in lines.values())}", "end_of_record"]
        return "".join(f"{line}\n" for line in out)


def _covered(items: Iterable[tuple[Item, Count]]) -> tuple[int, int]:
    cases = [n for item, count in items if item.kind != "line" for n in count if n is not None]
    return sum(n > 0 for n in cases), len(cases)


def _share(items: Iterable[tuple[Item, Count]]) -> str:
    covered, cases = _covered(items)
    return f"{covered} of {cases} cases covered, {1000 * covered // (cases or 1) / 10:g} %"


def _said(item: Item, count: Count) -> str:
    if item.kind == "path":
        return f"{'' if count.passed else 'NEVER TAKEN: '}{item.text}"
    never = [word for word, n in zip(("HELD", "FAILED"), count, strict=True) if n == 0]
    return f"NEVER {' OR '.join(never)}: {item.text}" if never else item.text


def items_of(
    app: type[PooledApp], home: str, endings: Iterable[Ending], *, opened: bool = True
) -> Iterator[tuple[Item, Count]]:
    """Yield the items of an app's actions and queries, with their counts. Raises `InvalidInput`.

    With `opened`, the calls of apps with these rules that were opened, and not deployed, count too.
    """
    description = describe(app)
    tracer, rules = Tracer(app, description), circuits_of(description)[1:]
    ours = {(origin(app), *rules), *[("", *rules)] * opened}
    own = Counter(ending[1:] for ending in endings if ending[0] in ours)
    variant = _variant(app, rules)
    for name, method in description.methods.items():
        if name != STATE:
            function = inspect.unwrap(app.start if name == DEPLOY else getattr(app, name))
            code = function.__code__
            at = (code.co_filename, code.co_firstlineno)
            at = tracer.statement(*at) if at[0] in tracer.files else (home, _class_line(app))
            ended = {(went, rule): n for (of, went, rule), n in own.items() if of == name}
            yield from _of_method(
                Item(home, app.__name__, name, "path", *at, variant=variant), method, tracer, ended
            )


def _variant(app: type, rules: Circuits) -> str:
    """The function that made a class, the numbers that its methods took from there, and a hash."""
    taken: dict[str, object] = {}
    for function in map(inspect.unwrap, filter(inspect.isfunction, vars(app).values())):
        with suppress(ValueError):  # a variable of that function has no value yet
            taken |= inspect.getclosurevars(function).nonlocals
    numbers = [f"{name}={n}" for name, n in sorted(taken.items()) if isinstance(n, int)]
    maker = app.__qualname__.replace(".<locals>", "").split(".")[:-1]
    return ", ".join([*maker, *numbers, hashlib.sha256(repr(rules).encode()).hexdigest()[:8]])


def _class_line(app: type) -> int:
    try:
        return inspect.getsourcelines(app)[1]
    except (OSError, TypeError):
        return 1


def _of_method(
    head: Item, method: Method, tracer: Tracer, ended: Mapping[tuple[Branches, int | None], int]
) -> Iterator[tuple[Item, Count]]:
    traces = tracer.traces(method.name)
    taken = {went: ended.get((went, None), 0) for went in traces}
    ran = {went: {tracer.statement(*at) for at in each.lines} for went, each in traces.items()}
    required = {rule for trace in traces.values() for rule in trace.required}
    refused = Counter[tuple[Place, str]]()

    def count(rule: Claim | FailingPath, ending: tuple[Branches, int | None]) -> None:
        refused[tracer.statement(rule.file, rule.line), rule.message] += ended.get(ending, 0)

    for way in method.ways:
        if isinstance(way, ExecutionPath):
            for claim in way.claims:
                if (claim.file, claim.line, claim.message) in required:
                    count(claim, (way.answers, claim.first))
        elif way.file in tracer.files:
            count(way, (way.answers, None))

    def reaching(went: Branches, guards: Iterable[Guard | None]) -> int:
        """Count a path's calls under the most taken of these guards."""
        return max(
            taken[went]
            if each is None
            else sum(ended.get((went, ~s.number), 0) for s in each.sides)
            for each in guards
        )

    def passing(at: Place) -> list[int]:
        return [
            reaching(went, (g for n in t.lines if tracer.statement(*n) == at for g in t.guards[n]))
            for went, t in traces.items()
            if at in ran[went]
        ]

    # A path may run a rule's line without the rule, as in `if big: tx.require(..)`.
    checking = defaultdict[tuple[Place, str], dict[Branches, int]](dict)
    for went, trace in traces.items():
        for file, line, message in trace.required:
            calls = reaching(went, trace.guards[file, line, message])
            checking[tracer.statement(file, line), message][went] = calls

    rules = {at for at, _ in refused}
    for went, trace in traces.items():
        if not any(map(_is_excluded, ran[went] - rules)):
            text = _path_in_words(trace, [*traces])
            branches = "".join("ny"[answer] for answer in went)
            yield head._replace(text=text, branches=branches), Count(taken[went])
    yield from _sides(head, traces, tracer, ended)
    for (at, message), failed in sorted(refused.items()):
        if not _is_excluded(at):
            text = message.partition("\n")[0]  # pytest adds lines to the message of an `assert`
            if text in {"", "does not hold"}:
                text = linecache.getline(*at).strip() or message
            counts = [*checking[at, message].values()] or passing(at)
            held = sum(counts) if counts else None
            item = head._replace(kind="rule", file=at[0], line=at[1], text=text)
            yield item, Count(held, failed)
    for at in sorted(rules.union(*ran.values())):
        if not _is_excluded(at):
            calls = sum(passing(at)) + sum(n for (place, _), n in refused.items() if place == at)
            yield head._replace(kind="line", file=at[0], line=at[1]), Count(calls)


def _sides(
    head: Item,
    traces: Mapping[Branches, Trace],
    tracer: Tracer,
    ended: Mapping[tuple[Branches, int | None], int],
) -> Iterator[tuple[Item, Count]]:
    """Yield each side of a merged branch as a case. A side that always refuses is a rule."""
    counts = Counter[tuple[object, Place, bool]]()
    for went, trace in traces.items():
        for at, (site, line) in enumerate(trace.merged.branches):
            for number in (2 * at, 2 * at + 1):
                if number not in trace.merged.refusing:
                    counts[site, line, number == 2 * at] += ended.get((went, ~number), 0)
    for nth, ((_, line, holds), count) in enumerate(counts.items()):
        if line[0] in tracer.files and not _is_excluded(line):
            text = f"side: {holds} in `{linecache.getline(*line).strip()}`"
            side = head._replace(file=line[0], line=line[1], text=text, branches=f"side {nth}")
            yield side, Count(count)


def _is_excluded(at: Place) -> bool:
    return PRAGMA.search(linecache.getline(*at)) is not None


def _path_in_words(trace: Trace, paths: Sequence[Branches]) -> str:
    """Name a path by the branches at which another path leaves it."""
    parts = [
        f"{said} (line {line})"
        for i, ((_, line), said) in trace.conditions.items()
        if any(other[: i + 1] == (*trace.went[:i], not trace.went[i]) for other in paths)
    ]
    if trace.places.exact:
        parts.insert(0, f"{len(trace.answered)} of {type(trace.answered[0]).__name__}")
    return f"path: {', '.join(parts)}" if parts else "the only path"
