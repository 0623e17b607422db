"""`**` and shifts mean the same in Python, in the simulation and in circuits."""

from random import Random

import pytest
from two_meanings import HEAD, Compiled, Refused, agreed, some_number, some_state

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
