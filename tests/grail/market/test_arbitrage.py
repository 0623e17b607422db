"""The search finds the best trade on curves whose best trade is known."""

import math

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.market.arbitrage import find_best_amount

X = 10**12
GUESSES = st.integers(10**5, 10**13)


@settings(max_examples=60, derandomize=True)
@given(gap=st.floats(1.0001, 100), guess=GUESSES)
def test_on_a_constant_product_it_is_the_closed_form(gap, guess):
    found = find_best_amount(lambda n: gap * (X * n // (X + n)) - n, guess)
    assert found == pytest.approx(X * (math.sqrt(gap) - 1), rel=0.01)


@settings(max_examples=30, derandomize=True)
@given(most=st.integers(1, X), guess=GUESSES)
def test_on_a_constant_sum_it_is_all_that_the_exchange_accepts(most, guess):
    assert 0.995 * most <= find_best_amount(lambda n: n / 100 if n <= most else None, guess) <= most


@pytest.mark.parametrize("profit", [lambda n: -n / 1000, lambda _: None, lambda _: 0])
def test_without_a_profit_there_is_no_trade(profit):
    assert find_best_amount(profit, 10**6) == 0
