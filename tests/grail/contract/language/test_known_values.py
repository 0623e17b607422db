"""Outside an app, a math helper's result works as an integer. Inside, it keeps the app's id."""

import math
import operator
from random import Random

import pytest
from merged_methods import class_of

import grail
from grail import ceil_div, isqrt, mul_div, where
from grail.contract.pipeline.pooled_compiler import describe

UNARY = (
    *(str, repr, int, float, abs, round, hash, bool, range, hex, math.ceil, operator.neg),
    *("{:>9,}".format, operator.methodcaller("bit_length")),
)
BINARY = (
    *(operator.add, operator.sub, operator.mul, operator.truediv, operator.floordiv, operator.mod),
    *(operator.lt, operator.ge, operator.eq, operator.ne, divmod, max),
)


def test_random_results_compute_and_print_as_pythons_integers():
    random = Random(0)
    for _ in range(20):
        a, b = (random.randrange(2, 2 ** random.choice([4, 64, 120])) for _ in range(2))
        other = random.choice([3, -3, 1.5, 2**200, 2**300])
        for result, expected in (
            (ceil_div(a, b), -(-a // b)),
            (ceil_div(-a, 2), -(a // 2)),
            (mul_div(a, b, 3), a * b // 3),
            (isqrt(a), math.isqrt(a)),
            (where(a < b, a, b), min(a, b)),
        ):
            for function in UNARY:
                assert str(function(result)) == str(function(expected))
            for function in BINARY:
                assert str(function(result, other)) == str(function(expected, other))
                assert str(function(other, result)) == str(function(other, expected))


def define_app(constant, statement):
    return class_of(
        f"from grail import *\nK = {constant}\nclass App(PooledApp):\n    x: U64 = 0\n"
        f"    @action\n    def go(self, tx, n: U64):\n        {statement}\n"
    )


def test_a_wallet_takes_a_result_as_an_amount_a_field_and_an_argument():
    alice = grail.simulate().wallet("alice")
    gold = alice.issue(isqrt(81), "GOLD").token
    app = alice.deploy(define_app(0, "self.x = n + self.y\n    y: U64")(y=isqrt(100)))
    alice.use(app.go(ceil_div(7, 2)))
    assert (alice.balance()[gold], app.state.x) == (9, 14)


def test_a_simulated_action_emits_and_returns_such_a_constant():
    alice = grail.simulate().wallet("alice")
    app = alice.deploy(define_app("ceil_div(-7, 2)", "tx.emit('Done', k=K); return K, n"))
    receipt = alice.use(app.go(1))
    assert (receipt.events[0].k, receipt.returned) == (-3, (-3, 1))


@pytest.mark.parametrize(
    ("constant", "statement", "result", "released_id"),
    [
        ("ceil_div(7, 2)", "assert n > K, f'{K}'; self.x = K * n", 40, "41629924b050d40d"),
        ("isqrt(16) * 2 - 5", "self.x = (5, 6, 7, 8)[K] + n", 18, "b63e6eeb0c679e42"),
        ("ceil_div(-7, 2)", "self.x = mul_div(n, K, 2) + 20", 5, "f5a74196ba5ce9ad"),
    ],
)
def test_a_result_as_a_constant_keeps_the_id_and_runs(constant, statement, result, released_id):
    app_class = define_app(constant, statement)
    alice = grail.simulate().wallet("alice")
    app = alice.deploy(app_class)
    alice.use(app.go(10))
    assert app.state.x == result
    assert describe(app_class).compiled.vk.hex().startswith(released_id)
