"""A backtest caches a helper only if that cannot change a result."""

import runpy
from operator import index

import pytest
import stable_swap

import grail
from grail.contract.execution.plain.app import PlainApp
from grail.contract.execution.plain.numbers import Quotient, Signed, Unsigned
from grail.market import venue
from grail.market.pure_helpers import _cache_results, cache_pure_helpers

MODULE = """
import random
import grail
from grail import U64, isqrt

RATE = 3
TABLE = [1, 2]

def double(n): return 2 * n
def read_table(n): return n * TABLE[0]
def set_rate():
    global RATE
    RATE += 1
def close_over(items): return lambda n: n + items[0]

{helper}

class App(grail.PooledApp):
    total: U64 = 0

    @grail.action
    def add(self, tx, n: U64):
        {statement}
        self.total = helper(n)
"""


def is_cached(folder, helper="def helper(n): return n * RATE", statement="pass"):
    file = folder / "app.py"
    file.write_text(MODULE.format(helper=helper, statement=statement), encoding="utf-8")
    app = PlainApp(runpy.run_path(str(file), run_name="helper_app")["App"])
    action = app.methods["add"].function
    old_globals = dict(action.__globals__)
    substitute = cache_pure_helpers(action, app.code)
    assert action.__globals__ == old_globals
    return substitute.__globals__["helper"] is not old_globals["helper"]


@pytest.mark.parametrize(
    "result",
    [
        "n * RATE",
        "U64(isqrt(double(n)))",
        "grail.where(n > 1, n, 1)",
        "sum(n * i for i in range(3))",
    ],
)
def test_arithmetic_is_cached(tmp_path, result):
    assert is_cached(tmp_path, f"def helper(n): return {result}")


@pytest.mark.parametrize(
    "helper",
    [
        "def helper(n): return n + TABLE[0]",
        "def helper(n): return read_table(n)",
        "def helper(n): return sum(TABLE[i] for i in range(2))",
        "def helper(n): return n + random.getrandbits(3)",
        "def helper(n): return grail.hash(n)",
        "def helper(n): g = grail; return g.hash(n)",
        "def helper(n): from random import getrandbits; return getrandbits(3)",
        "def helper(n, seen=[0]): seen[0] += 1; return seen[0]",
        "def helper(n): return n + double.count",
        "def helper(n): print(n); return n + 1",
        "def helper(n): return id(n)",
        "def helper(n): return max(n)\nmax = read_table",
        "helper = close_over(TABLE)",
    ],
)
def test_a_helper_that_may_have_state_or_effects_is_not_cached(tmp_path, helper):
    assert not is_cached(tmp_path, helper)


@pytest.mark.parametrize(
    "statement",
    ["set_rate()", "globals()['RATE'] = n", "n += helper in TABLE", "n += helper.offset"],
)
def test_nothing_is_cached_if_the_action_could_notice(tmp_path, statement):
    assert not is_cached(tmp_path, statement=statement)


def test_a_result_is_reused_only_for_equal_numbers_of_the_same_final_type():
    calls = []
    helper = _cache_results(lambda n: calls.append(type(n)) or Unsigned(index(n) + 1))
    for type_ in (Unsigned, Signed, int, Quotient) * 2:
        assert helper(type_(5)) == 6
    assert calls == [Unsigned, Signed, int, Quotient, Quotient]
    assert helper(Unsigned(6)) == 7


def test_two_calls_never_share_a_quotient():
    """`tx.pay_in` rounds a quotient up in place."""
    helper = _cache_results(Quotient)
    assert helper(Unsigned(5)) is not helper(Unsigned(5))


def test_a_backtest_is_the_same_without_caches(monkeypatch):
    alice = grail.simulate().wallet("alice")
    tokens = {f"token{i}": alice.issue(10**15, name).token for i, name in enumerate("AB")}
    pool = alice.deploy(stable_swap.StableSwap(**tokens), amount=10**12)
    app = pool._deployed.plain
    assert cache_pure_helpers(app.methods["sell"].function, app.code) not in app.code.functions
    prices = grail.random_walk(8)
    cached = grail.compare([pool], prices, progress=False)
    monkeypatch.setattr(venue, "cache_pure_helpers", lambda action, _code: action)
    assert grail.compare([pool], prices, progress=False).to_frame().equals(cached.to_frame())


def test_nothing_is_cached_if_the_action_reaches_its_modules_namespace(tmp_path):
    helper = "NAMES = globals()\ndef helper(n): return n * RATE"
    assert not is_cached(tmp_path, helper, "NAMES['RATE'] = n")
