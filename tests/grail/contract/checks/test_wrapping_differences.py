"""The warning for unsigned `(a - b) % n` and `abs(a - b)`."""

import textwrap
from itertools import product
from random import Random

import pytest
from merged_methods import class_of

import grail
from grail.contract.app_class.utxo_classes import collect_app_code
from grail.contract.checks.wrapping_differences import find_unchecked_differences
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import Unsatisfied

HEAD = """
import grail
from grail import I64, U64

N = 4

def require_order(low, high):
    assert low <= high

class App(grail.PooledApp):
    index: U64 = 1
    tick: I64 = 0

    def _has_items(self):
        return self.index > 0

    @grail.action
    def go(self, tx, a: U64, b: U64):
"""


def define_app(body, members=""):
    text = HEAD + textwrap.indent(body, " " * 8) + "\n" + textwrap.indent(members, " " * 4) + "\n"
    return class_of(text)


def count_warnings(body, members=""):
    return len(list(find_unchecked_differences(collect_app_code(define_app(body, members)))))


@pytest.mark.parametrize(
    "body",
    [
        "return (self.index - 1) % 4",
        "return (self.index - 1 + N) % N",
        "return (a - b - 1) % N",
        "return (a - 9) % N",
        "return abs(a - b)",
        "old = self.index\nself.index = (old + a) % N\nreturn (self.index - old) % N",
        "old = self.index\nself.index += a\nself.index &= 3\nreturn (self.index - old) % N",
        "return (N + (a - b)) % N",
        "a, b = sorted([a, b])\nreturn (a - b) % N",
        "a, b = (a, b) if a < b else (b, a)\nreturn (a - b) % N",
        "assert a in (0, 1)\nreturn (a - 1) % N",
        "assert a not in range(1, 9)\nreturn (a - 1) % N",
        "assert any([a >= b, b > 0])\nreturn (a - b) % N",
        "assert a > 0\nreturn (a * b - 1) % N",
        "assert a != 1\nreturn (a - 2) % N",
        "if b: assert a > 0\nreturn (a - 1) % N",
        "assert (a - b) % 3 == 1",
        "self.index -= 1\nself.index %= N",
        "self.index = (self.index + 1) % N\nreturn (self.index - 1) % N",
        "assert a < N\nreturn (a - 1) % N",
        "assert a <= b\nreturn (a - b) % N",
        "assert a > 0\nreturn (a - 2) % N",
        "assert a != b\nreturn abs(a - b)",
        "assert a >= b or b == 7\nreturn (a - b) % N",
        "x = (a - b) % N\nassert a >= b",
        "if a >= b: self.tick = 1\nreturn (a - b) % N",
        "return 0 if a >= b else (a - b) % N",
        "require_order(a, b)\nreturn (a - b) % N",
    ],
)
def test_an_unchecked_difference_warns(body):
    assert count_warnings(body) == 1


@pytest.mark.parametrize(
    "body",
    [
        "return (I64(a) - b) % N + abs(self.tick - a) + U64(a - b) % N",
        "return sum((k - 1) % N for k in range(N)) + (int(a) - 1) % N",
        "return (a + N - b) % N + (a + 4 - 1) % N + (N - 1 - a) % N + (a + b - 1) % b",
        "return (a + 2**64 - b) % 2**64",
        "tx.require(a >= b, 'no')\nreturn (a - b) % N + abs(a - b)",
        "assert 0 < b <= a\nreturn (a - 1) % N",
        "assert (a > b) & (b > 2)\nreturn (3 * a - 3 * b) % N",
        "if a < b or b == 0: raise ValueError\nreturn (a - b) % N",
        "return (a - b) % N if a > b else (b - a) % N",
        "return a != 0 and (a - 1) % N == 0",
        "if self.index: return (a + self.index - 1) % N",
        "if a < b: a, b = b, a\nreturn (a - b) % N",
        "match a:\n  case 0: return 3\n  case _: return (a - 1) % N",
        "is_late = a >= b\nassert is_late\nreturn (a - b) % N",
        "self.index += 1\nreturn (self.index - 1) % N",
        "old = self.index\nself.index += a\nreturn (self.index - old) % N",
        "fee = a * 3 // 100\nreturn (a - fee) % N",
        "a, b = sorted([a, b])\nreturn (b - a) % N",
        "a, b = (a, b) if a < b else (b, a)\nreturn (b - a) % N",
        "return (a - 1) // 3, (a - 1) % 3",
        "assert (a - b) % 5 == 0",
        "assert a in (1, 2) and b in range(1, 9)\nreturn (a - 1) % N + (b - 1) % N",
        "tx.require(condition=all([a > 0, b > 0]))\nreturn (a * b - 1) % N",
        "assert a >= 10**3 and b >= 1 << 4\nreturn (a - 1000) % N + (b - 16) % N",
        "return ((a if a else N) - 1) % N",
        "if a < b: tx.require(False, 'no')\nreturn (a - b) % N",
        "if a == 0: return 0\nelif a == 1: return 1\nreturn (a - 2) % N",
        "if b: assert a > 3\nelse: assert a > 1\nreturn (a - 1) % N",
        "for n in (a, b): assert n > 0\nreturn (b - 1) % N",
        "assert a // 2 >= b\nreturn (a - b) % N",
        "require_order(b, a)\nreturn (a - b) % N",
        "assert self._has_items()\nreturn (self.index - 1) % N",
    ],
)
def test_a_checked_or_signed_difference_does_not_warn(body):
    assert count_warnings(body) == 0


def test_an_accumulator_that_a_helper_wraps_warns():
    helper = "def _grow(self, n):\n    self.index = (self.index + n) % N"
    body = "old = self.index\nself._grow(a)\nnew = self.index\nreturn (new - old) % N"
    assert count_warnings(body, helper) == 1


def test_a_check_in_all_callers_counts():
    helper = "def _previous(self, slot: U64):\n    return (slot - 1) % N"
    assert count_warnings("assert a > 0\nself._previous(a)", helper) == 0
    assert count_warnings("assert a > 0\nself._previous(a)\nself._previous(b)", helper) == 1


@pytest.mark.parametrize(("method", "count"), [("before", 0), ("_other", 1)])
def test_a_check_in_before_counts(method, count):
    check = f"def {method}(self, tx):\n    assert self.index >= 1"
    assert count_warnings("return (self.index - 1) % N", check) == count


def test_a_check_in_start_counts_only_for_the_field_that_it_sets():
    start = "def start(self, tx, a: U64):\n    assert a > 0\n    self.index = a"
    assert count_warnings("return (self.index - 1) % N", start) == 0
    assert count_warnings("return (a - 1) % N", start) == 1


def test_a_random_comparison_silences_the_warning_if_python_finds_no_negative_difference():
    random = Random(0)
    for _ in range(40):
        relation = random.choice(["<", "<=", ">", ">=", "==", "!="])
        test = f"{random.choice(['', 'not'])} a + {random.randrange(3)} {relation} b + 1"
        difference = f"a + 1 - (b + {random.randrange(3)})"
        cases = ({"a": a, "b": b} for a, b in product(range(8), repeat=2))
        underflows = any(eval(f"({test}) and {difference} < 0", case) for case in cases)
        body = f"assert {test}\nreturn ({difference}) % 100"
        assert count_warnings(body) == underflows, body


def test_a_trace_finds_a_difference_without_declared_types_and_keeps_its_rule():
    app = define_app("return self._gap(a, b)", "def _gap(self, x, y):\n    return (x - y) % N")
    with pytest.warns(UserWarning, match=r"I64\(x\) - y"):
        method = describe(app).get_method("go")
    with pytest.raises(Unsatisfied):
        method.follow({}, {"a": 0, "b": 1})


@pytest.mark.parametrize(
    "body",
    [
        "return (tx.height - a) % N + b",
        "return (max(a, b) - b) % N",
        "low, high = min(a, b), max(a, b)\nreturn (high - low) % N",
        "x = (N**a - 1) % 7\nreturn x + ((b or N) - 1) % N",
        "a = max(a, b)\nreturn (a - b) % N",
        "return (I64(a) - b) % N + (a - 1)",
        "tx.pay_out(grail.SATS, abs(I64(a) - b))",
    ],
)
@pytest.mark.filterwarnings("error")
def test_a_simulated_deploy_of_correct_code_does_not_warn(body):
    grail.simulate().wallet("alice").deploy(define_app(body)())
