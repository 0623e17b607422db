"""Every operator on every pair of kinds of numbers: plain, forked and merged, by value and kind."""

from collections import Counter
from itertools import product
from random import Random

import pytest
from merged_methods import class_of, compare

from grail.contract.datatypes.values import BIAS

ARITHMETIC = [f"x {sign} y" for sign in ("+", "-", "*", "//", "%", "&", "|", "^")]
SHIFTS = ["x << y % 4", "x >> y % 4"]
FUNCTIONS = ["divmod(x, y)[1]", "ceil_div(x, y)", "mul_div(x, 7, y)", "where(a > 5, x, y)"]
COMPARISONS = [f"where(x {sign} y, 1, 0)" for sign in ("<", "<=", ">", ">=", "==", "!=")]
BINARY = [*ARITHMETIC, *SHIFTS, *FUNCTIONS, *COMPARISONS]
UNARY = ["-x", "+x", "~x", "x ** 2", "x ** 0", "x << 3", "x >> 1", "abs(x + -1 * I64(0))", "I64(x)"]

EVERY_KIND = "13", "-6", "{u}", "{s}"
OPERANDS = [
    *((each,) for each in (*EVERY_KIND, "{u} // 3")),
    *[("13", "2"), ("13", "-6"), ("-1", "-6"), ("0", "{u}"), ("-6", "{u}"), ("{u}", "{s}")],
    *[("13", "{s}"), ("13", "{u} << 188"), EVERY_KIND],
]
"""Each has the values among which branches choose. `{u}` is unsigned, and `{s}` signed."""

# `tx.pay_in` rounds only an unsigned quotient up. So the payments show the kind of the result.
APP = """from grail import I64, U64, PooledApp, Token, action, ceil_div, mul_div, where
class App(PooledApp):
    if_unsigned: Token
    unless_signed: Token
    @action
    def run(self, tx, i: U64, j: U64, a: U64, b: U64, c: I64, d: I64):
        x, y = {}, {}
        result = {}
        tx.pay_in(self.if_unsigned, (result * 0 + 3) // 2)
        tx.pay_in(self.unless_signed, (result * 0 + U64(3)) // 2)
        return result >> 1, result & 1
"""


def chosen(values, by, **names):
    first = (f"{value} if {by} == {at} else " for at, value in enumerate(values[:-1]))
    return f"({''.join(first)}{values[-1]})".format(**names)


def check(expression, left, right, rounds, app=APP):
    x, y = chosen(left, "i", u="a", s="c"), chosen(right, "j", u="b", s="d")
    pick = Random(expression).choice
    unsigned, signed = (0, 1, 7, 100, 2**64 - 1), (0, BIAS - 9, BIAS, BIAS + 5, 2**64 - 1)
    numbers = [(100, 7, BIAS - 9, BIAS + 5)]
    numbers += [map(pick, (unsigned, unsigned, signed, signed)) for _ in range(rounds)]
    calls = product(map(tuple, numbers), range(len(left)), range(len(right)))
    given = [dict(zip("abcdij", (*values, i, j), strict=True)) for values, i, j in calls]
    compare(class_of(app.format(x, y, expression)), counts := Counter(), given=given, searched=0)
    return counts


@pytest.mark.parametrize("expression", BINARY + UNARY)
def test_an_operator_on_all_kinds(expression):
    counts = check(expression, EVERY_KIND, EVERY_KIND if expression in BINARY else ("0",), 1)
    assert counts["methods merged, forked and simulated"]
    assert counts["calls accepted"] >= 4


MASKED = ["x - (x & y)", "(x & y) - d", "d - (x & y)", "where(a > 5, x & y, b)"]
MASKED += ["ceil_div(x & y, b)", "ceil_div(b, x & y)"]


@pytest.mark.nightly
@pytest.mark.parametrize("expression", MASKED)
def test_a_mask_gives_the_right_value_where_nothing_shows_its_kind(expression):
    app = APP.partition("tx.pay_in(")[0] + "return U64(result % 1_009), result < 0\n"
    for pair in product([("0", "{u}"), ("13", "-6"), EVERY_KIND], [("-6",), EVERY_KIND]):
        assert check(expression, *pair, 4, app)["calls accepted"]


@pytest.mark.nightly
@pytest.mark.parametrize("expression", BINARY + UNARY)
def test_an_operator_on_each_mix_of_kinds(expression):
    pairs = product(OPERANDS, OPERANDS if expression in BINARY else [("0",)])
    counts = sum((check(expression, *pair, 4) for pair in pairs), Counter())
    assert counts["calls accepted"] > counts["calls refused"]
