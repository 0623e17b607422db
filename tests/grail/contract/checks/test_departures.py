"""Warnings where an app departs from Python, and whether their advice works."""

import re
import textwrap
import warnings
from itertools import product
from random import Random

import pytest
from merged_methods import class_of

import grail
from grail.contract.app_class.utxo_classes import collect_app_code
from grail.contract.checks.departures.finder import find_departures
from grail.contract.pipeline import pooled_compiler
from grail.simulation import compiling

HEAD = """
import functools
from typing import NamedTuple
import grail
from grail import I64, SATS, U64, Map, Owner, action, ceil_div, mul_div

BPS = 10_000

class Quote(NamedTuple):
    cost: U64
    size: U64

def guarded(method):
    @functools.wraps(method)
    def wrapper(*args, **kwargs):
        return method(*args, **kwargs)
    return wrapper

class Feed(grail.PooledApp):
    rate: U64 = 7
    apps_may_read = True
    def quote(self, n: U64):
        return n // self.rate, n
    @action
    def bump(self, tx):
        self.rate += 1

class Base(grail.PooledApp):
    x: U64 = 0
    y: U64 = 0
    price: U64 = 7
    tick: I64 = 0
    def _accrue(self, tx):
        blocks = tx.blocks_since_last
        if blocks > 0:
            self.x += blocks
    def _elapsed(self, tx):
        return tx.blocks_since_last

class App(Base):
    @action
    def go(self, tx, n: U64):
"""
READ = "tx.blocks_since_last"
MAP = "book: Map[Owner, U64]\n"
LOAN = "class Loan(grail.Guarded):\n debt: U64\n since: U64\n@action\ndef repay(self, tx, loan: Loan):\n "


def write_app(case):
    """A case has the body of `go`, and after `---` further members."""
    body, _, members = case.partition("---")
    return f"{HEAD}{textwrap.indent(body, ' ' * 8)}\n{textwrap.indent(members, ' ' * 4)}\n"


def list_warnings(case):
    return list(find_departures(collect_app_code(class_of(write_app(case)))))


def list_marked_lines(case):
    return [n for n, line in enumerate(write_app(case).splitlines(), 1) if line.endswith("#!")]


@pytest.fixture
def alice(monkeypatch):
    monkeypatch.setattr(compiling, "_checked_versions", set())
    return grail.simulate().wallet("alice")


SECOND_READS = [
    f"self._f(tx)\nself.y = self._f(tx)---def _f(self, tx):\n self.x = i = self.x + {READ}\n return i",
    f"self._f(tx)\nself.y += self._f(tx)---def _f(self, tx):\n b = {READ} #!\n self.x += b\n return b",
    f"if {READ} > 0:\n self.x += {READ} #!",
    f"self.y += {READ} #!---def before(self, tx): super()._accrue(tx)",
    "if self._elapsed(tx) > 0:\n self.x += self._elapsed(tx) #!",
    f"for _ in range(3):\n self.x += {READ} #!",
    f"for _ in range(1):\n self.x += {READ}",
    f"if n > 1: self.x += {READ}\nif n > 5: self.y += {READ} #!",
    (
        "self._grow(tx, 0)\nself._grow(tx, 1)---v: list[U64] = [0, 0]\n"
        "def _grow(self, call, i): self.v[i] += call.blocks_since_last #!"
    ),
    "self._accrue(tx)\nself._accrue(tx)",
    f"if n > 5: self.x += {READ}\nif n <= 5: self.y += {READ}",
    f"if n == 1: self.x += {READ}\nif n == 2: self.y += {READ}",
    f"if n:\n self.x += {READ}\n return\nself.y += {READ}",
    f"print({READ})\nself.x += {READ}",
    (
        f"self._update(tx, tx.sender)\nself._update(tx, grail.NOBODY)---{MAP}"
        f"def _update(self, tx, who):\n index = self.x + {READ}\n self.x = index\n"
        " self.book[who] += index * self.book[who]"
    ),
]
SKIPPED_READS = [
    f"if self.x > 0: #!\n self.x += {READ}",
    f"if self.shares == 0: return #!\nself.x += {READ}",
    f"self.x += {READ} if self.holds(SATS) else 0 #!",
    "is_idle = self.x == 0\nif n: self.y = 1\nif not is_idle: self._accrue(tx) #!",
    f"if self.price > 0: self.x += {READ}",
    f"if tx.height > self.x: self.x += {READ}",
    f"if self.x == 0: raise ValueError\nself.x += {READ}",
    f"if self.x: self.x += {READ}\nelse: self.y = {READ}",
    f"if self.x: self.y = 1\nif n: self.x += {READ}",
]
COUNTS_PER_USER = [
    f"i = self.x + {READ}\nself.x = U64(min(i, 99)) - n\nreturn self.book[tx.sender] * i---{MAP}",
    f"gain = self.x * {READ}\nself.x += gain\nself.book[tx.sender] += gain #!---{MAP}",
    f"rate = 3 * {READ}\nself.book[tx.sender] += rate #!---{MAP}",
    f"owed = self.book.get(tx.sender, 0)\nreturn mul_div(owed, {READ}, 9) #!---{MAP}",
    f"pass---{LOAN}return loan.debt * {READ} #!",
    f"pass---{LOAN}return loan.debt * (max(tx.height, loan.since) - loan.since)",
    f"pass---{LOAN}self.x += {READ}\n return loan.debt * self.x",
    f"self.book[grail.NOBODY] += {READ}---{MAP}",
]
WRONG_ROUNDINGS = [
    "tx.pay_in(SATS, (n + self.price - 1) // self.price) #!",
    "tx.pay_in(SATS, amount=(self.price - 1 + 2 * n) // self.price) #!",
    "tx.pay_in(SATS, (n * 30 + 9999) // BPS) #!",
    "tx.pay_in(SATS, (n + self.price // 2) // self.price) #!",
    "n += 99\nn //= 100 #!\ntx.pay_in(SATS, n)",
    (
        "tx.pay_in(SATS, self._up(n, self.price + 1))---@guarded\n"
        "def _up(self, a, b): return (a + b - 1) // b #!"
    ),
    "q = n // self.price #!\ntx.pay_in(SATS, q)\nself.x = self.price * q",
    "q = n // 7 #!\nassert 0 <= q <= BPS\ntx.pay_in(SATS, q)",
    "q = mul_div(n, 3, 7) #!\ntx.emit('Paid', q=q)\ntx.pay_in(SATS, q)",
    "q = Quote(n // 7, size=n) #!\nif q.cost: tx.pay_in(SATS, q.cost)",
    "self.x += n // 7\ntx.pay_in(SATS, n // 7) #!",
    "tx.pay_in(SATS, self.cost(n))---def cost(self, n: U64): return n // 7 #!",
]
OTHER_ROUNDINGS = [
    "assert n % 7 == 0\nq = n // 7\ntx.pay_in(SATS, q)\nself.x += q * 7",
    "assert n % 7 != 0\nq = n // 7 #!\ntx.pay_in(SATS, q)\nself.x += q * 7",
    "q, rest = divmod(n, 7)\nif rest: raise ValueError\ntx.pay_in(SATS, q)",
    "q = self.price * n * (n + 1) // 2\nassert q < 99\ntx.pay_in(SATS, q)",
    "q = n * (2 * self.x + n + 1) // 2\nassert q < 99\ntx.pay_in(SATS, q)",
    "q = mul_div(n + 3, n, 2)\nassert q < 99\ntx.pay_in(SATS, q)",
    "q = n * (self.x + n + 1) // 2 #!\nassert q < 99\ntx.pay_in(SATS, q)",
    "q = n * (n + 2) // 2 #!\nassert q < 99\ntx.pay_in(SATS, q)",
    "assert n % 200 == 0\nq = n * self.price // 100\nassert q < 99\ntx.pay_in(SATS, q)",
    "assert n % 50 == 0\nq = n * self.price // 100 #!\nassert q < 99\ntx.pay_in(SATS, q)",
    "q, self.x = divmod(n, 7)\ntx.pay_in(SATS, q) #!",
    "q, self.x = divmod(n, 7)\ntx.pay_in(SATS, U64(q))",
    "q = n // 7\ntx.pay_in(SATS, q)\nassert q < 9\nself.x += q + n % 7",
    "q = n // 7\nassert q < 9\nself.x += q\ntx.pay_in(SATS, q)",
    "q = (n + 6) // 7\nassert q < 9\ntx.pay_in(SATS, q)",
    "tx.pay_in(SATS, (n + self.tick + 6) // 7)",
    "tx.pay_in(SATS, (int(n) + 6) // 7)",
    "tx.pay_in(SATS, n // 100)\nself.x += n - n // 100",
    "tx.pay_in(SATS, (BPS + 6) // 7)",
    "self.y = self.x // 7\nself.x += n\ntx.pay_in(SATS, self.x // 7)",
    "if n > 9: tx.pay_in(SATS, n // 7)\nelse: tx.pay_out(SATS, n // 7)",
]
OTHERS = [
    "tx.buy_shares(SATS, n - 1, of=self.x)\nself.x += n - 1 #!",
    "assert self.x + n < BPS\ntx.buy_shares(SATS, n, of=self.x)",
    "assert ~(n in (1, 2)) #!",
    "is_listed = n not in (1, 2)\nassert ~is_listed #!",
    "if self.Eq: tx.pay_in(SATS, self.Add // 3)---Eq: bool = False\nAdd: U64 = 0",
    "assert ~any(n == k for k in (1, 2)) #!",
    "assert ~((n, self.x) == (1, 2)) #!",
    "assert ~((n in (1, 2)) | (n in (4, 5))) #!",
    "assert ~((n in (1, 2)) | (n > 4))",
    "assert ~(n > 2)\nself.x &= ~n",
]


@pytest.mark.parametrize(
    "case",
    SECOND_READS + SKIPPED_READS + COUNTS_PER_USER + WRONG_ROUNDINGS + OTHER_ROUNDINGS + OTHERS,
)
def test_exactly_the_marked_lines_get_a_warning(case):
    assert [warning.line[1] for warning in list_warnings(case)] == list_marked_lines(case)


def measure_payments(alice, case, amounts):
    app = alice.deploy(class_of(write_app(case)))
    return [-sum(alice.use(app.go(n)).gets.values()) for n in amounts]


@pytest.mark.parametrize("case", WRONG_ROUNDINGS)
def test_each_advised_rounding_runs_without_a_warning(alice, case):
    [warning] = list_warnings(case)
    [old] = re.findall("`(.+?)`", warning.what)
    advice = sorted(re.findall("`(.+?)`", warning.hint), key=lambda code: "U64" not in code)
    python, *ceilings = (
        measure_payments(alice, case.replace(old, new), [701])[0] for new in advice
    )
    assert python > 0
    assert all(ceiling == python + ("already" not in warning.what) for ceiling in ceilings)


def test_a_random_ceiling_idiom_warns_exactly_if_the_app_takes_more_than_python(alice):
    random = Random(0)
    dividends = ["n + 6", "6 + n", "n + 7 - 1", "I64(n) + 6", "int(n) + 6", "U64(I64(n)) + 6"]
    steps = ["q = U64(q)", "assert q > 0", "q, _ = q, 1", "q = [q][0]", "self.x = q", "q += 0"]
    steps += ["q = (lambda v: v)(q)", "q = Quote(q, n).cost", "other = q", "q = +q"]
    for dividend, step in random.sample(list(product(dividends, steps)), 16):
        case = f"q = ({dividend}) // 7\n{step}\ntx.pay_in(SATS, q)"
        with warnings.catch_warnings(record=True, action="always") as caught:
            assert measure_payments(alice, case, [700]) == [100 + len(caught)], case


def test_the_advice_for_buy_shares_records_what_the_app_holds(alice):
    purchase = "tx.buy_shares(SATS, n, of=self.x + 6)"
    [warning] = list_warnings(f"{purchase}\nself.x += n")
    above, added = re.findall("`(.+?)`", warning.hint)
    app = alice.deploy(class_of(write_app(f"{above}\n{purchase}\nself.x += {added}")))
    assert -alice.use(app.go(1_000)).gets["sats"] == app.state.x == 994


def test_the_advice_for_an_inverted_bool_restores_the_rule(alice):
    [warning] = list_warnings("assert ~(n in (1, 2))")
    app = alice.deploy(class_of(write_app(f"assert {warning.hint.split('`')[1]} & (n > 0)")))
    alice.use(app.go(3))
    with pytest.raises(grail.errors.Unsatisfied):
        alice.use(app.go(2))


@pytest.mark.parametrize("debug_code", ["if q > 999: print(q)", "q > 999 and print(q)"])
def test_a_test_that_only_guards_a_print_is_not_a_use(alice, debug_code):
    case = f"q = n // 7\n{debug_code}\ntx.pay_in(SATS, q)"
    assert measure_payments(alice, case, [701]) == [101]


PITFALLS = f"""tx.pay_in(SATS, n) #!
tx.pay_out(SATS, n)
self.y = grail.where(n > 9, n - 9, 0) #!
self.x = {READ} + {READ} #!
"""


@pytest.mark.parametrize("rest", ["", "for _ in range(300_000): pass", "---feed: Feed"])
def test_a_simulated_deploy_reports_them_even_if_it_does_not_trace_the_class(alice, rest):
    app = class_of(write_app(PITFALLS + rest))
    fields = {"feed": alice.deploy(app.go.__globals__["Feed"])} if "feed" in rest else {}
    with (
        warnings.catch_warnings(record=True, action="always") as caught,
        pytest.raises(grail.errors.InvalidInput) as rejected,
    ):
        alice.deploy(app(**fields))
    lines = map(int, re.findall(r"^<.*?>:(\d+): ", str(rejected.value), re.MULTILINE))
    assert sorted([*lines, *(warning.lineno for warning in caught)]) == list_marked_lines(PITFALLS)


def test_the_compiler_warns_with_a_cold_and_with_a_warm_cache(monkeypatch):
    for _ in range(2):
        monkeypatch.setattr(pooled_compiler, "_compiled_apps", {})
        with pytest.warns(UserWarning, match=r":\d+: ") as caught:
            pooled_compiler.describe(class_of(write_app(PITFALLS)))
        assert sorted(warning.lineno for warning in caught) == list_marked_lines(PITFALLS)


def test_a_mistake_after_many_branches_is_found():
    case = "".join(f"if n > {n}: self.y += 1\n" for n in range(40))
    case += "else: tx.pay_in(SATS, (n + 6) // 7) #!"
    assert [warning.line[1] for warning in list_warnings(case)] == list_marked_lines(case)


def test_another_apps_quotient_is_rounded_down_in_a_simulation_as_in_the_circuit(alice):
    shop = class_of(write_app("tx.pay_in(SATS, self.feed.quote(n)[0])---feed: Feed"))
    app = alice.deploy(shop(feed=alice.deploy(shop.go.__globals__["Feed"])))
    assert sum(alice.use(app.go(1_000)).gets.values()) == -142
    alice.simulation.check()
