"""What errors say of a computed value is what the app's author wrote, to the last parenthesis."""

from __future__ import annotations

import ast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from grail.contract.language.formula_text import MAX_FORMULA_LENGTH, OPERATORS, simplify_formula

NAMES = st.sampled_from(["a", "b", "price.x", "75", "last_block"])
EXPRESSIONS = st.recursive(
    NAMES,
    lambda inner: st.one_of(
        st.tuples(inner, st.sampled_from(OPERATORS), inner).map(lambda t: f"({' '.join(t)})"),
        inner.map(lambda x: f"~{x}"),
        st.tuples(inner, inner, inner).map(lambda t: f"where({', '.join(t)})"),
    ),
    max_leaves=12,
).filter(lambda name: len(name) <= MAX_FORMULA_LENGTH)


def meaning(text: str) -> str:
    return ast.dump(ast.parse(text, mode="eval"))


@given(EXPRESSIONS)
def test_what_is_written_means_the_same(name: str) -> None:
    text = simplify_formula(name)
    assert meaning(text.replace(" is ", " == ")) == meaning(name.replace(" is ", " == "))
    assert len(text) <= len(name)


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("((a + b) * (c + d))", "(a + b) * (c + d)"),
        ("((a + b) + c)", "a + b + c"),
        ("(a - (b - c))", "a - (b - c)"),
        ("(a * (b // c))", "a * (b // c)"),
        ("(USD in the pool + (x * (y + 1)))", "USD in the pool + x * (y + 1)"),
        ("where((x < y), (x + 1), y)", "where(x < y, x + 1, y)"),
        ("amount", "amount"),
        ("", ""),
    ],
)
def test_there_is_no_parenthesis_too_many(name: str, text: str) -> None:
    assert simplify_formula(name) == text


@pytest.mark.parametrize(
    "name", ["(a + b", "a) * (b", "((((", "a + + b)", "(" * 199, "(a " * 99, "é\t("]
)
def test_a_strangers_nonsense_stays_as_it_is(name: str) -> None:
    assert simplify_formula(name) == name


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("(100 * (a + b))", "a + b"),
        ("(100 * amount)", "amount"),
        ("((100 * a) + (200 * b))", ""),
        ("(50 * amount)", ""),
        ("amount", ""),
        ("", ""),
    ],
)
def test_a_factor_is_left_out_only_where_all_of_it_has_it(name: str, text: str) -> None:
    assert simplify_formula(name, 100) == text
