"""The code that the compiler suggests in place of a branch means the same as the branch."""

from __future__ import annotations

import ast
from itertools import product

import pytest
from reference_models.plain_python import FUNCTIONS, Natural, Refuses, Yes, plain

from grail.contract.checks import branch_advice


def advice(written: str) -> str:
    node = ast.parse(written, mode="eval").body
    return branch_advice.format_safe_where(node.test, node.body, node.orelse)


def value(code: str, **names: object) -> object:
    try:
        return plain(eval(code, {**FUNCTIONS, **names}))
    except Refuses:
        return None


@pytest.mark.parametrize(
    "written",
    [
        "a - 2 if a > 2 else 0",
        "a - (b + 1) if a >= b + 1 else 0",
        "a - b if a > b else b - a",
        "0 if b == 0 else a // b",
        "7 % (a - b - 1) if a > b + 1 else a // 2",
        "a - 1 if not f else 3 - a",
        "a - b if b != 0 and a // b > 1 else 0",
        "1 if a == 0 or b == 0 or 5 // a - 1 > 3 % b else a - 1",
    ],
)
def test_the_advised_where_gives_the_same_and_refuses_the_same(written: str) -> None:
    advised = advice(written)
    assert not {"if", "and", "or", "not"} & set(advised.split())
    for a, b, f in product(range(7), range(5), (True, False)):
        names = {"a": Natural(a), "b": Natural(b), "f": Yes(f)}
        assert value(advised, **names) == value(written, **names), (advised, a, b, f)
    assert not [*branch_advice.find_unguarded_wheres(ast.parse(advised))]


def test_the_advice_for_a_free_amount_is_the_short_one() -> None:
    assert advice("n - 10 if n > 10 else 0") == "where(n > 10, n, 10) - 10"
