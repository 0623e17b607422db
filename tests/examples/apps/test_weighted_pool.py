"""The figures are those of the formula "out-given-in" in Balancer's white paper, with `decimal`."""

from decimal import Decimal, localcontext

import pytest
from drivers.app_drivers import REFUSED
from weighted_pool import FEE, WeightedPool

pytestmark = pytest.mark.filterwarnings(
    "ignore:.*this trade is large", "ignore:.*stay in this pool"
)


@pytest.mark.parametrize("weight", [1, 70, 99])
def test_a_sale_brings_the_formulas_amount_rounded_down(deploy, weight):
    pool = deploy(WeightedPool, weight=weight, amount0=8 * 10**11, amount1=3 * 10**10)
    tokens, weights = ("token0", "token1"), (weight, 100 - weight)
    for side, amount in ((0, 10**6), (1, 777_777_777), (0, 10**10), (1, 50)):
        sold, bought = tokens[side], tokens[1 - side]
        with localcontext(prec=60):
            ratio = pool.holds(sold) / (pool.holds(sold) + Decimal(amount) * (1_000 - FEE) / 1_000)
            exact = pool.holds(bought) * (1 - ratio ** (Decimal(weights[side]) / weights[1 - side]))
        assert pool.use("alice", "sell", sold, amount) == {sold: -amount, bought: int(exact)}


def test_a_sale_is_at_most_half_of_the_reserve(deploy):
    pool = deploy(WeightedPool, weight=80, amount0=1_000, amount1=10_000)
    with pytest.raises(REFUSED, match="half"):
        pool.use("alice", "sell", "token0", 501)
    assert pool.use("alice", "sell", "token0", 500)["token1"] == 8_016


def test_shares_round_in_the_pools_favour(deploy):
    pool, shares = deploy(WeightedPool, weight=80, amount0=10**5, amount1=1_000), 3_333
    assert pool.use("bob", "add", shares) == {"shares": shares, "token0": -33_330, "token1": -334}
    assert pool.use("bob", "remove", shares) == {"shares": -shares, "token0": 33_330, "token1": 333}
