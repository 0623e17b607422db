"""Random methods with many branches, each run in three ways: merged, forked and as plain Python.

`python -m tests.campaigns.merged_methods FIRST COUNT` runs the methods with these seeds. It makes
no proofs. It also searches the merged circuits for wires that a dishonest prover could choose.
"""

import linecache
import random
import sys
from collections import Counter
from dataclasses import replace
from unittest import mock

from grail.contract import branches, description, pooled_compiler
from grail.contract.compiling import same_meaning
from grail.contract.compiling.samples import Samples
from grail.contract.held import Layout, maps_of, stored_types
from grail.contract.maps.recorder import journal_for
from grail.contract.plain.app import PlainApp
from grail.errors import InvalidInput, Unsatisfied
from grail.zk.soundness import free_signals

HEAD = """import grail
from grail import I64, U64, Map, PooledApp, Token, action, ceil_div, isqrt, mul_div, where
class App(PooledApp):
    t: Token
    f: U64 = 0
    s: I64 = 0
    v: list[U64] = [0] * 3
    m: Map[U64, U64] = Map(capacity=15{})
    def _help(self, n):
        if n > 7:
            return n - 7
        self.f += 1
        return 3
    @action
    def run(self, tx, a: U64, b: U64, c: I64):
        x, y, z, k, xs, q = a, 0, c, 1, [a, b], a // 3
"""
LEAVES = "a;b;x;y;q;k;self.f;xs[0];self.v[1];(a % 4);(b + 1)"
NUMBERS = (
    "(N + N);(N - N);(N - 1);(2 - N);(N // N);(N // 3);(N % N);(N * N);min(N, N);max(N, 2, N);"
    "(N if C else N);(0 if C else N);(1 if C else 2);(N or N);isqrt(N);self._help(N);(N >> 1);"
    "self.v[N % 4];self.m[N];U64(z);max(z, 0);(z if C else N);abs(z);(-N);mul_div(N, N, N);"
    "ceil_div(N, N);where(a > b, N, N);self.m.after(N, 5);self.m.up_to(N, 5);(4, 5, 6)[k % 3];"
    "sum(1 for i in xs if i > N);sorted([N, N])[1]"
)
TESTS = "a < N;N >= 3;b == N;N % 2 == 0;z < 0;k == 1"
JOINED = ";(C and C);(C or C);(not C);1 < N <= N;N in (1, 2, N);any([C, C]);N in self.m"
STATEMENTS = (
    "x = N;y += N;x, y = y, x;k += 1;k = 0;q = N // 7;self.f = N;z = z - N;self.s = z // N;"
    "xs[0] = N;xs = [N, b];self.v[N % 3] = N;self.v[1] += N;self.v = [N, 1, x];self.m[N] = N;"
    "self.m[a] += 1;assert C;tx.require(C);tx.pay_in(self.t, N);tx.pay_in(self.t, q);"
    "tx.pay_out(self.t, N);tx.mint(N);tx.emit('E', n=U64(N));return N;"
    "tx.require(grail.hash(x) != grail.hash(b))"
)
RARELY = ";tx.pay_out(self.t, N, to=tx.sender);xs.append(N);y += len(range(k));assert False"
CALLS, SEARCHED, MOST_FORKED = 24, 2, 24


def method(seed):
    """Return the source of a class with one random action."""
    chance = random.Random(seed)
    removes = chance.random() < 0.3
    statements = STATEMENTS + RARELY * (seed % 3 == 0) + ";self.m.pop(N, 0)" * 2 * removes

    def fill(forms, depth):
        text = chance.choice(forms.split(";"))
        return "".join({"N": number, "C": test}[c](depth - 1) if c in "NC" else c for c in text)

    def number(depth):
        return fill(LEAVES if depth <= 0 or chance.random() < 0.5 else NUMBERS, depth)

    def test(depth):
        return fill(TESTS + JOINED * (depth > 1), depth)

    def block(depth, in_loop):
        for _ in range(chance.randint(1, 2) if depth < 2 else 3):
            if not depth or chance.random() > 0.35 * depth:
                yield fill(statements + ";break;continue" * 4 * in_loop, 3)
                continue
            is_loop = chance.random() < 0.2
            heads = ["for _ in range(2):" if is_loop else f"if {test(2)}:"]
            heads += [f"elif {test(1)}:"] * (not is_loop and chance.random() < 0.2)
            for head in heads + ["else:"] * (chance.random() < 0.4):
                yield head
                inner = in_loop or head.startswith("for")
                yield from (f"    {each}" for each in block(depth - 1, inner))

    lines = [*block(2, in_loop=False), "return x + 3 * y + 5 * sum(xs) + 7 * q + k + abs(z)"]
    return HEAD.format(", removes=True" * removes) + "".join(f"        {n}\n" for n in lines)


def class_of(text, name="App"):
    """Define a class from its source, as a notebook does."""
    file, scope = f"<method {hash(text)}>", {"__name__": "random_app"}
    linecache.cache[file] = len(text), None, text.splitlines(keepends=True), file
    exec(compile(text, file, "exec"), scope)
    return scope[name]


class Traced:
    """The circuits of the action `run`, without keys. With `proven`, they have Merkle paths."""

    def __init__(self, app, *, merged, proven=False):
        layout = Layout(app)
        if merged:
            branches.merge(layout, "run")
            found = branches.ways(layout, "run", trial=not proven)
        else:
            with mock.patch.object(branches, "MAX_WAYS", MOST_FORKED):
                found = branches._for_all_lengths(layout, "run", trial=True)
        shapes = [each.shape for each in maps_of(app).values()]
        runs = [("run", call.recorder) for call in branches.made(found)]
        whole = pooled_compiler.outline(layout)
        if journal := journal_for(shapes, runs, len(stored_types(app))):
            layout.add_journal(journal)
        coins = tuple(
            replace(each, fields=kind.fields, means=pooled_compiler._means(held, len(kind.fields)))
            for each, kind, held in zip(whole.coins, layout.kinds, layout.classes, strict=True)
        )
        ways = pooled_compiler._asked(layout, found)
        self.circuits = {
            way.answers: each[1].circuit
            for way, each in zip(ways, found, strict=True)
            if isinstance(each, tuple)
        }
        if proven:
            ways = [replace(w, action="run") if w.answers in self.circuits else w for w in ways]
        self.whole = replace(whole, journal=layout.journal, coins=coins)
        self.run = replace(whole.methods["run"], ways=tuple(ways))

    def ending(self, plain, sample):
        """Return how a call ends, and its `Outcome` or the line that refuses it."""
        follow, last = description.Method.follow, [None]

        def noting(*given, **named):
            try:
                last[0] = follow(*given, **named)
            except Unsatisfied as refusal:
                last[0] = refusal.line
                raise
            return last[0]

        with mock.patch.object(description.Method, "follow", noting):
            return same_meaning._by_circuit(plain, self.whole, self.run, sample)[0], last[0]

    def free_wires(self, outcome):
        """Return the wires that could have other values in the witness of an accepted call."""
        circuit = self.circuits[outcome.way.answers]
        # Merkle paths count as given: a search by derivatives cannot see that a hash binds them.
        given = circuit.given
        return free_signals(circuit.r1cs(), [*outcome.wires], given, circuit.auxiliary)


def compare(app, counts, *, proven=False, calls=CALLS, searched=SEARCHED):
    """Assert that a class's action means the same in all three ways. Returns its merged form."""
    try:
        forked = Traced(app, merged=False)
    except InvalidInput:
        forked = None
    try:
        merged = Traced(app, merged=True, proven=proven)
    except InvalidInput as error:
        if forked is not None and len(forked.circuits) <= branches.MAX_WAYS:
            raise AssertionError(f"only forked: {error}") from None
        counts["methods that do not compile"] += 1
        return None
    plain = PlainApp(app)
    samples = Samples(plain, any_token=merged.whole.any_token)
    for _ in range(calls):
        sample = samples.call("run")
        try:
            place, python = same_meaning._by_python(plain, merged.run, sample)
        except (InvalidInput, ArithmeticError, LookupError, NameError, ValueError):
            place, python = None, {same_meaning.REFUSED: True}  # a mistake must not pass either
        is_refused = same_meaning.REFUSED in python
        counts["calls refused" if is_refused else "calls accepted"] += 1
        for traced in filter(None, (forked, merged)):
            ending, last = traced.ending(plain, sample)
            which = "merged" if traced is merged else "forked"
            assert ending == python, f"{which} {ending} {last}, Python {python} {place}: {sample}"
        if isinstance(last, int) and place and not _ends_in_a_refusal(merged, last):
            assert last == place[1], f"refused by line {last}, in Python by {place}: {sample}"
        if not is_refused and (searched := searched - 1) >= 0:
            counts["witnesses searched"] += 1
            assert not merged.free_wires(last), f"a free wire: {sample}"
    counts[
        "methods merged, forked and simulated" if forked else "methods merged and simulated"
    ] += 1
    return merged


def _ends_in_a_refusal(traced, line):
    """A path that refuses all calls has no circuit, so it cannot name an earlier rule."""
    return any(getattr(way, "line", None) == line for way in traced.run.ways)


def campaign(seeds, searched=SEARCHED):
    """Compare the methods with these seeds. Returns the counts, and the seeds that differ."""
    counts, wrong = Counter(), {}
    for seed in seeds:
        try:
            compare(class_of(method(seed)), counts, searched=searched)
        except AssertionError as error:
            wrong[seed] = f"{error!s:.700}"
    return counts, wrong


if __name__ == "__main__":
    first, count, *more = map(int, sys.argv[1:])
    totals, differing = campaign(range(first, first + count), *more)
    print(dict(totals), *(f"\n{seed}: {text}" for seed, text in differing.items()))
    sys.exit(bool(differing))
