"""The index fund keeps each share backed, whatever its exchanges do."""

import pytest
from index_fund import IndexFund
from sample_apps.swap_apps import issue_tokens, open_shop

import grail
from grail.errors import Unsatisfied

TOKENS = ["GOLD", "OIL", "TIN"]


@pytest.fixture
def fund(alice):
    """Each shop trades one for one, and takes at most 5,000 units."""
    alice.issue(10**13, "TIN")
    shops = [open_shop(alice, token, name=None) for token in TOKENS]
    return alice.deploy(IndexFund(usd="USD", tokens=TOKENS, units=[1, 2, 4], exchanges=shops))


@pytest.fixture
def alice():
    return issue_tokens(grail.simulate())


def test_a_buyer_gets_back_what_the_shares_do_not_need(alice, fund):
    gets = alice.use(fund.buy(1_000, [1_000, 2_500, 9_000])).gets
    assert gets == {"USD": -8_500, "OIL": 500, "TIN": 1_000, fund.token: 1_000}
    assert fund.state.holds == {"GOLD": 1_000, "OIL": 2_000, "TIN": 4_000}
    with pytest.raises(Unsatisfied):
        alice.use(fund.buy(1_000, [999, 2_000, 4_000]))


def test_a_seller_gets_what_an_exchange_does_not_take(alice, fund):
    for _ in range(3):
        alice.use(fund.buy(1_000, [1_000, 2_000, 4_000]))
    with pytest.raises(Unsatisfied):
        alice.use(fund.sell(2_000, min_out=11_001))
    gets = alice.use(fund.sell(2_000, min_out=11_000)).gets
    assert gets == {"USD": 11_000, "TIN": 3_000, fund.token: -2_000}
    redemption = alice.use(fund.redeem(1_000))
    assert not redemption.called
    assert redemption.gets == {"GOLD": 1_000, "OIL": 2_000, "TIN": 4_000, fund.token: -1_000}


def test_verify_proves_its_invariants():
    assert grail.verify(IndexFund)
