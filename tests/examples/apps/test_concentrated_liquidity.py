"""The figures are those of test/UniswapV3Pool.spec.ts in github.com/Uniswap/v3-core.

Its positions over all prices reach further than our ticks, so we use the widest range there is.
"""

import math

import pytest
from concentrated_liquidity import END, Q96, RangePool
from drivers.app_drivers import REFUSED

E18, WIDEST = 10**18, END // 60 * 60


def test_positions_cost_and_return_what_they_do_at_uniswap(deploy):
    pool = deploy(RangePool, root=math.isqrt(Q96 * Q96 // 10))
    assert pool.use("alice", "add", -22_980, 0, 10_000) == {"token0": -21_549}
    assert pool.use("alice", "add", -46_080, -23_040, 10_000) == {"token1": -2_162}
    assert pool.use("alice", "add", -WIDEST, WIDEST, 100) == {"token0": -317, "token1": -32}
    pool.use("alice", "add", -240, 0, 10_000)
    pool.use("alice", "add", -46_080, -46_020, 10_000)
    with pytest.raises(REFUSED):
        pool.use("bob", "remove", 3)
    returned = [pool.use("alice", "remove", serial) for serial in (3, 4, 5)]
    assert returned == [{"token0": 316, "token1": 31}, {"token0": 120}, {"token1": 3}]


@pytest.mark.parametrize(
    ("lower", "sale", "given", "got"),
    [(0, "sell1", "token0", "token1"), (-120, "sell0", "token1", "token0")],
)
@pytest.mark.filterwarnings("ignore:.*this trade is large")  # it doubles the reserve
def test_a_limit_order_is_filled_as_at_uniswap(deploy, lower, sale, given, got):
    pool = deploy(RangePool, root=Q96)
    pool.use("alice", "add", -WIDEST, WIDEST, 2 * E18)
    assert pool.use("alice", "add", lower, lower + 120, E18) == {given: -5981737760509663}
    pool.use("alice", sale, 2 * E18)
    assert pool.state.liquidity == 2 * E18
    assert pool.use("alice", "remove", 2) == {got: 6017734268818165 + 18107525382602}


def test_swaps_get_past_any_number_of_ticks_without_liquidity(deploy):
    pool = deploy(RangePool, root=Q96)
    pool.use("alice", "add", 60, 120, 10**9)
    pool.use("alice", "remove", 1)
    pool.use("alice", "add", 180, 240, 10**9)
    assert pool.use("bob", "sell1", 10_000) == {}
    assert pool.use("bob", "sell1", 10_000) == {"token0": 9_792, "token1": -10_000}
    assert -pool.use("bob", "sell1", 10**9)["token1"] < 10**7, "only what the range can take"
