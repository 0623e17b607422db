"""Random methods with many branches, each run in three ways: merged, forked and as plain Python.

`python -m tests.campaigns.merged_methods FIRST COUNT` runs the methods with these seeds. It makes
no proofs. It also searches merged circuits for wires that a dishonest prover could choose. A third
number sets the size of the methods.
"""

import linecache
import random
import re
import signal
import sys
import time
from collections import Counter
from copy import copy
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple
from unittest import mock

from grail import native
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import get_maps, get_own_tokens, get_stored_types
from grail.contract.checks.sample_runs import REJECTED, run_as_python, run_on_circuits
from grail.contract.checks.samples import SampledApp, SampleGenerator
from grail.contract.datatypes.maps.recorder import build_journal
from grail.contract.execution import branches
from grail.contract.execution.plain import outline
from grail.contract.execution.traced.other_apps import CompiledClass
from grail.contract.pipeline import pooled_compiler
from grail.contract.pipeline.traced_app import describe_view_paths
from grail.errors import InvalidInput
from grail.zk.r1cs import MODULUS
from grail.zk.soundness import free_signals

HEAD = """import enum, functools, grail
from grail import I64, U64, Guarded, Map, Owner, PooledApp, Token, action
from grail import ceil_div, isqrt, mul_div, where
class App(PooledApp):
    t: Token
    f: U64 = 0
    s: I64 = 0
    v: list[U64] = [0] * 2
{fields}
    def _help(self, n):
        if n > 7:
            return n - 7
        self.f += 1
        return 3
    @action
    def run(self, tx, a: U64, b: U64, c: I64{parameters}):
        x, y, z, k, xs, q, ok = a, 0, c, 1, [a, b], {quotient}, False
        {start}
"""


class Forms(NamedTuple):
    """What a kind of app adds. Forms are separated by `;`. N is any number, and C any condition."""

    fields: str = ""
    parameters: str = ""
    numbers: str = ""
    tests: str = ""
    statements: str = ""
    start: str = ""


LEAVES = "a;b;x;y;q;k;self.f;xs[0];self.v[1];(b + 1);2"
COMMON = Forms(
    numbers="(N + N);(N - N);(N - 1);(2 - N);(N // N);(N // 3);(N % N);(N * N);min(N, N);"
    "max(N, 2, N);(N if C else N);(0 if C else N);(1 if C else 2);(N or N);isqrt(N);self._help(N);"
    "(N >> 1);(N << k);self.v[N % 2];U64(z);max(z, 0);(z if C else N);abs(z);(-N);mul_div(N, N, N);"
    "ceil_div(N, N);where(a > b, N, N);(4, 5, 6)[k % 3];sum(1 for i in xs if i > N);(N & N);"
    "(N & ~7);(a & ~k);(z & N);"
    "(N | 5);(z ^ N);(~N);(N ** 2);sorted([N, N])[1];[N, N].count(N);[0, 1, N].index(N)",
    tests="a < N;N >= 3;b == N;N & 1;z < 0;k == 1;ok",
    statements="x = N;y += N;x, y = y, x;k += 1;k = 0;q = N // 7;self.f = N;z = z - N;ok = C;"
    "self.s = z // N;self.f = z;xs[0] = N;xs = [N, b];self.v[N % 2] = N;self.v[1] += N;"
    "self.v = [N, x];assert C;tx.require(bool(C));tx.pay_in(self.t, N);tx.pay_in(self.t, q);"
    "tx.pay_out(self.t, N);tx.mint(N);tx.burn(N, allow_zero=True);tx.emit('E', n=U64(N));return N",
)
JOINED = ";(C and C);(C or C);(not C);1 < N <= N;(N, N) < (N, 2);N in (1, 2, N);any([C, C])"
RARE = Forms(
    statements="tx.pay_out(self.t, N, to=tx.sender);xs.append(N);y += len(range(k));assert False;"
    "ok = grail.hash(x) == grail.hash(b);xs = self.v;xs.sort();y += tx.blocks_since_last"
)
MAP = Forms(
    fields="    m: Map[U64, U64] = Map(capacity=4)",
    numbers="self.m[N];self.m.get(N, 3);self.m.after(N, 5);self.m.up_to(N, 5)",
    tests="N in self.m",
    statements="self.m[N] = N;self.m[a] += 1;self.m[b] = N",
)
REMOVING = MAP._replace(
    fields=MAP.fields.replace("=4", "=4, removes=True"),
    statements=MAP.statements + ";y += self.m.pop(N, 0);del self.m[a]",
)
COINS = Forms(
    fields="    u: Token\n    class Box(Guarded):\n        owner: Owner\n        n: U64",
    parameters=", p: Box, who: Owner",
    numbers="p.n;p.holds(self.t);self.holds(self.t if C else self.u)",
    tests="p.owner == who",
    statements="p.n = N;tx.give(p, owner=who);tx.pay_in(self.t if C else self.u, N, to=p);"
    "tx.pay_out(self.t, N, out_of=p);tx.leave(self.u, N);tx.open(self.Box(owner=who, n=N))",
)
ANY_TOKEN = Forms(
    fields="    class Box(Guarded):\n        token: Token",
    parameters=", p: Box, r: Box, w: Token",
    numbers="p.holds(w);r.holds(p.token);p.holds(p.token if C else r.token)",
    tests="p.token == w",
    statements="tx.pay_in(p.token, N, to=p);tx.pay_in(w, N, to=r);w = r.token;w = self.t;"
    "tx.pay_out(r.token, N, out_of=r);tx.leave(w, N, p)",
)
HIDDEN = Forms(
    fields="""    Right = enum.IntFlag("Right", "READ WRITE PAY")
    w: list[U64] = [0] * 2
    def before(self, tx):
        if self.f < 3:
            self.w = self.v
    @functools.cached_property
    def third(self):
        return self.f // 3
    @functools.cached_property
    def more(self):
        return self.f + 1
    @functools.cache
    def _is_small(self):
        return self.f < 5""",
    numbers="len('%s' % k);sum(i if C else 1 for i in d);"
    "self.third;self.more;self.w[1];(b & ~(self.Right.READ if C else self.Right.PAY));"
    "min((self._help(n) for n in (a, b)), key=lambda n: n + self.f)",
    tests="self._is_small();self.third > 1;~(a < N and b > 2);~(a in (1, 2));~(k == 1)",
    statements="y += self.third;self.f = self.more;ok = self._is_small();self.v = xs;"
    "self.v[k % 2] = 3;note.n = N;y += note.n;y += note()",
    start="note = lambda *, n=[0]: n.insert(0, n[0] + 1) or n.pop(); note.n = 1;"
    "d = dict.fromkeys(range(3)); del d[0]",
)
"""State and kinds that hide from a merge: caches, a function's own state, flags and bools."""

KINDS = *[Forms()] * 4, HIDDEN, RARE, MAP, REMOVING, COINS, ANY_TOKEN

DRAWN, CALLS, MOST_FORKED = 16, 6, 16
"""Python runs `DRAWN` calls, and the circuits `CALLS` of them: first those that end in new ways."""


def method(seed, size=2):
    """Return the source of a class with one random action. `size` statements are at its top."""
    chance, kind = random.Random(seed), KINDS[seed % len(KINDS)]

    def fill(forms, depth):
        text = chance.choice(forms.split(";"))
        return re.sub(r"\b[NC]\b", lambda at: {"N": number, "C": test}[at[0]](depth - 1), text)

    def forms(of):
        own = getattr(kind, of)
        return own if own and chance.random() < 0.4 else getattr(COMMON, of)

    def number(depth):
        return fill(LEAVES if depth <= 0 or chance.random() < 0.6 else forms("numbers"), depth)

    def test(depth):
        return fill(forms("tests") + JOINED * (depth > 1 and chance.random() < 0.6), depth)

    def block(depth, in_loop):
        for at in range(size if depth == 2 else chance.randint(1, 2)):
            if not depth or chance.random() > (0.15 if depth == 1 else 0.5 if at else 1):
                leaves = in_loop and chance.random() < 0.3
                yield fill("break;continue" if leaves else forms("statements"), 3)
                continue
            is_loop = chance.random() < 0.15
            heads = ["for _ in range(2):" if is_loop else f"if {test(2)}:"]
            heads += [f"elif {test(1)}:"] * (not is_loop and chance.random() < 0.15)
            for head in heads + ["else:"] * (chance.random() < 0.3):
                yield head
                inner = block(depth - 1, in_loop or head.startswith("for"))
                if head.startswith("for"):
                    inner = f"if {test(1)}:", *(f"    {n}" for n in block(0, in_loop=True)), *inner
                yield from (f"    {each}" for each in inner)

    result = "x - 1", "y - k", "z // 2", "U64(z)", "q"
    lines = [*block(2, in_loop=False), f"self.s = z; y += {chance.choice(result)}"]
    lines += ["return x + 3 * y + 5 * sum(xs) + 7 * q + k + 11 * (1 if ok else 0)"]
    head = HEAD.format(**kind._asdict(), quotient=chance.choice(("a // 3", "b")))
    return head + "".join(f"        {n}\n" for n in lines)


def class_of(text, name="App"):
    """Define a class from its source, as a notebook does."""
    file, scope = f"<method {hash(text)}>", {"__name__": "random_app"}
    linecache.cache[file] = len(text), None, text.splitlines(keepends=True), file
    exec(compile(text, file, "exec"), scope)
    return scope[name]


class Traced:
    """The circuits of the action `run`, without keys. With `proven`, they have Merkle paths."""

    def __init__(self, app, *, merged, proven=False):
        layout = self.layout = Layout(app)
        if merged:
            branches.enable_merging(layout, "run")
            found = branches.find_execution_paths(layout, "run", trial=not proven)
        else:
            with mock.patch.object(branches, "MAX_PATHS", MOST_FORKED):
                found = branches._trace_all_list_lengths(layout, "run", trial=True)
        shapes = [each.shape for each in get_maps(app).values()]
        runs = [("run", call.recorder) for call in branches.list_successful_calls(found)]
        whole = outline.describe_without_circuits(layout)
        if journal := build_journal(shapes, runs, len(get_stored_types(app))):
            layout.add_journal(journal)
        coins = tuple(
            replace(
                each, fields=kind.fields, means=outline.list_field_type_names(held, kind.fields)
            )
            for each, kind, held in zip(whole.coins, layout.kinds, layout.classes, strict=True)
        )
        ways = describe_view_paths(layout, found)
        self.circuits = {
            way.answers: each[1].circuit
            for way, each in zip(ways, found, strict=True)
            if isinstance(each, tuple)
        }
        if proven:
            ways = [replace(w, action="run") if w.answers in self.circuits else w for w in ways]
        self.run = replace(whole.methods["run"], paths=tuple(ways))
        self.whole = replace(whole, journal=layout.journal, coins=coins, methods={"run": self.run})

    @cached_property
    def sampled(self):
        app = self.layout.app
        minters = pooled_compiler.compile_dependencies(Layout(app)) if get_own_tokens(app) else {}
        return SampledApp(CompiledClass(self.layout, self.whole, minters))

    def ending(self, sampled, sample):
        """Return how a call ends, and its `Outcome` or the line that refuses it."""
        own = copy(sampled)
        own.description = self.whole
        ending, outcome, failed, _ = run_on_circuits(own, self.run, sample)
        if failed is None:
            return ending, outcome
        # A path that refuses all calls has no circuit, so its fork gets the blame.
        return ending, None if failed in outcome.way.branch_constraints else outcome.way.find_claim(
            failed
        ).line

    def free_wires(self, outcome):
        """Return the wires that could have other values in the witness of an accepted call."""
        circuit = self.circuits[outcome.way.answers]
        # Merkle paths count as given: a search by derivatives cannot see that a hash binds them.
        given = circuit.given
        return free_signals(circuit.r1cs(), [*outcome.wires], given, circuit.auxiliary)

    def loose_inputs(self, outcome):
        """Return the inputs of Merkle paths that a prover could change in an accepted call."""
        circuit = self.circuits[outcome.way.answers]
        run = native.Circuit(circuit.r1cs().serialize(), circuit.program()).run
        honest = [outcome.wires[wire] for wire in sorted(circuit.given)]
        assert run(honest)[1] is None
        return [
            name
            for at, name in enumerate(circuit.input_names)
            if "#" in name
            and run([*honest[:at], (honest[at] + 1) % MODULUS, *honest[at + 1 :]])[1] is None
        ]


def compare(app, counts, *, proven=False, calls=CALLS, searched=1, seed=0, given=()):
    """Assert that a class's action means the same in all three ways. Returns its merged form.

    `given` has the arguments of the calls, and maybe their "maps", in place of random ones.
    """
    try:
        forked = Traced(app, merged=False)
    except InvalidInput:
        forked = None
    try:
        merged = Traced(app, merged=True, proven=proven)
    except InvalidInput as error:
        if forked is not None and len(forked.circuits) <= branches.MAX_PATHS:
            raise AssertionError(f"only forked: {error}") from None
        counts["methods that do not compile"] += 1
        return None
    plain, samples = merged.sampled, SampleGenerator(merged.sampled, merged.run)
    samples.draws.random.seed(seed)
    for sample, place, python in _calls(plain, merged.run, samples, calls, given):
        is_refused = REJECTED in python
        counts["calls refused" if is_refused else "calls accepted"] += 1
        for traced in filter(None, (forked, merged)):
            ending, last = traced.ending(plain, sample)
            which = "merged" if traced is merged else "forked"
            assert ending == python, f"{which} {ending} {last}, Python {python} {place}: {sample}"
        if isinstance(last, int) and place:
            assert last == place[1], f"refused by line {last}, in Python by {place}: {sample}"
        if not is_refused and (searched := searched - 1) >= 0:
            counts["witnesses searched"] += 1
            assert not merged.free_wires(last), f"a free wire: {sample}"
            assert not (proven and merged.loose_inputs(last)), f"a free path: {sample}"
    counts[
        "methods merged, forked and simulated" if forked else "methods merged and simulated"
    ] += 1
    return merged


def _calls(plain, run, samples, count, given):
    """Return samples, each with the place that refuses it and with what Python says of it."""
    ranked, seen = [], Counter()
    for arguments in given or [{}] * max(count, DRAWN):
        sample = samples.call()
        merged = sample.arguments | arguments
        sample = sample._replace(maps=merged.pop("maps", sample.maps), arguments=merged)
        try:
            python, shape, lines, _ = run_as_python(plain, run, sample)
        except (InvalidInput, ArithmeticError, LookupError, NameError, ValueError):
            python, shape, lines = {REJECTED: True}, None, ()  # a mistake must not pass either
        ranked.append((seen[shape], (sample, lines and lines[0], python)))
        seen[shape] += 3 if REJECTED in python else 1
    return [call for _, call in sorted(ranked, key=lambda each: each[0])[: len(given) or count]]


def campaign(seeds, size=2, counts=None):
    """Yield each seed whose method differs, with the cause. Every third method is searched."""
    for seed in seeds:
        try:
            app, searched = class_of(method(seed, size)), seed % 3 == 0
            how = {"searched": searched, "proven": searched and bool(get_maps(app)), "seed": seed}
            compare(app, Counter() if counts is None else counts, **how)
        except Exception as error:  # noqa: BLE001 -- a crash is a finding too
            yield seed, f"{error!r:.700}"


def _too_slow(*_):
    raise TimeoutError("the method takes more than 20 seconds")


def main(first, count, size=2):
    """Print differences when they are found, and the counts after every hundred methods."""
    counts = Counter()
    signal.signal(signal.SIGVTALRM, _too_slow)
    for done, seed in enumerate(range(first, first + count), 1):
        signal.setitimer(signal.ITIMER_VIRTUAL, 20)
        for _, cause in campaign([seed], size, counts):
            counts["methods that differ"] += 1
            print(f"seed {seed}: {cause}", flush=True)
        if done % 100 == 0 or done == count:
            print(f"{done} methods, {time.process_time():.0f} s: {dict(counts)}", flush=True)
    return bool(counts["methods that differ"])


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
