"""Every builtin, method of `dict`, `set`, `list` and `int`, and integer function of `math`.

A row is the body of an action. It computes what Python computes, when simulated, forked and merged;
or its compile error names the line, and has a hint with what to write.
"""

import builtins
import math
from collections import Counter, defaultdict
from contextlib import suppress
from types import SimpleNamespace
from typing import NamedTuple

import pytest
from merged_methods import Traced, class_of, compare

import grail
from grail.contract.app_class.layout import Layout
from grail.contract.datatypes.values import BIAS
from grail.contract.execution import branches, syntax
from grail.contract.execution.plain.refusal import Refusal
from grail.errors import InvalidInput, RefusalKind, Unsatisfied

APP = """import math
from grail import I64, SATS, U64, U128, Map, PooledApp, Set, action
T = (20, 30, 50)
class App(PooledApp):
    n: U64 = 0
    v: list[U64] = [0] * 3
    m: Map[U64, U64] = Map(removes=True)
    s: Set[U64] = Set(removes=True)
    @action
    def run(self, tx, a: U64, b: U64, c: I64):
        self.v = [5, b, 2]
        {}
"""
ROW_LINE = 12

ARGUMENTS = [(0, 0, -1), (1, 7, -3), (2, 2, 2), (3, 1, -4), (5, 9, 16), (2**64 - 1, 3, -(2**63))]
ENTRIES = {1: 10, 3: 0}


class Error(NamedTuple):
    body: str
    suggestion: str


def errors(names, body, suggestion):
    return {name: Error(body.format(name), suggestion) for name in names.split()}


DICT = {
    "get": "self.m.get(a, 7)",
    "pop": "self.m.pop(a), self.m.pop(b, 4)",
    "setdefault": "self.m.setdefault(a, b), self.m.setdefault(b, 4)",
    "update": "self.m.update({1: b}); self.m.update([(a, 8)]); self.m[1], self.m[b]",
    "clear": Error("self.m.clear()", "one at a time"),
    "popitem": Error("self.m.popitem()", "self.m.pop(key)"),
    "fromkeys": Error("self.m.fromkeys([a], 1)", "self.m[key] = value"),
    **errors("keys values items copy", "self.m.{}()", "one key at a time"),
}

SET = {
    "add": "self.s.add(a); b in self.s",
    "discard": "self.s.discard(a); 1 in self.s",
    "remove": "self.s.remove(a); 1 in self.s",
    "update": "self.s.update([a], {9, 8}); b in self.s",
    "difference_update": "self.s.difference_update([a, b]); 1 in self.s",
    "pop": Error("self.s.pop()", "remove()"),
    "copy": Error("self.s.copy()", "one key at a time"),
    "clear": Error("self.s.clear()", "one at a time"),
    "intersection_update": Error("self.s.intersection_update([a])", "one at a time"),
    **errors("issubset issuperset isdisjoint union intersection", "self.s.{}([a])", "in self.s"),
    **errors(
        "difference symmetric_difference symmetric_difference_update", "self.s.{}([a])", "in self.s"
    ),
}

LIST = {
    "append": "self.v.append(a); del self.v[0]; tuple(self.v)",
    "clear": "self.v.clear(); self.v += [a, a, b]; tuple(self.v)",
    "copy": "x = self.v.copy(); x[0] = a; x[0], self.v[0]",
    "count": "self.v.count(a)",
    "extend": "self.v.extend([a, b]); del self.v[:2]; tuple(self.v)",
    "index": "self.v.index(a)",
    "insert": "self.v.insert(c, a); self.v.pop(); tuple(self.v)",
    "pop": "self.v.append(self.v.pop(a)); tuple(self.v)",
    "remove": "self.v.remove(a); self.v.append(0); tuple(self.v)",
    "reverse": "self.v.reverse(); tuple(self.v)",
    "sort": "self.v.sort(reverse=True); tuple(self.v)",
}

INT = {
    "bit_count": "a.bit_count() - 2, c.bit_count()",
    "bit_length": "a.bit_length() - 2, c.bit_length()",
    "imag": Error("a.imag", "always 0"),
    "is_integer": Error("a.is_integer()", "a % b == 0"),
    "to_bytes": Error("a.to_bytes(8)", "grail.hash("),
    "from_bytes": Error("int.from_bytes([a, b])", "high * 256 + low"),
    **errors("real conjugate", "a.{}", "the number itself"),
    **errors("numerator denominator as_integer_ratio", "a.{}", "(n, 1)"),
}

MATH = {
    "isqrt": "math.isqrt(a * b) - 2",
    "prod": "math.prod(self.v, start=a)",
    "sumprod": "math.sumprod(self.v, T)",
    "factorial": Error("math.factorial(a)", "TABLE[n]"),
    "sqrt": Error("math.sqrt(a)", "isqrt("),
    "log2": Error("math.log2(a)", "bit_length()"),
    "exp": Error("math.exp(a)", "fixed_exp("),
    "pow": Error("math.pow(a, 2)", "fixed_pow("),
    **errors("log log10", "math.{}(a)", "fixed_ln("),
    **errors("comb perm", "math.{}(a, 2)", "n * (n - 1)"),
    **errors("gcd lcm", "math.{}(a, b)", "a % b"),
    **errors("floor ceil trunc", "math.{}(a // 3)", "ceil_div("),
}

BUILTINS = {
    "abs": "abs(c)",
    "all": "all(self.v)",
    "any": "any(x == a for x in self.v)",
    "bool": "bool(a)",
    "dict": "dict(enumerate(self.v))[a]",
    "divmod": "divmod(a, b)",
    "enumerate": "sum(i * x for i, x in enumerate(self.v, 1))",
    "filter": "sum(filter(lambda x: x > a, self.v))",
    "getattr": "getattr(self, 'v')[a]",
    "hasattr": "hasattr(self, 'v')",
    "int": "int(a) - 2, int(c), int(a > b)",
    "iter": "sum(iter(self.v))",
    "len": "len(self.v)",
    "list": "list(self.v)[c]",
    "map": "sum(map(math.isqrt, self.v))",
    "max": "max(self.v), max(a, c)",
    "min": "min(self.v, key=lambda x: x % 5)",
    "next": "next((x for x in self.v if x > a), 0)",
    "pow": "pow(c, 2)",
    "print": "print(a); b",
    "reversed": "tuple(reversed(self.v))",
    "setattr": "setattr(self, 'n', a); self.n",
    "sorted": "tuple(sorted(self.v))",
    "sum": "sum(self.v, c)",
    "tuple": "tuple(self.v)",
    "type": "type(T)(self.v)",
    "zip": "sum(x * y for x, y in zip(self.v, T, strict=True))",
    "bytearray": Error("bytearray(a)", "Bytes32"),
    "chr": Error("chr(a)", "TABLE[n]"),
    "range": Error("sum(range(a))", "a fixed number of steps"),
    "round": Error("round(a, -1)", "(n + 5) // 10 * 10"),
    "slice": Error("T[slice(a)]", "items[:n]"),
    **errors("bin oct hex", "{}(a)", "(n >> i) & 1"),
    **errors("float complex", "{}(a)", "amount * 3 // 100"),
    **errors("set frozenset", "len({}(self.v))", "a tuple"),
    **errors("str repr ascii format bytes id hash", "{}(a)", "compare"),
    **errors("isinstance issubclass callable", "{}(a)", "in a field"),
    **errors("eval exec compile open input globals locals vars dir", "{}(a)", "as a parameter"),
}
if hasattr(builtins, "frozendict"):  # since Python 3.15
    BUILTINS["frozendict"] = Error("frozendict(enumerate(self.v))[a]", "a tuple")

WITHOUT_APP_VALUES = {
    *("aiter", "anext", "breakpoint", "classmethod", "delattr", "memoryview", "object", "ord"),
    *("property", "sentinel", "staticmethod", "super"),
}
"""The builtins that take no number and no container."""

COMBINATIONS = {
    "a slice to the end": "sum(T[a:])",
    "a signed end": "sum(T[:c]), len(T[c:])",
    "two ends": "sum(self.v[a:b])",
    "a step back": "sum(T[c::-1]), sum(T[:c:-2])",
    "the least of a slice": "min(self.v[a:])",
    "a default for an empty slice": "max(T[:a], default=1), all(self.v[:a])",
    "a long table": "sum(range(20)[:a])",
    "a loop over a slice": "sum(x * b for x in T[:a])",
    "a slice in a branch": "sum(T[a - 2 :]) if a > 1 else 0",
    "a slice is a copy": "x = self.v[:a]; x.append(1); sum(x), sum(self.v)",
    "the author's own sum": "sum = lambda x: 2 * len(x); sum(T[a:])",
    "a rotation": "self.v = self.v[a:] + self.v[:a]; tuple(self.v)",
    "a key for a slice": "min(T[a:], key=lambda x: x % 7)",
    "a negative shift": "b >> (a.bit_length() - 1)",
    "a signed root": "math.isqrt(c)",
    "an int as a divisor": "100 // math.isqrt(a)",
    "an int as an index": "self.v[a.bit_length()] += 1; tuple(self.v)",
    "a root in a branch": "math.isqrt(c) if c > 0 else (a - 1).bit_length() if a else 9",
    "a root of several kinds": "math.isqrt(a if a > 2 else 9 if b else c)",
    "a local list": "x = [4, b, 6]; y = x; x.insert(a, x.pop(c)); x.remove(6); tuple(y)",
    "pop in a branch": "x = [4, b]; (x.append(x.pop(a)) if a < 2 else None); tuple(x)",
    "a huge position": "x = [4]; x.insert(a, b); tuple(x)",
    "a field's other name": "self.v = x = [1, 2, 3]; self.v.append(self.v.pop(a)); x[0] - 9",
    "a constant that a branch chooses": "math.comb(4 if a else 5, 2) + int(b)",
    "del at a position": Error("del self.v[a]; b", "items.pop(n)"),
    "too many lengths": Error("sum(x for x in range(20)[:a])", "enumerate(items)"),
    "too many ends": Error("sum(range(50)[a:b])", "enumerate(items)"),
    "an unknown step": Error("sum(T[::a])", "a fixed number of steps"),
    "an unknown start": Error("list(enumerate(T, a))", "start + i"),
    "a huge int": Error("int(a**4)", "U128("),
    "an unsigned abs": Error("abs(a - b)", "I64("),
    "a modulus": Error("pow(a, 2, 7)", "% modulus"),
    "a dict with an unknown key": Error("self.m.update({a: 1})", "[key] = value"),
    "a whole map": Error("sum(self.m)", "one key at a time"),
    "a quotient that was paid": Error("q = a // 2; tx.pay_in(SATS, q); math.isqrt(q)", "U64("),
}

TABLES = {dict: DICT, set: SET, list: LIST, int: INT, math: MATH, builtins: BUILTINS}

ROWS = COMBINATIONS | {
    f"{owner.__name__}.{name}": row
    for owner, table in TABLES.items()
    for name, row in table.items()
    if hasattr(owner, name)  # later versions of Python have more
}
FAILING = [name for name, row in ROWS.items() if isinstance(row, Error)]
WORKING = [name for name in ROWS if name not in FAILING]


def returns_an_int(function):
    for arguments in [(4,), (4, 2), (4, 2, 1), ([4, 2],), ([4, 2], [4, 2])]:
        with suppress(TypeError, ValueError):
            return type(function(*arguments)) is int
    return False


def is_pythons_function(value):
    """Leave out exceptions, and what `site` or a test runner adds to the builtins."""
    is_exception = isinstance(value, type) and issubclass(value, BaseException)
    return getattr(value, "__module__", "") in {"builtins", "io", "_io"} and not is_exception


@pytest.mark.parametrize("owner", TABLES, ids=lambda owner: owner.__name__)
def test_every_name_has_a_row(owner):
    names = {name for name in dir(owner) if not name.startswith("_")}
    if owner is math:
        names = {name for name in names if returns_an_int(getattr(math, name))}
    if owner is builtins:
        names = {name for name in names if is_pythons_function(getattr(builtins, name))}
    assert len(names) >= 10
    assert names - WITHOUT_APP_VALUES <= TABLES[owner].keys()


def build_app(body):
    """Return the app whose action runs these statements, and returns the last."""
    *statements, result = body.split("; ")
    return class_of(APP.format("; ".join([*statements, f"return {result}"])))


def list_calls():
    entries = {(key,): (value,) for key, value in ENTRIES.items()}
    maps = [entries, dict.fromkeys(entries, (1,))]
    return [{"a": a, "b": b, "c": c + BIAS, "maps": maps} for a, b, c in ARGUMENTS]


def run_on_builtins(app, arguments):
    """Run the action on Python's own numbers and containers. None stands for an error."""
    state = SimpleNamespace(m=defaultdict(int, ENTRIES), s=set(ENTRIES))
    with suppress(ArithmeticError, LookupError, ValueError):
        return app.run(state, None, *arguments)
    return None


def simulate(plain, call):
    utxo = plain.build_initial_utxo({}, 1)
    arguments = [call[name] for name in "abc"]
    with suppress(Refusal):
        return plain.run("run", utxo, arguments, call["maps"], height=1, sender=1).answer
    return None


@pytest.mark.parametrize("name", WORKING)
def test_it_computes_what_python_computes(name):
    app = build_app(ROWS[name])
    syntax.check_app(app)
    counts = Counter()
    calls = list_calls()
    merged = compare(app, counts, given=calls)
    assert counts["calls accepted"] >= 2
    expected = [run_on_builtins(build_app(ROWS[name]), arguments) for arguments in ARGUMENTS]
    assert [simulate(merged.sampled.plain, call) for call in calls] == expected


@pytest.mark.parametrize(
    ("statement", "kind"),
    [
        ("tx.mint(math.isqrt(a) - 1000)", RefusalKind.UNDERFLOW),
        ("self.m[int(c)] = 1", RefusalKind.UNDERFLOW),
        ("self.n = int(a) * 2**63", RefusalKind.OVERFLOW),
    ],
)
def test_a_computed_int_out_of_range_rejects_a_simulated_call(statement, kind):
    alice = grail.simulate().wallet("alice")
    app = alice.deploy(build_app(f"{statement}; a + c")())
    with pytest.raises(Unsatisfied) as caught:
        alice.use(app.run(4, 0, -1))
    assert (caught.value.kind, caught.value.line) == (kind, ROW_LINE)
    assert isinstance(caught.value, InvalidInput)  # released programs may catch this type


def trace(app):
    syntax.check_app(app)
    branches.find_execution_paths(Layout(app), "run", trial=True)


@pytest.mark.parametrize("name", FAILING)
def test_its_error_says_what_to_write(name):
    body, suggestion = ROWS[name]
    with pytest.raises(InvalidInput, match=f":{ROW_LINE}: ") as caught:
        trace(build_app(body))
    assert suggestion in caught.value.hint


@pytest.mark.parametrize(
    "use",
    [
        "int(q)",
        "math.isqrt(q)",
        "sum(T[q:])",
        "self.v.append(self.v.pop(q))",
        "tx.pay_in(SATS, min([9, b // 4][a:]))",
    ],
)
def test_a_quotient_is_rounded_as_in_a_simulation(use):
    app = build_app(f"q = b // 4; x = {use}; tx.pay_in(SATS, q); tx.pay_in(SATS, int(b) // 4); x")
    counts = Counter()
    compare(app, counts, given=list_calls(), searched=0)
    assert counts["calls accepted"] >= 2


@pytest.mark.parametrize("use", ["int(x)", "math.isqrt(x)", "x.bit_length()", "sum(T[x:])"])
def test_a_function_of_a_tables_item_keeps_its_forks(use):
    """The ids of released apps depend on them."""
    assert len(Traced(build_app(f"x = (1, 2)[a]; {use}"), merged=True).circuits) == 2
