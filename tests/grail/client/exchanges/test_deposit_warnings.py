"""A deposit gets a warning at a price far from the user's, and none for its size."""

import pytest
from uniswap_v2 import Pair

import grail
from grail import SATS, U64, Token, action

pytestmark = pytest.mark.filterwarnings("ignore:.*stay in this pool")  # tiny on purpose


def pair_with(*reserves):
    alice = grail.simulate().wallet("alice")
    gold, usd = (alice.issue(10**12, name).token for name in ("GOLD", "USD"))
    terms = Pair(token0=gold, token1=usd, keeper=alice)
    return alice, alice.deploy(terms, amount0=reserves[0], amount1=reserves[1])


@pytest.mark.parametrize("reserves", [(1, 4_004_001), (4_004_001, 1), (1_000, 20_000)])
def test_liquidity_at_a_squatters_price_gets_a_warning_before_it_is_paid(reserves):
    alice, pair = pair_with(*reserves)
    with pytest.raises(UserWarning, match="4,000,000,000"):
        alice.use(pair.add(10**9, 4 * 10**9))
    assert tuple(pair.state.holds.values()) == reserves


@pytest.mark.parametrize("usd", [2 * 10**9, 4 * 10**9, 10**10])
def test_liquidity_near_the_pools_price_gets_no_warning(usd):
    alice, pair = pair_with(1_000, 4_000)
    assert alice.use(pair.add(10**9, usd)).gets["USD"] == -min(usd, 4 * 10**9)


class Farm(grail.PooledApp):
    usd: Token

    def start(self, tx):
        tx.pay_in(SATS, 15_000)

    @action
    def deposit(self, tx, amount: U64):
        tx.pay_out(SATS, self.holds(SATS))
        tx.pay_in(self.usd, amount)


def test_a_deposit_that_pays_a_fixed_reward_is_no_large_trade():
    alice = grail.simulate().wallet("alice")
    farm = alice.deploy(Farm(usd=alice.issue(10**9, "USD").token))
    assert alice.use(farm.deposit(10**6)).gets == {"USD": -(10**6), "sats": 15_000}


def test_a_trade_whose_hundredth_would_empty_the_pool_too_is_large():
    alice, pair = pair_with(2_000, 2_000)
    with pytest.raises(UserWarning, match="1,999"):
        alice.use(pair.sell("GOLD", 10**11))
