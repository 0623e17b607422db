"""The rates are checked as in test-suites/rate-strategy.spec.ts of github.com/aave/aave-v3-core.

That test states relations, not amounts: no rate for an unused reserve, the first slope at the kink,
both slopes when all is lent. The other figures follow from the constants of the app.
"""

import math

import pytest
from drivers.app_drivers import REFUSED
from lending_market import RAY, WAD, Market

USD, ETH, BTC = "reserves_0", "reserves_1", "reserves_2"


def prices(ether):
    return ether * 10**8, 30_000 * 10**8


@pytest.fixture
def market(deploy):
    """Alice (account 1) supplies dollars. Bob (2) borrows 80 % of them, all that his ether allows."""
    market = deploy(Market)
    market.use("alice", "join")
    market.use("bob", "join")
    market.use("alice", "supply", 1, USD, 2 * 10**9)
    market.use("bob", "supply", 2, ETH, 10**6)
    market.use("bob", "borrow", 2, USD, 16 * 10**8, *prices(2_000))
    return market


def test_rates_follow_two_slopes_and_suppliers_get_the_interest(market):
    rates = [market.ask("borrow_rate", WAD * lent // 100) for lent in (0, 80, 100)]
    assert rates == [0, WAD * 4 // 100, WAD * 79 // 100]
    market.wait(100)
    state, years = market.state, 100 / 52_560
    assert (state.borrow_index[0] - RAY) / RAY == pytest.approx(math.expm1(0.04 * years), rel=1e-12)
    assert (state.supply_index[0] - RAY) / RAY == pytest.approx(0.04 * 0.8 * years, rel=1e-12)
    assert market.use("bob", "repay", 2, USD, 2 * 10**9) == {USD: -1_600_121_771}
    assert market.use("alice", "withdraw", 1, USD, 2_000_121_765, *prices(2_000)) == {
        USD: 2_000_121_765
    }


def test_collateral_of_all_reserves_counts_and_stays_as_long_as_it_is_needed(market):
    for who, action, token in [("bob", "borrow", USD), ("bob", "withdraw", ETH)]:
        with pytest.raises(REFUSED, match="too little collateral"):
            market.use(who, action, 2, token, 1, *prices(2_000))
    market.use("bob", "supply", 2, BTC, 1_000)
    with pytest.raises(REFUSED, match="somebody else's"):
        market.use("carol", "borrow", 2, USD, 1, *prices(2_000))
    assert market.use("bob", "borrow", 2, USD, 21 * 10**6, *prices(2_000)) == {USD: 21 * 10**6}


def test_half_of_an_unhealthy_debt_is_liquidated_with_a_bonus(market):
    with pytest.raises(REFUSED, match="healthy"):
        market.use("carol", "liquidate", 2, USD, 10**8, ETH, *prices(1_883))
    gets = market.use("carol", "liquidate", 2, USD, 10**10, ETH, *prices(1_800))
    assert gets == {USD: -8 * 10**8, ETH: 8 * 10**8 * 105 // 100 // 1_800}
