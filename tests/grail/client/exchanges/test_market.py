"""What a market finds out by running a curve, against the curve's own formula."""

from __future__ import annotations

from dataclasses import replace
from fractions import Fraction
from math import expm1, log1p

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.client.exchanges.market import Quotes, Run
from grail.client.exchanges.paths import Hop, quote_path
from grail.errors import InvalidInput, Unsatisfied
from grail.protocol.charms.app import App

PAIR = tuple(App("t", bytes([n]) * 32, bytes(32)) for n in range(2))
EXAMPLES = settings(max_examples=100, derandomize=True)


def market(reserves, output, runs=None):
    """`output(side, paid, reserve in, reserve out)` is the curve."""

    def run(side, paid):
        if runs is not None:
            runs.append(paid)
        taken = output(side, paid, reserves[side], reserves[1 - side])
        if taken > reserves[1 - side]:
            raise Unsatisfied("sold out")
        gets = (taken, -paid) if side else (-paid, taken)
        after = reserves[0] - gets[0], reserves[1] - gets[1]
        return Run(gets, after, lambda: market(after, output))

    return Quotes(PAIR[0].contract, "M", PAIR, ("A", "B"), reserves, 0, run)


def product(fee, depth=0):
    kept = 10_000 - fee
    return lambda _, n, x, y: n * kept * (y + depth) // ((x + depth) * 10_000 + n * kept)


def weighted(side, paid, x, y):
    if 2 * paid > x:
        raise Unsatisfied("too much")
    return int(-expm1(-log1p(paid * 0.997 / x) * (4, 0.25)[side]) * y)


@EXAMPLES
@given(st.integers(10, 10**17), st.integers(10**5, 10**17), st.sampled_from([0, 1, 25, 30, 1_000]))
def test_a_constant_product_has_its_exact_rates_after_three_runs(a, b, fee):
    runs = []
    found = market((a, b), product(fee), runs)
    kept = Fraction(10_000 - fee, 10_000)
    assert (found.compute_rate(0), found.compute_rate(1)) == (kept * b / a, kept * a / b)
    assert (found.price, found.fee, len(runs)) == (pytest.approx(b / a), fee / 10_000, 3)


@EXAMPLES
@given(st.integers(10**9, 10**17), st.floats(0.5, 2))
def test_the_price_of_a_weighted_pool_is_close(a, ratio):
    found = market((a, b := int(a * ratio)), weighted)
    assert found.price == pytest.approx(4 * b / a, rel=2e-5)
    assert found.fee == pytest.approx(0.003, abs=4e-5)


@pytest.mark.parametrize("left", [0, 5_000, 300_000])
def test_a_nearly_sold_out_exchange_has_its_price(left):
    depth, full = 4 * 10**9, 2_250_000_000
    found = market((left, full), product(0, depth))
    assert found.price == pytest.approx((full + depth) / (left + depth), rel=2e-3)
    assert (found.fee is None) == (left == 0)


@EXAMPLES
@given(
    st.tuples(st.integers(100, 10**4), st.integers(100, 10**4)),
    st.sampled_from([product(30), product(30, 10**4), weighted]),
    st.integers(0, 1),
    st.integers(1, 3_000),
)
def test_buy_finds_the_smallest_payment_or_there_is_none(reserves, curve, side, wanted):
    found = market(reserves, curve)
    try:
        fill = found.buy(side, wanted)
    except InvalidInput:
        tried = (found.try_sell(side, int(1.3**n)) for n in range(160))
        assert all(each is None or each.taken < wanted for each in tried)
    else:
        less = found.try_sell(side, fill.paid - 1)
        assert fill.taken >= wanted > (less.taken if less else 0)


@EXAMPLES
@given(st.integers(2, 50), st.integers(10**3, 10**6), st.integers(10**6, 10**8))
def test_units_that_buy_nothing_more_are_not_paid(few, many, offer):
    found = market((many, few), product(30))
    if (whole := found.try_sell(0, offer)) is not None:
        quote, least = quote_path([Hop(found, 0)], offer), found.buy(0, whole.taken).paid
        assert quote.taken == whole.taken
        assert quote.paid == (least if least * 10 < offer * 9 else offer)


@EXAMPLES
@given(st.randoms(use_true_random=False).map(lambda r: r.getrandbits(32)), st.integers(0, 10**6))
def test_L12_a_curve_that_answers_at_random_gets_true_quotes_and_bounded_work(seed, held):
    def erratic(side, paid, _x, _y):
        return hash((seed, side, paid)) % (2 * held + 1)

    runs = []
    found = market((held, held), erratic, runs)
    assert found.price is None or found.price > 0
    try:
        quote = quote_path([Hop(found, 0)], 1_000, buying=True)
    except InvalidInput:
        pass
    else:
        assert erratic(0, quote.paid, 0, 0) == quote.taken >= 1_000
        assert 0 <= quote.price_impact <= 1
    assert len(runs) < 1_000


@pytest.mark.parametrize("left", [10, 20])
def test_the_last_few_units_do_not_show_a_better_price_than_there_is(left):
    depth, full = 4 * 10**9, 2_250_000_000
    assert (
        0
        < market((left, full), product(30, depth)).compute_rate(1)
        <= (left + depth) / (full + depth)
    )


@EXAMPLES
@given(st.integers(2, 3_000), st.integers(2, 3_000), st.sampled_from([0, 30, 1_000]))
def test_a_constant_product_of_few_units_has_its_price(a, b, fee):
    found = market((a, b), product(fee))
    assert found.price == pytest.approx(b / a)
    assert found.fee == pytest.approx(fee / 10_000, abs=2 / (min(a, b) * (max(a, b) - 1)))


@pytest.mark.parametrize("left", [1, 3, 5, 10, 20])
@pytest.mark.parametrize("order", [1, -1])
def test_the_last_few_units_move_the_price_by_no_more_than_the_fee(left, order):
    found = market((left, 2_130_000_000)[::order], product(30, 10**9))
    assert (found.price, found.fee) == (pytest.approx(3.13**order, rel=0.0031), None)


@pytest.mark.parametrize("fixed", [10**4, 10**6, 10**7])
def test_a_fixed_fee_is_no_part_of_the_price(fixed):
    found = market((10**9, 2 * 10**9), lambda s, n, *held: product(30)(s, max(n - fixed, 0), *held))
    assert (found.price, found.fee) == (pytest.approx(2, rel=1e-3), pytest.approx(0.003, abs=1e-3))


@pytest.mark.parametrize("fees", [(10, 500), (100, 10)])
@pytest.mark.parametrize("step", [10**5, 2 * 10**6])
def test_a_fee_that_depends_on_the_size_gives_true_costs(fees, step):
    found = market((10**9, 10**9), lambda s, n, *held: product(fees[n >= step])(s, n, *held))
    assert min(abs(found.fee - fee / 10_000) for fee in fees) < 1e-4
    for paid in (10**4, 10**8):
        quote = quote_path([Hop(found, 0)], paid)
        assert quote.cost == pytest.approx(1 - quote.taken / paid, abs=1e-5)
        assert found.fee_in(0, paid, quote.taken) <= paid - quote.taken + 1


def test_the_curve_goes_on_where_an_app_limits_one_trade():
    points = market((10**9, 10**9), weighted).curve(20, 3.0)
    assert points == sorted(points)
    assert points[-1][0] > 2.9 * 10**9
    assert all(0.999 < (a / 1e9) ** 0.8 * (b / 1e9) ** 0.2 < 1.01 for a, b in points)


def test_the_price_of_an_empty_exchange_takes_no_run_unless_it_has_other_sources():
    runs = []
    empty = market((0, 0), product(30, depth=10**6), runs)
    assert (replace(empty, needs_reserve=True).price, runs) == (None, [])
    assert empty.price is None
    assert runs
