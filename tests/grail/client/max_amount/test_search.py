"""The search for Max, on rules whose largest amount is known."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.client.guards.moved_tokens import SENDER
from grail.client.max_amount.request import MaxRequest
from grail.client.max_amount.search import find_max
from grail.client.max_amount.trials import TrialEffects
from grail.contract.compiled.description import Method
from grail.contract.datatypes.abi.scalars import U64
from grail.contract.language.failed_operation import (
    FailedOperation,
    NamedOperand,
    attach_operation,
)
from grail.errors import InsufficientFunds, InvalidInput, Unsatisfied

METHOD = Method("take", True, "", {"amount": U64.name}, {}, ())
LARGEST = 2**64 - 1

AMOUNTS = st.integers(1, 10**15)
seeded = settings(derandomize=True, max_examples=150, deadline=None)


def require_at_most(left, right, rule, *, has_numbers=True):
    if left > right:
        error = Unsatisfied(f"{rule}: got {left:,}, expected at most {right:,}")
        if has_numbers:
            operands = NamedOperand("", left), "at most", NamedOperand("", right)
            attach_operation(error, FailedOperation(*operands))
        raise error


def search(get_payment, ceiling=None):
    """Return the result, and the amounts that were tried."""
    tried = []

    def run_trial(amount):
        tried.append(amount)
        return TrialEffects([(None, SENDER, get_payment(amount))], None)

    return find_max(METHOD, MaxRequest("amount", ceiling), run_trial), tried


@seeded
@given(AMOUNTS, st.integers(0, 10**15), st.booleans())
def test_any_range_between_a_minimum_and_a_maximum_is_found(minimum, width, has_numbers):
    def take(amount):
        require_at_most(minimum, amount, "too little", has_numbers=has_numbers)
        require_at_most(amount, minimum + width, "too much", has_numbers=has_numbers)
        return amount

    largest, _ = search(take)
    assert (largest.units, largest.is_all) == (minimum + width, False)
    assert largest.payment.units == minimum + width


@seeded
@given(AMOUNTS, st.integers(1, 10**6), st.sampled_from([1, 2, 3]))
def test_rounding_and_curves_do_not_mislead_the_estimates(limit, step, power):
    def take(amount):
        require_at_most((amount // step) ** power, (limit // step) ** power, "too much")
        return amount

    if expected := limit // step * step + step - 1:
        largest, tried = search(take)
        assert largest.units == expected
        assert len(tried) < 150


@seeded
@given(AMOUNTS)
def test_a_linear_rule_takes_few_trials(limit):
    def take(amount):
        require_at_most(amount * 100, limit * 100 + 99, "too much")
        return amount

    largest, tried = search(take)
    assert largest.units == limit
    assert len(tried) <= 8


@seeded
@given(st.integers(200, 10**15), st.integers(2, 100), st.booleans())
def test_a_balance_above_a_rule_against_dust_is_found(balance, dust, has_numbers):
    def take(amount):
        require_at_most(amount, balance, "too much", has_numbers=has_numbers)
        if amount != balance:
            require_at_most(dust, balance - amount, "dust", has_numbers=has_numbers)
        return amount

    assert search(take)[0].units == balance


@pytest.mark.parametrize(
    ("lot", "has_numbers"),
    [(1_000, False), (1_000, True), (12, True), (144, True), (999_983, True)],
)
def test_whole_lots_are_found(lot, has_numbers):
    def take(amount):
        require_at_most(amount, 7_654_321, "too much", has_numbers=has_numbers)
        require_at_most(amount % lot, 0, "no whole lots", has_numbers=has_numbers)
        return amount

    assert search(take)[0].units == 7_654_321 // lot * lot


@seeded
@given(AMOUNTS, st.booleans())
def test_an_amount_that_the_app_caps_is_all(debt, is_sentinel):
    def repay(amount):
        if is_sentinel and amount != LARGEST:
            require_at_most(amount, debt, "too much")
        return -min(amount, debt)

    largest, _ = search(repay)
    assert (largest.units, largest.is_all, largest.shown_units) == (LARGEST, True, debt)
    assert largest.payment.is_paid_in
    assert largest.later_request.ceiling is None


@pytest.mark.parametrize("index", [101, 134, 199])
def test_each_small_debt_with_rounded_interest_is_all(index):
    for scaled_debt in range(1, 250):
        largest, _ = search(lambda n, debt=scaled_debt: -min(n * 100 // index, debt) * index // 100)
        assert (largest.is_all, largest.shown_units) == (True, -(-scaled_debt * index // 100))


@pytest.mark.parametrize("shares", [2, 3, 7, 14, 60, 120])
def test_a_budget_buys_a_few_whole_shares(shares):
    price = 16_661

    def buy(budget):
        cost = budget // price * price
        require_at_most(cost, shares * price + 5, "too dear")
        return -cost

    previewed, _ = search(buy)
    sent, _ = search(buy, previewed.later_request.ceiling)
    assert previewed.payment.units == sent.payment.units == shares * price


@seeded
@given(AMOUNTS, AMOUNTS)
def test_a_ceiling_is_never_exceeded(limit, ceiling):
    def take(amount):
        require_at_most(amount, limit, "too much")
        return amount

    largest, tried = search(take, ceiling)
    assert largest.units == largest.later_request.ceiling == min(limit, ceiling)
    assert max(tried) <= ceiling


@seeded
@given(st.integers(2, 10**15), st.sampled_from(["max_in", "min_out", "unused"]))
def test_a_limit_has_no_max(cost, kind):
    def trade(limit):
        if kind != "unused":
            require_at_most(*((cost, limit) if kind == "max_in" else (limit, cost)), kind)
        return cost

    with pytest.raises(InvalidInput):
        search(trade)


@seeded
@given(st.sets(st.integers(20, 2_000), min_size=1, max_size=6), st.integers(2_000, 10_000))
def test_a_price_limit_has_no_max(asks, balance):
    def take(limit):
        cost = sum(ask for ask in asks if ask <= limit)
        require_at_most(cost, balance, "too dear")
        return -cost

    with pytest.raises(InvalidInput):
        search(take)


@pytest.mark.parametrize("payment", [0, 1])
def test_a_number_that_moves_nothing_is_not_all(payment):
    with pytest.raises(InvalidInput):
        search(lambda _: payment)


def test_a_wallet_below_the_minimum_lacks_funds():
    def pay(amount):
        require_at_most(100, amount, "too little")
        raise InsufficientFunds("the wallet has 50")

    with pytest.raises(InsufficientFunds):
        search(pay)
