"""What cannot work in an app's method: an error with the line, and what to write instead."""

# ruff: noqa: ARG001, ARG002

from __future__ import annotations

import inspect
import subprocess
import sys
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from grail.contract.app_class.escrow import Escrow
from grail.contract.datatypes.values import U64, OracleKey, Owner, Token
from grail.contract.execution.price import Price
from grail.contract.pipeline.pooled_compiler import describe
from grail.contract.pooled_app import SATS, Guarded, PooledApp, action
from grail.errors import InvalidInput
from grail.user_input.name_checks import check_alphabet
from grail.zk import location

RATES = [3, 5, 7]


class Base(PooledApp):
    """A few fields; each test adds one action."""

    coin: Token
    owner: Owner
    oracle: OracleKey
    a: U64 = 7

    class Box(Guarded):
        """A coin of its own."""

        owner: Owner

    class Order(Escrow):
        """What its owner leaves."""

        least: U64


def while_over_data(self: Any, tx: Any, x: U64) -> None:
    while x > 0:  # here
        x -= 1


def range_of_a_number(self: Any, tx: Any, x: U64) -> None:
    for _ in range(x):  # here
        self.a += 1


def true_division(self: Any, tx: Any, x: U64) -> None:
    self.a = x / 2  # here


def power(self: Any, tx: Any, x: U64) -> None:
    self.a = x**x  # here


def float_factor(self: Any, tx: Any, x: U64) -> None:
    self.a = x * 0.97  # here


def method_without_brackets(self: Any, tx: Any, x: U64) -> None:
    self.a = x + self.holds  # here


def slice_of_a_list(self: Any, tx: Any, x: U64) -> None:
    self.a = sum(RATES[::x])  # here


def float_of_a_number(self: Any, tx: Any, x: U64) -> None:
    self.a = int(float(x))  # here


def misspelt_field(self: Any, tx: Any, x: U64) -> None:
    self.aa = x  # here


def another_token(self: Any, tx: Any, x: U64) -> None:
    self.a = x
    self.coin = self.coin  # here


def what_the_sdk_keeps(self: Any, tx: Any, x: U64) -> None:
    self.shares = x  # here


def an_id_and_a_number(self: Any, tx: Any, x: U64) -> None:
    if self.owner == x:  # here
        self.a = x


def a_field_left_out(self: Any, tx: Any, x: U64) -> None:
    self.a = x
    tx.open(self.Box())  # here


def a_closed_coin(self: Any, tx: Any, box: Base.Box) -> None:
    tx.close(box)
    tx.pay_out(SATS, 5, out_of=box)  # here


def division_by_nothing(self: Any, tx: Any, x: U64) -> None:
    self.a = x // 0  # here


def a_set(self: Any, tx: Any, x: U64) -> None:
    tx.require(x in {3, 4}, "neither")  # here


def owners_in_a_set(self: Any, tx: Any, x: U64) -> None:
    self.a = x
    tx.require(tx.sender not in {self.owner, tx.sender}, "banned")  # here


def distance(self: Any, tx: Any, x: U64) -> None:
    self.a = abs(x)  # here


def number_of_a_condition(self: Any, tx: Any, x: U64) -> None:
    self.a = (x == 5) << 1  # here


def order_of_conditions(self: Any, tx: Any, x: U64) -> None:
    self.a = max(x > rate for rate in RATES)  # here


def rounded(self: Any, tx: Any, x: U64) -> None:
    self.a = round(x, 2)  # here


def misspelt_in_a_look(self: Any, tx: Any, x: U64) -> None:
    self.a = x + self.b  # here


def what_has_no_length(self: Any, tx: Any, x: U64) -> None:
    self.a = len(x)  # here


def paid_to_a_name(self: Any, tx: Any, x: U64) -> None:
    tx.pay_out(self.coin, x, to="alice")  # here


def opened_as_a_class(self: Any, tx: Any, x: U64) -> None:
    tx.open(self.Box, {self.coin: x})  # here


def opened_twice(self: Any, tx: Any, x: U64) -> None:
    box = self.Box(owner=tx.sender)
    for _ in range(2):
        tx.open(box, {self.coin: x})  # here


def opened_again(self: Any, tx: Any, box: Base.Box) -> None:
    tx.open(box)  # here


def closed_order(self: Any, tx: Any, order: Base.Order) -> None:
    tx.close(order)  # here


def closed_pool(self: Any, tx: Any, x: U64) -> None:
    self.a = x
    tx.close(self)  # here


def given_to_nobody(self: Any, tx: Any, box: Base.Box) -> None:
    tx.give(box, keeper=tx.sender)  # here


def unused_condition(self: Any, tx: Any, x: U64, f: bool) -> None:  # here
    self.a = x


def price_of_another_branch(self: Any, tx: Any, x: U64, price: Price) -> None:
    if x > 5:
        price.require_signed(self.oracle, within=6)
    self.a = price.of(x)  # here


def an_owner_as_a_condition(self: Any, tx: Any, x: U64) -> None:
    self.a = x
    tx.require(tx.sender and x > 5, "no")  # here


def a_coin_returned(self: Any, tx: Any, x: U64) -> object:  # here
    self.a = x
    return self.Box(owner=tx.sender)


def too_many_ways(self: Any, tx: Any, x: U64) -> None:  # here
    for limit in range(5):
        if x > limit * 10:
            tx.pay_out(SATS, 1, to=tx.sender)


def no_type(self: Any, tx: Any, x) -> None:  # here
    self.a = x


def float_parameter(self: Any, tx: Any, x: float) -> None:  # here
    self.a = x


def unused_parameter(self: Any, tx: Any, x: U64) -> None:  # here
    self.a += 1


def refuses_everybody(self: Any, tx: Any, x: U64) -> None:  # here
    tx.require(RATES[0] > 5, "never")


@pytest.mark.parametrize(
    ("method", "said", "instead"),
    [
        (while_over_data, "more than 256 rounds", "break"),
        (range_of_a_number, "range\\(\\), an index or int\\(\\)", "where()"),
        (true_division, "`/` gives a fraction", "ceil_div(a, b)"),
        (power, "an exponent", "where("),
        (float_factor, "0.97 is a float", "amount * 3 // 100"),
        (method_without_brackets, "holds is a method, expected a number", "self.holds(...)"),
        (slice_of_a_list, "range\\(\\), an index or int\\(\\)", "where()"),
        (float_of_a_number, "float\\(\\)", "integers"),
        (misspelt_field, "App.aa is not a field", "oracle, a"),
        (another_token, "App.coin is fixed when its coin is made", "in a guarded coin"),
        (what_the_sdk_keeps, "App.shares is maintained by the SDK", "field of your own"),
        (an_id_and_a_number, "got a number, expected Owner", "a value of that type"),
        (a_field_left_out, "Box: owner missing", "owner"),
        (a_closed_coin, "closed, or not opened", "after tx.open() and before tx.close()"),
        (division_by_nothing, "division by zero", ""),
        (a_set, "a set or a dict cannot have a key that is unknown", "x in (3, y)"),
        (owners_in_a_set, "a set or a dict cannot have a key that is unknown", "x in (3, y)"),
        (distance, "never negative", "abs(I64(a) - b)"),
        (number_of_a_condition, "a condition is not a number", "where(condition, 1, 0)"),
        (order_of_conditions, "a condition is not a number", "where(condition, 1, 0)"),
        (rounded, "whole already", "ceil_div(a, b)"),
        (misspelt_in_a_look, "App has no b", "docs/how-to/write-an-app.md"),
        (what_has_no_length, "object of type 'U64' has no len", "docs/how-to/write-an-app.md"),
        (paid_to_a_name, "got 'alice' \\(str\\), expected Owner", ""),
        (opened_as_a_class, "expected a coin to open", "self.Locker(owner=tx.sender"),
        (opened_twice, "this Box is opened already", "create a new coin"),
        (opened_again, "this Box is opened already", "create a new coin"),
        (closed_order, "Order cannot be closed", "tx.leave(token, amount, order)"),
        (closed_pool, "App cannot be closed", "pay out what the pool holds"),
        (given_to_nobody, "keeper is not an owner field of Box", "its owner fields: owner"),
        (unused_condition, "unused_condition does not use f", "leave it out"),
        (
            price_of_another_branch,
            "a price that nobody has signed",
            "on each branch that uses it",
        ),
        (an_owner_as_a_condition, "Owner is not a condition", "compare it"),
        (
            a_coin_returned,
            "a_coin_returned returns",
            "of a coin, return its serial",
        ),
        (
            too_many_ways,
            "more than 8 execution paths",
            "outside the `if`",
        ),
        (no_type, "x has no type", "x: U64"),
        (float_parameter, "parameter x is a float: there are no fractions", "U64"),
        (unused_parameter, "unused_parameter does not use x", "leave it out"),
        (refuses_everybody, "refuses everybody: never", ""),
    ],
)
def test_what_cannot_work_says_where_and_what_to_write(
    method: Callable[..., None], said: str, instead: str
) -> None:
    app = type("App", (Base,), {method.__name__: action(method), "__module__": __name__})
    with pytest.raises(InvalidInput, match=said) as error:
        describe(app)
    assert instead in error.value.hint
    lines, first = inspect.getsourcelines(method)
    [line] = [first + i for i, text in enumerate(lines) if text.endswith("# here\n")]
    assert f"test_misuse.py:{line}: " in str(error.value)


class KeptField(Base):
    shares: U64 = 5


class KeptMethod(Base):
    def holds(self, x: U64) -> U64:
        return x


class TakenAction(Base):
    @action
    def state(self, tx: Any, x: U64) -> None:
        self.a = x


class NoTransaction(Base):
    @action
    def act(self, x: U64) -> None:
        self.a = x


class Fraction(Base):
    rate: float = 0.5


def with_field(name: str) -> type[PooledApp]:
    return type("Odd", (Base,), {"__annotations__": {name: U64}, name: 0})


@pytest.mark.parametrize(
    ("app", "said"),
    [
        (KeptField, "KeptField.shares is maintained by the SDK"),
        (KeptMethod, "KeptMethod.holds is maintained by the SDK"),
        (TakenAction, "every deployed app already has an attribute 'state'"),
        (NoTransaction, "act has no parameter for its transaction"),
        (Fraction, "Fraction.rate is a float: there are no fractions"),
        (type("L\u0435nding", (Base,), {}), r"is called 'L\u0435nding', which can look like"),
    ],
)
def test_names_and_types_that_an_app_cannot_have(app: type[PooledApp], said: str) -> None:
    with pytest.raises(InvalidInput) as error:
        describe(app)
    assert said in str(error.value)


class Elder(Base):
    @action
    def once(self, tx: Any, x: U64) -> None:
        self.a += x


class Younger(Elder):
    c: U64 = 1

    @action
    def twice(self, tx: Any, x: U64) -> None:
        self.c += 2 * x


@pytest.mark.parametrize(
    ("name", "said"),
    [
        ("p\u0443t", "'p.u0443t' can look like another name: '.u0443' is CYRILLIC SMALL LETTER U"),
        ("a\u034f", "has an invisible character: COMBINING GRAPHEME JOINER"),
    ],
)
def test_a_name_that_can_look_like_another_is_told(name: str, said: str) -> None:
    """It is accepted, since apps of released versions may have such names."""
    with pytest.warns(UserWarning, match=said):
        assert describe(with_field(name))


def test_an_app_may_be_written_in_any_language() -> None:
    for name in (
        "\u0441\u0443\u043c\u043c\u0430_usd",
        "\u91d1\u984d\u306e\u5024",
        "gr\u00f6\u00dfe",
        "k1_rate",
    ):
        check_alphabet(name)


def test_nobody_is_the_sender_of_a_deployment() -> None:
    class Owned(Base):
        def start(self, tx: Any) -> None:
            tx.open(self.Box(owner=tx.sender))

    line = inspect.getsourcelines(Owned.start)[1] + 1
    with pytest.raises(InvalidInput, match=rf"test_misuse.py:{line}: `start` cannot know") as found:
        describe(Owned)
    assert "keeper: Owner" in found.value.hint


def test_actions_fields_and_coins_are_inherited() -> None:
    described = describe(Younger)
    assert [m.name for m in described.methods.values() if m.is_action] == [
        "deploy",
        "once",
        "twice",
    ]
    assert [name for name, _ in described.coins[0].fields][-2:] == ["a", "c"]
    assert [coin.name for coin in described.coins] == ["Younger", "Box"]


def test_a_line_of_a_notebook_is_named_by_its_cell(monkeypatch: pytest.MonkeyPatch) -> None:
    from IPython.core.compilerop import CachingCompiler

    compiler = CachingCompiler()
    name = compiler.cache("x / 2", number=3)
    shell = SimpleNamespace(get_ipython=lambda: SimpleNamespace(compile=compiler))
    monkeypatch.setitem(sys.modules, "IPython", shell)
    assert location.format_location(name, 12) == "Cell In[3], line 12"
    assert location.format_location("/home/me/app.py", 12) == "app.py:12"


def test_python_without_asserts_compiles_and_audits_no_app() -> None:
    code = """
from grail.apps.lending.rules import Lending
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput
for step in (describe, Lending.audit.__func__):
    try:
        step(Lending)
    except InvalidInput as exc:
        print(exc)
"""
    run = subprocess.run(
        [sys.executable, "-O", "-c", code], capture_output=True, text=True, check=False
    )
    assert run.stdout.count("takes out every `assert`") == 2
