"""`**` and shifts mean the same in Python, in the simulation and in circuits."""

from random import Random

import pytest
from merged_methods import class_of
from reference_models import unique_apps
from reference_models.two_meanings import (
    HEAD,
    Compiled,
    Refused,
    agreed,
    app_of,
    some_number,
    some_state,
)

from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput

STATEMENTS = [
    *(f"self.x = a ** {k} % 1_000_003" for k in (0, 1, 2, 3, 4, 5, 13, 250)),
    *(f"self.x = (a << {k}) % 1_000_003" for k in (0, 1, 64, 200)),
    *(f"self.x = (a * b) >> {k}" for k in (1, 64, 250)),
    "self.x = abs((I64(a) - b) ** 3) % 1_000_003",
    "self.x = abs((I64(a) - b) >> 2)",
    "tx.pay_in(self.coin, a >> 3)",
    "tx.pay_in(self.coin, (a // 3) ** 1)",
    "self.x **= 2",
    "self.x >>= 2",
]


@pytest.mark.parametrize("statement", STATEMENTS)
def test_powers_and_shifts_are_those_of_python(statement):
    head = "    @action\n    def go(self, tx, a: U64, b: U64):\n        self.y = a % 2 + b % 2\n"
    method, random = Compiled(f"{HEAD}{head}        {statement}\n"), Random(statement)
    pairs = [(1, 0), (3, 12), *((some_number(random), some_number(random)) for _ in range(30))]
    found = [agreed(method, some_state(random), {"a": a, "b": b}) for a, b in pairs]
    assert not all(isinstance(each, Refused) for each in found)


ACTION = "    @action\n    def go(self, tx, a: U64, b: U64):\n        self.y = a % 2 + b % 2\n"

MANY_BRANCHES = "for k in range(4): self.y += 1 if b == k else 2"
"""Makes a method merge. Forking at these constants would take too many circuits."""


def write_app(*lines):
    return HEAD + ACTION + "".join(f"        {line}\n" for line in lines)


def is_accepted(method, a, b=0):
    return not isinstance(agreed(method, some_state(Random(0)), {"a": a, "b": b}), Refused)


@pytest.mark.parametrize(
    ("base", "limit"), [(2, 251), (3, 158), (10, 75), (10**18, 4), (2**252, 0), (-2, 251), (-7, 89)]
)
def test_a_runtime_exponent_is_accepted_while_the_power_fits(base, limit):
    method = Compiled(write_app(f"self.x = ({base}) ** a % 1_000_003"))
    exponents = [*range(9), limit, limit + 1, 255, 256, 2**64 - 1]
    assert [is_accepted(method, a) for a in exponents] == [a <= limit for a in exponents]


@pytest.mark.parametrize("prefix", ["pass", MANY_BRANCHES], ids=["forked", "merged"])
@pytest.mark.parametrize(
    "statement",
    [
        "self.x = 0**a + 2 * 1**a + (-1) ** b",
        "self.x = pow(10, I64(a) - b) - 2",
        "tx.pay_in(self.coin, 1_000 // 3 ** (a // 2))",
        "self.x = 2**a if a < 9 else 7",
        "self.x = (2 ** min(a, 3) - 9) % 5",
        "self.x = 10 ** min(a, 75) % 97",
        "self.x = (-3) ** (2 if b else a) % 1_000",
        "self.x = 10 ** sum(1 for k in range(4) if a > k)",
        "self.x = 5 ** (a if b else I64(a) - 1)",
    ],
)
def test_a_power_of_a_constant_is_that_of_python(prefix, statement):
    method = Compiled(write_app(prefix, statement))
    results = [is_accepted(method, a, b) for a in (0, 1, 3, 5, 300, 2**64 - 1) for b in (0, 1, 4)]
    assert any(results)


def test_a_prover_cannot_choose_a_power():
    app = app_of(write_app(MANY_BRANCHES, "self.x = 3 ** min(a, 9) + (-2) ** b if a else 0**b"))
    assert unique_apps.choices(app) == []


@pytest.mark.parametrize("power", ["b**a", "1.5**a", "True**a", "2 ** int(a)"])
def test_other_runtime_exponents_do_not_compile(power):
    with pytest.raises(InvalidInput):
        Compiled(write_app(f"self.x = {power}"))


DEAD_SIDE = """
from grail import U64, PooledApp, action

class App(PooledApp):
    y: U64 = 0
    {}

    @action
    def go(self, tx, a: U64, b: U64):
        {}
        {}
"""


@pytest.mark.parametrize(
    ("lines", "released_id"),
    [
        (
            ("cap: int | None = None", "c = a > 1; tx.require(c)", "self.y = b if c else 2**b"),
            "863c6c452804559c44dd5c9009073fdac39fa74783c697fc5564c589dc422ef1",
        ),
        (
            (
                "",
                "for k in range(4): self.y += a if b == k else b",
                "if (1 if a else 3) == 2: self.y = 2**b",
            ),
            "426f3d577874ea65814af128a9dbbb169f09f52d81e3a31dea4803950840c789",
        ),
    ],
    ids=["fallback", "forked constants"],
)
def test_a_power_on_a_side_that_no_call_takes_keeps_the_released_id(lines, released_id):
    assert describe(class_of(DEAD_SIDE.format(*lines))).compiled.vk.hex() == released_id


def test_a_choice_between_constant_exponents_forks_as_released():
    source = write_app(
        "for k in range(4): self.y += a if b == k else b",
        "self.x = (3 if b else 4) * 10 ** (6 if a else 8)",
    )
    released_id = "15594d632e8981a9aa3bef9bbfc5b2baaac4dce74e5b6d61d0b8bdf45978f0a8"
    assert describe(app_of(source)).compiled.vk.hex() == released_id
