"""A method's circuits, its simulation and plain Python do the same, or refuse at the same line."""

from __future__ import annotations

import math
import operator
from random import Random
from textwrap import indent
from typing import Any

import pytest
from generators import sharing_forms
from generators.map_forms import maps
from generators.method_writer import Writer
from generators.payment_forms import ORDER_HEAD, OrderWriter, payments
from generators.random_methods import FAMILIES, Written, agree
from generators.wide_forms import WideWriter
from harness.scale import is_full_size, scale_count
from harness.seeds import read_seed
from reference_models.two_meanings import (
    HEAD,
    Compiled,
    Differs,
    Result,
    agreed,
    circuit_says,
    simulation_says,
)

from grail.contract.compiled.execution_paths import FailingPath
from grail.contract.execution.plain import numbers
from grail.contract.execution.plain.call import PlainCall
from grail.errors import InvalidInput

START = {"x": 7, "y": 9, "shares": 50, "opened": 3, "t": True, "name": "none", "votes": [1, 2, 3]}
START |= {"held": 5_000, "height": 700}
GIVEN = {"a": 10, "b": 3, "f": True, "s": "gold"}


def test_random_methods_mean_what_plain_python_says() -> None:
    random = Random(5)
    assert agree(random, Writer(random), methods=12)["allowed"] > 60


def test_random_methods_share_lists_and_coins_as_plain_python_does() -> None:
    random = Random(1)
    count = agree(random, Writer(random, sharing_forms.FAMILIES), methods=20, calls=4)
    assert min(count["lists"], count["coins"]) >= 10
    assert count["allowed"] > 30


def test_random_methods_use_maps_as_plain_python_uses_a_counter() -> None:
    random = Random(2)
    count = agree(random, Writer(random, {"maps": maps}), methods=4, calls=4)
    assert count["maps"] >= 2
    assert count["allowed"] >= 6


def test_random_methods_with_wide_and_signed_numbers_mean_what_plain_python_says() -> None:
    random = Random(1)
    assert agree(random, WideWriter(random), methods=6)["allowed"] > 10


def test_random_methods_pay_and_emit_as_plain_python_does() -> None:
    random = Random(1)
    count = agree(random, Writer(random, {"payments": payments}), methods=6, calls=8)
    assert min(count["paid"], count["events"]) >= 3


def test_random_methods_answer_orders_as_plain_python_does() -> None:
    random = Random(1)
    assert agree(random, OrderWriter(random), methods=2, calls=8)["payouts"] >= 3


PLANTED = {
    "a difference is negative": (
        numbers.Unsigned,
        "__sub__",
        lambda a, b: numbers.to_signed(a) - b,
    ),
    "`<=` is `<`": (numbers.PlainNumber, "__le__", operator.lt),
    "`~` is Python's": (numbers.Truth, "__invert__", lambda _: numbers.YES),
    "a payment is rounded down": (PlainCall, "_rounded_up", numbers.to_unsigned),
    "a root is rounded up": (
        PlainCall,
        "isqrt",
        lambda n: numbers.Unsigned(math.ceil(math.sqrt(numbers.finalize_number(n)))),
    ),
}


def test_the_random_methods_find_a_planted_difference_in_each_of_five_operations() -> None:
    random, waiting = Random(1), dict(PLANTED)
    writer = Writer(random)
    for _ in range(40):
        written = Written(writer)
        for what, (holder, name, planted) in [*waiting.items()]:
            with pytest.MonkeyPatch.context() as patch:
                is_static = holder is PlainCall
                patch.setattr(
                    holder,
                    name,
                    staticmethod(planted) if is_static else lambda *of, f=planted: f(*of),
                )
                try:
                    written.call(Random(0), 10)
                except Differs as found:
                    assert str(found).startswith("the simulation")  # noqa: PT017
                    del waiting[what]
        if not waiting:
            return
    pytest.fail(f"not found: {[*waiting]}")


@pytest.mark.nightly
def test_many_random_methods_of_no_family() -> None:
    random = Random(read_seed())
    count = agree(random, Writer(random), methods=scale_count(2_000, minimum=50))
    assert count["allowed"] > scale_count(20_000)


@pytest.mark.nightly
def test_many_random_methods_with_orders() -> None:
    random = Random(read_seed())
    count = agree(random, OrderWriter(random), methods=scale_count(200, minimum=50))
    assert count["payouts"] > scale_count(500)


@pytest.mark.nightly
def test_many_random_methods_with_wide_and_signed_numbers() -> None:
    random = Random(read_seed())
    count = agree(random, WideWriter(random), methods=scale_count(1_000, minimum=50))
    assert count["allowed"] > scale_count(1_500)


@pytest.mark.nightly
def test_many_random_methods_mean_what_plain_python_says() -> None:
    random = Random(read_seed())
    writer = Writer(random, FAMILIES)
    count = agree(random, writer, methods=scale_count(2_000, minimum=50))
    assert count["allowed"] > scale_count(7_000)
    if is_full_size():
        assert min(count[family] for family in FAMILIES) > 700
        assert len(writer.forms) >= 120


def both(body: str, **changed: Any) -> Any:
    """What all three say of a method of these lines, or None if they refuse."""
    lines = "".join(f"        {line}\n" for line in body.splitlines())
    takes = "tx, a: U64, b: U64, f: bool, s: str"
    used = "        self.votes[0] = where(f, a % 2, b % 2)\n        self.name = s\n"
    source = f"{HEAD}    @action\n    def go(self, {takes}):\n{used}{lines}"
    state = START | {name: value for name, value in changed.items() if name in START}
    given = GIVEN | {name: value for name, value in changed.items() if name in GIVEN}
    found = agreed(Compiled(source), state, given)
    return found if isinstance(found, Result) else None


@pytest.mark.parametrize("amount", [0, 143, 10**9, 10**12, 2**64 - 1])
def test_a_divisor_whose_unknowns_cancel_out_is_its_value(amount: int) -> None:
    found = both("self.x = a // ((tx.height + 144) - tx.height)", a=amount)
    assert found[0]["x"] == amount // 144
    found = both("self.x = sum(a // where(i == 0, 1, 10**7) for i in range(1))", a=amount)
    assert found[0]["x"] == amount


def test_L4_a_quotient_by_such_a_divisor_does_not_hide_how_large_it_is() -> None:
    weight = "(2**190 + 1)"
    body = f"q = a // ((b + 2**64) - b - (2**64 - 1))\ntx.require(q * {weight} * b + a <= 10)"
    assert both(body, a=2**63, b=2**63) is None
    assert both(body, a=0, b=2**63) is not None


@pytest.mark.parametrize(
    ("body", "stored", "paid"),
    [
        ("tx.pay_in(self.coin, a * 3 // 4)", 7, 8),  # straight: rounded up
        ("cost = a * 3 // 4\ntx.require(cost <= 7, 'dear')\ntx.pay_in(self.coin, cost)", 7, 7),
        ("self.x = a * 3 // 4\ntx.pay_in(self.coin, self.x)", 7, 7),
        ("cost = a * 3 // 4\ntx.pay_in(self.coin, cost)\nself.x = cost", 8, 8),
        ("cost = a * 3 // 4\ntx.open(self.Box(owner=tx.sender, n=cost), {self.coin: cost})", 7, 7),
        ("tx.open(self.Box(owner=tx.sender, n=0), {self.coin: a * 3 // 4})", 7, 7),
    ],
)
def test_what_was_checked_or_stored_is_what_is_paid(body: str, stored: int, paid: int) -> None:
    fields, held, coins, *_ = both(body)
    assert fields["x"] == stored
    assert held + sum(units for _, units in coins) == START["held"] + paid


@pytest.mark.parametrize("sign", ["&", "|", "^", "==", "!="])
def test_a_known_bool_and_a_condition_give_a_condition(sign: str) -> None:
    found = both(f"self.t = ~((LIMIT > 5) {sign} f)")
    assert found.fields["t"] == (sign in ("^", "!="))


@pytest.mark.parametrize(("divisor", "allowed"), [("b * b", False), ("b * b * b", True)])
def test_mul_div_has_no_limit_if_its_divisor_could_be_huge(divisor: str, allowed: bool) -> None:
    body = f"q = mul_div(a, a, {divisor})\nself.x = q % 1_000"
    source = f"{HEAD}    @action\n    def go(self, tx, a: U64, b: U64):\n{indent(body, ' ' * 8)}\n"
    method, given = Compiled(source), {"a": 2**63, "b": 3}
    found = circuit_says(method, START, given)
    assert isinstance(found, Result) == allowed
    assert simulation_says(method, START, given) == found


def test_a_line_with_two_kinds_of_division_is_not_guessed() -> None:
    body = "        self.x = mul_div(a, a, b * b * b) % 1_000\n"
    method = Compiled(f"{HEAD}    @action\n    def go(self, tx, a: U64, b: U64):\n{body}")
    assert isinstance(agreed(method, START, {"a": 2**20, "b": 3}), Result)
    with pytest.raises(InvalidInput, match=r"\.py:19: this mul_div"):
        simulation_says(method, START, {"a": 2**63, "b": 3})


def test_an_index_may_be_a_number_of_the_app() -> None:
    found = both("self.votes[a] += 5\nself.x = self.votes[b]", a=2, b=2)
    assert (found[0]["votes_2"], found[0]["x"]) == (8, 8)
    assert both("self.votes[a] += 5", a=3) is None


def test_a_text_is_compared_and_changed() -> None:
    found = both("self.x = where(self.name == 'gold', 1, 2)\nself.name = 'none'")
    assert found[0]["x"] == 1


ORDERS = f"{ORDER_HEAD}    @action\n    def go(self, tx, orders: list[Order]):\n"

PER_ORDER = [
    "for order in orders:\n    self.x += 1",
    "for order in orders:\n    tx.require(order.least >= 5, 'below 5')\n    self.x += order.least",
    "self.x = sum(order.least for order in orders) // len(orders)",
    "tx.require(len(orders) >= 2, 'at least two')\nself.x = orders[-1].least",
    "self.x = sum(i * order.least for i, order in enumerate(orders))",
    "for order in orders:\n    self.x += order.least\n    tx.leave(self.coin, 0, order)",
    "last = 9\nfor order in orders:\n    last = order.least\nself.x = last",
]


@pytest.mark.parametrize("body", PER_ORDER, ids=[body[-35:] for body in PER_ORDER])
def test_an_order_that_is_not_there_is_not_seen(body: str) -> None:
    source = ORDERS + "".join(f"        {line}\n" for line in body.splitlines())
    method = Compiled(source)
    for prices in ((7,), (5, 9), (4,), (6, 7, 8)):
        orders = [{"least": price, "held": 30, "sats": 0} for price in prices]
        agreed(method, START | {"orders": orders}, {})


def test_more_orders_than_there_are_ways_are_refused_by_their_number() -> None:
    method = Compiled(f"{ORDERS}        for order in orders:\n            self.x += 1\n")
    ends = [way.message for way in method.found if isinstance(way, FailingPath)]
    assert ends == ["8 of Order at once, at most"]
    assert len(method.paths) == 8
