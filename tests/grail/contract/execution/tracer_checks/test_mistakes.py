"""A mistake gets its line, no name of the SDK's classes, and a hint whose code compiles."""

import itertools
import linecache
import re
import sys

import pytest

import grail
from grail.contract.execution.tracer_checks import endless_loops
from grail.contract.pipeline.pooled_compiler import check_without_keys
from grail.errors import InvalidInput, TooLarge

pytestmark = pytest.mark.usefixtures("unchecked_deploys")

HEAD = """import itertools, grail
from typing import NamedTuple
from grail import I64, U64, Guarded, Map, Owner, PooledApp, Token, action, where
class Loan(NamedTuple):
    debt: U64
class App(PooledApp):
    token: Token
    total: U64 = 0
    flag: bool = False
    votes: list[U64] = [0] * 2
    loans: Map[U64, Loan] = Map(capacity=3)
    ROUNDS = 400
    class Locker(Guarded):
        owner: Owner
    def _is(self, value):
        return type(value) == int
    @action
    def go(self, tx, n: U64, who: Owner, text: str):
        token, amount, condition = self.token, n, self.flag
        tx.emit("Used", n=n, who=who, text=text)
"""
LINE = HEAD.count("\n") + 1
INTERNAL = re.compile(r"Plain|Traced|Unsigned|Number|Text|Cells|Held|Call\b|grail\.contract| 0x")
_files = itertools.count()


def app_with(*lines):
    text, file = HEAD + "".join(f"        {line}\n" for line in lines), f"mistake{next(_files)}.py"
    linecache.cache[file] = len(text), None, text.splitlines(keepends=True), file
    exec(compile(text, file, "exec"), names := {"__name__": __name__})
    return names["App"]


def simulate(app):
    alice = grail.simulate().wallet("alice")
    alice.use(alice.deploy(app(token=alice.issue(100, "GOLD").token)).go(2, alice, "a"))


REPLACED = "self.loans[n] = self.loans[n]._replace(debt=self.loans[n].debt + 5)"
MISTAKES = [  # the mistake; the code in its hint; the line in which that code stands
    ("self.total = tx.timestamp", "tx.height", "self.total = {}"),
    ("self.total = block.number", "tx.height", "self.total = {}"),
    ("tx.require(msg.sender == who)", "tx.sender", "tx.require({} == who)"),
    ("tx.require(tx.sender() == who)", "tx.sender", "tx.require({} == who)"),
    ("require(n > 1)", 'tx.require(condition, "why not")', "{}"),
    ("self.total = tx.value", "tx.pay_in(grail.SATS, amount)", "{}"),
    ("token.transfer(who, n)", "tx.pay_out(token, amount, to=who)", "{}"),
    ("tx.transferFrom(who, n)", "tx.pay_in(token, amount)", "{}"),
    ("self.total = token.balanceOf(who)", "self.holds(token)", "self.total = {}"),
    ("self.total = token.totalSupply()", "self.shares", "self.total = {}"),
    ("self.total = self.totl", "total", "self.total = self.{} + 1"),
    ("self.total = self.holds()", "holds(token)", "self.total = self.{}"),
    ("tx.mint(who, n)", "", ""),
    ("tx.require(n)", "n != 0", "tx.require({})"),
    ("tx.require(who != 0)", "grail.NOBODY", "tx.require(who != {})"),
    ("self.flag = 1", "True", "self.flag = {}"),
    ("self.total = n > 3", "where(condition, 1, 0)", "self.total += {}"),
    ("self.loans[n].debt += 5", REPLACED, "{}"),
    ("tx.open(self.Locker(who))", "self.Locker(owner=tx.sender)", "tx.open({})"),
    ("tx.open(coin := self.Locker(owner=who), token, n)", "tx.open(coin, {token: amount})", None),
    ('tx.emit("Voted", who)', 'tx.emit("Voted", who=tx.sender)', "{}"),
    ("self.total = n / 2", "ceil_div(a, b)", "a, b = n, 2; self.total = grail.{}"),
    ("self.total = n * 0.03", "amount * 3 // 100", "self.total = {}"),
    ("tx.require(text)", "", ""),
    ("tx.require(n == text)", "", ""),
    ("self.total = self.votes", "", ""),
    ("self.total = len(n)", "", ""),
    ("self.total = grail.hash(self.votes)", "", ""),
    ("a, b = n", "", ""),
]


@pytest.mark.parametrize("run", [check_without_keys, simulate])
@pytest.mark.parametrize(("mistake", "code"), [each[:2] for each in MISTAKES])
def test_a_mistake_gets_its_line_and_a_hint_in_the_authors_words(run, mistake, code):
    with pytest.raises(InvalidInput, match=rf"\.py:{LINE}: ") as refused:
        run(app_with(mistake))
    assert code in refused.value.hint
    assert not INTERNAL.search(str(refused.value))


@pytest.mark.parametrize(("code", "line"), {each[1:]: 0 for each in MISTAKES if each[1]})
def test_the_code_of_a_hint_compiles(code, line):
    check_without_keys(app_with((line or "coin = self.Locker(owner=who); {}").format(code)))


def test_swapped_arguments_get_their_order():
    with pytest.raises(InvalidInput) as refused:
        check_without_keys(app_with("tx.mint(who, n)"))
    check_without_keys(app_with(*re.findall(r"tx\.\w+\(.*?\)", refused.value.hint)))
    assert "tx.mint(n, to=who)" in refused.value.hint


@pytest.fixture
def impatient(monkeypatch):
    """A second passes with each reading of the clock, so a loop gets 768 rounds."""
    monkeypatch.setattr(endless_loops, "_clock", itertools.count().__next__)
    monkeypatch.setenv("GRAIL_LOOP_SECONDS", "3")


@pytest.mark.usefixtures("impatient")
@pytest.mark.parametrize("run", [check_without_keys, simulate])
@pytest.mark.parametrize(
    "loop",
    [
        ["while True: pass"],
        ["while True:", "    self.total += 1"],
        ["while i < 10:", "    self.total += n"],
        ["while i != 7:", "    i += 2"],
        ["while True:", "    for j in range(3):", "        if j == 2: break"],
        ["for i in range(10**12):", "    self.total += 1"],
        ["for i in itertools.count():", "    self.total += 1"],
    ],
    ids=" ".join,
)
def test_an_endless_loop_is_refused_with_its_line(run, loop):
    with pytest.raises(TooLarge, match=rf"\.py:{LINE + 1}: "):
        run(app_with("i = 0", *loop))


@pytest.mark.usefixtures("impatient")
@pytest.mark.parametrize("run", [check_without_keys, simulate])
@pytest.mark.parametrize(
    "loop",
    [
        ["while i * i % 601 or not i:", "    i += 1"],
        ["while i < 3:", "    i += 1", "    continue", "else:", "    print(i)"],
        ["while i < 400:", "    i += 1"],
        ["while i < self.ROUNDS:", "    i += 1"],
        ["while True:", "    i += 1", "    if i == 400: break"],
        ["for i in itertools.count():", "    if i > 400: break"],
        ["todo = [n] * 400", "while todo:", "    i += 1", "    todo.pop()"],
        ["for _ in range(99):", "    i = 0", "    while i < 3:", "        i += 1"],
    ],
    ids=" ".join,
)
def test_a_long_loop_within_its_budget_is_not_refused(run, loop):
    run(app_with("i = 0", *loop, "self.total = n + i"))


@pytest.mark.usefixtures("impatient")
@pytest.mark.parametrize("run", [check_without_keys, simulate])
def test_the_user_sets_the_budget_of_a_loop(run, monkeypatch):
    app = app_with("i = 0", "while i < 1_000:", "    i += 1", "self.total = n + i")
    with pytest.raises(TooLarge):
        run(app)
    monkeypatch.setenv("GRAIL_LOOP_SECONDS", "inf")
    run(app)
    monkeypatch.setenv("GRAIL_LOOP_SECONDS", "1 minute")
    with pytest.raises(InvalidInput, match="GRAIL_LOOP_SECONDS"):
        run(app)


class Summing(grail.PooledApp):
    total: grail.U64 = 0

    @grail.action
    def add(self, _tx, n: grail.U64):
        done = 0
        while done < 64:
            self.total += n
            done += 1


def test_a_short_loop_runs_without_a_trace_function_and_without_the_clock(monkeypatch):
    alice, used = grail.simulate().wallet("alice"), []
    app = alice.deploy(Summing)
    monkeypatch.setattr(sys, "settrace", used.append)
    monkeypatch.setattr(endless_loops, "_clock", lambda: used.append("clock"))
    alice.use(app.add(2))
    assert (app.state.total, used) == (128, [])
    assert "done += 1" in str(alice.simulation.trace(alice.use(app.add(2))))


def test_a_loop_switches_no_other_check_off():
    app = app_with("i = 0", "while i < 2:", "    i += 1", "self.total = 1 if self._is(n) else 2")
    with pytest.raises(InvalidInput, match=r"type\(value\)"):
        check_without_keys(app)
