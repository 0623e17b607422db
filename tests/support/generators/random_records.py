"""Random methods on records, enums and nested maps, judged by real dataclasses, enums and dicts.

The simulation and the circuits share `grail.contract.datatypes.composites`, so neither can judge the other. The
judge runs the same text on a `SimpleNamespace`, with no code of the SDK.

    PYTHONPATH=tests/support python -m generators.random_records FIRST_SEED COUNT
"""

import linecache
import sys
import textwrap
import warnings
from collections import Counter, defaultdict
from dataclasses import astuple, replace
from random import Random
from types import ModuleType, SimpleNamespace
from unittest.mock import patch

from reference_models import unique_apps

from grail.contract.checks import sample_runs
from grail.contract.checks.samples import MockAppResolver, Sample, SampledApp
from grail.contract.execution import branches, class_strategies
from grail.contract.execution.merging.plan import plans_by_layout
from grail.contract.execution.merging.running import TooManyPaths
from grail.contract.execution.plain.around import CallContext
from grail.contract.execution.plain.outline import describe_without_circuits
from grail.contract.execution.traced.other_apps import CompiledClass
from grail.contract.pipeline import pooled_compiler
from grail.contract.pipeline.traced_app import describe_view_paths
from grail.errors import InvalidInput

SOURCE = """
import copy
from dataclasses import dataclass, field, replace
from enum import STRICT, Enum, Flag, IntEnum
from grail import Map, PooledApp, action

Tone = Enum("Tone", "RED GREEN BLUE")
Size = IntEnum("Size", dict(S=1, M=2, L=5))
Role = Flag("Role", dict(A=1, B=2, C=8))

@dataclass(frozen=True, order=True)
class Bid:
    price: int
    size: int = field(default_factory=lambda: 1)
    tag: int = field(default=0, compare=False)

@dataclass(slots={slots})
class Rec:
    n: int = 0
    m: int = 3
    o: int | None = None
    {part}

    def grow(self, by):
        if by > 1:
            self.n += by
        self.m += 1

    def twin(self):
        return type(self)(self.m)

    @property
    def total(self):
        return self.n + self.m

def move(source, target):
    source.m += 1
    target.m += source.m

def run(self, a, b, c, {names}):
    p, q, x = {first}, {second}, a + b + c
{body}
    return p.n, p.m, q.n, q.m, x

class App(PooledApp):
    one: Rec = Rec()
    row: list[Rec] = [Rec()] * 2
    {fields}
    full: Map[int, Rec] = Map(capacity=7)
    some: Map[int, Rec] = Map(capacity=7, removes=True)
    deep: Map[int, Map[int, Rec]] = Map(capacity=63)

    @action
    def act(self, tx, a: int, b: int, c: int, {typed}):
        return run(self, a, b, c, {names})
"""
WITH_ENUMS = {
    "part": "t: Tone = Tone.GREEN",
    "fields": "size: Size = Size.S; role: Role = Role.A",
    "names": "t, s, r",
    "typed": "t: Tone, s: Size, r: Role",
}
GRAMMAR = {
    "key": "a; b; c; a; b; 1",
    "place": "self.full[{key}]; self.full[{key}]; self.full[{key}]; self.deep[{key}][{key}];"
    "self.one; self.row[{key} % 2]",
    "name": "p; q",
    "old": "{name}; {name}; {place}",
    "record": "{old}; {old}; Rec({number}); replace({old}, m={number}); {name}.twin();"
    "self.some.setdefault({key}, Rec(c)); self.some.pop({key}, Rec(9))",
    "number": "a; c; x; 2; {old}.n; {old}.m; {old}.total",
    "test": "a == b; c > 0; {old}.n > {key}; {old}.o is None; a == {old}.o; {key} in self.some",
    "line": "{old}.n += {number}; {old}.m = {number}; {name} = {record}; {place} = {record};"
    "{place} = {name}; self.some[{key}] = {record}; move({old}, {old}); {old}.grow({number});"
    "{old}.o = {number}; {old}.o = None; x += {number}; x += {old}.o or 7; assert {test};"
    "self.full[a], self.full[b] = self.full[b], self.full[a]",
}
OF_ENUMS = {
    "tone": "t; {old}.t; Tone.RED; Tone.BLUE; (t if {test} else Tone.GREEN)",
    "size": "s; self.size; Size.M; max(s, self.size); Size(a + 1)",
    "role": "r; self.role; Role.B; ~r; (self.role | {role}); ({role} & r); (Role.A ^ r); Role(a)",
    "number": "{tone}.value; int({size}); {size} * c; {{Tone.RED: 4, Tone.BLUE: c}}.get({tone}, 1)",
    "test": "{tone} is {tone}; {tone} is not t; {tone} != {tone}; {tone} in (t, Tone.RED);"
    "{tone} in {{Tone.RED, Tone.BLUE}}; {size} < {size}; {size} == c; {role} in {role}; {role};"
    "{size} is Size.L",
    "line": "{old}.t = {tone}; self.size = {size}; self.role = {role}; self.role &= ~{role};"
    "match {tone}:\n case Tone.RED: x += 1\n case Tone.GREEN | Tone.BLUE if c: {old}.n += 5",
}


class Writer:
    def __init__(self, seed, has_enums):
        self.random, self.rules = Random(seed), [GRAMMAR, OF_ENUMS][: 1 + has_enums]

    def __getitem__(self, symbol):
        forms = [form for each in self.rules if symbol in each for form in each[symbol].split(";")]
        return self.random.choice(forms).strip().format_map(self)

    def block(self, count, depth=0):
        lines = []
        for _ in range(count):
            if depth < 2 and self.random.random() < (0.1 if depth else 0.25):
                lines.append(f"if {self['test']}:\n{self.block(2, depth + 1)}")
                lines += [f"else:\n{self.block(1, 2)}"] * self.random.randrange(2)
            else:
                lines.append(self["line"])
        lines += ["return p.m, q.n, x, 0, 0"] * (depth > 0 and self.random.random() < 0.15)
        return textwrap.indent("\n".join(lines), "    ")


def module_of(seed, has_enums, body=None):
    writer, module = Writer(seed, has_enums), ModuleType(f"records_{seed}")
    parts = {"first": writer["place"], "second": writer["place"], "body": writer.block(4)}
    if body is not None:
        body = textwrap.indent(textwrap.dedent(body), "    ")
        parts = {"first": "self.one", "second": "self.row[0]", "body": body}
    module.text = SOURCE.format(
        slots=seed % 7 == 4, **parts, **{n: v * has_enums for n, v in WITH_ENUMS.items()}
    )
    file, sys.modules[module.__name__] = f"{module.__name__}.py", module
    linecache.cache[file] = len(module.text), None, module.text.splitlines(keepends=True), file
    exec(compile(module.text, file, "exec", dont_inherit=True), vars(module))
    return module


def some_call(module, random, has_enums):
    def record():
        tone = [random.choice([*module.Tone])] * has_enums
        return module.Rec(
            random.randrange(3), random.randrange(99), random.choice((None, 0, 4)), *tone
        )

    def entries():
        return defaultdict(module.Rec, {key: record() for key in range(3) if random.randrange(3)})

    def members():
        return random.choice([*module.Size]), module.Role(random.randrange(16) & 11)

    state = SimpleNamespace(one=record(), row=[record(), record()], full=entries())
    state.some, state.deep = dict(entries()), {key: entries() for key in range(3)}
    given = {name: random.choice((0, 1, 1, 2)) for name in "abc"}
    if has_enums:
        state.size, state.role = members()
        given |= zip("tsr", (random.choice([*module.Tone]), *members()), strict=True)
    return state, given


def number(value):
    """An independent writer of stored numbers."""
    match type(value).__name__:
        case "Rec":
            n, m, o, *tone = columns(value)
            whole = (n << 128 | m) << 256 | o
            return whole << 128 | tone[0] if tone else whole
        case "Tone" | "Size":
            return [*type(value)].index(value)
    return getattr(value, "value", value)


def columns(record):
    n, m, o, *tone = astuple(record)
    return n, m, 0 if o is None else 1 << 128 | o, *map(number, tone)


def stored(state):
    fields = {n: v for n, v in vars(state).items() if not isinstance(v, dict | list)}
    fields |= {"row_0": state.row[0], "row_1": state.row[1]}
    maps = [{(key,): columns(v) for key, v in each.items()} for each in (state.full, state.some)]
    deep = {(a, b): columns(v) for a, inner in state.deep.items() for b, v in inner.items()}
    return {name: number(value) for name, value in fields.items()}, [*maps, deep]


def judge(seed, *, calls=12, unique=False, body=None):
    """Compare a random method, or `body`. Returns how it compiled, or the limit that it exceeds."""
    has_enums, merged = seed % 3 == 2, seed % 3 == 1
    module, random = module_of(seed, has_enums, body), Random(seed)
    if merged:
        class_strategies._merging_all.add(module.App)
    try:
        with warnings.catch_warnings(action="ignore"):
            traced = pooled_compiler._trace_app(module.App)
    except TooManyPaths:
        return "too many paths"
    except InvalidInput as error:
        if not any(limit in str(error) for limit in ("has room for", "writes maps more than")):
            raise
        return "too many writes"
    if not traced.runs["act"]:
        return "refuses all"
    layout = traced.layout
    described = replace(
        describe_without_circuits(layout), coins=traced._describe_coins(), journal=layout.journal
    )
    ways = tuple(describe_view_paths(layout, traced.action_paths["act"]))
    app, method = (
        SampledApp(CompiledClass(layout, described)),
        replace(described.methods["act"], paths=ways),
    )
    empty = columns(module.Rec())

    def compared(result, fields, maps):
        """A `defaultdict` stores what it reads, so only `some` tells missing from empty."""
        blanks = zip(maps, (empty, (), empty), strict=True)
        return [*result], fields, [{k: v for k, v in m.items() if v != n} for m, n in blanks]

    for _ in range(calls):
        state, given = some_call(module, random, has_enums)
        fields, maps = stored(state)
        try:
            expected = compared(module.run(state, **given), *stored(state))
        except (AssertionError, ValueError):
            expected = None
        pool = app.plain.build_initial_utxo({}, 1)
        pool = pool._replace(fields=tuple(fields.get(n, 0) for n in app.plain.kinds[0].names))
        arguments = {name: number(value) for name, value in given.items()}
        sample = Sample(
            pool,
            arguments,
            maps,
            1,
            5,
            CallContext(app.token, app.owner, {}, {}, MockAppResolver(None)),
        )
        for run in (sample_runs.run_as_python, sample_runs.run_on_circuits):
            ending, got = run(app, method, sample).result, None
            if sample_runs.REJECTED not in ending:
                writes = (ending[f"the writes to {name}"] for name in ("full", "some", "deep"))
                after = {name: ending[f"the field {name}"] for name in fields}
                got = compared(ending["the result"], after, map(dict.__or__, maps, writes))
            assert got == expected, f"{run.__name__} of {given}\n{module.text}"
    if unique:
        assert unique_apps.choices(module.App, merged=merged) == [], module.text
    return "enums" if has_enums else "merged" if traced.runs["act"][0].plan else "forked"


def judge_with_fallback(seed):
    """As `judge`, with the plan that a method otherwise gets only if it fails to compile."""
    trace = branches.find_execution_paths

    def trace_with_fallback(layout, name, **options):
        fallback = branches._make_fallback_plan(layout, name)
        plans_by_layout.setdefault(layout, {}).setdefault(name, fallback)
        return trace(layout, name, **options)

    with patch.object(branches, "find_execution_paths", trace_with_fallback):
        return judge(seed, unique=seed % 10 == 0)


if __name__ == "__main__":
    first, count = map(int, sys.argv[1:])
    print(Counter(judge(seed, unique=seed % 10 == 0) for seed in range(first, first + count)))
