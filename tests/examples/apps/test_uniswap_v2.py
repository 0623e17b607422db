"""The figures are those of test/UniswapV2Pair.spec.ts in github.com/Uniswap/v2-core.

The exact output is the case `swapTokensForExactTokens` of the router's tests. Reserves above 2^64
are divided by 100, and so are their figures.
"""

import pytest
from drivers.app_drivers import REFUSED
from uniswap_v2 import ONE, Pair

pytestmark = pytest.mark.filterwarnings("ignore:.*this trade is large")  # as Uniswap's cases are

E18 = 10**18


def test_the_first_shares_are_the_root_less_the_locked_ones(deploy):
    assert deploy(Pair, keeper="bob", amount0=E18, amount1=4 * E18).state.shares == 2 * E18 - 1_000


@pytest.mark.parametrize(
    ("sold", "x", "y", "bought"),
    [
        (1, 5, 10, 1662497915624478906),
        (1, 10, 5, 453305446940074565),
        (2, 5, 10, 2851015155847869602),
        (2, 10, 5, 831248957812239453),
        (1, 10, 10, 906610893880149131),
        (1, 100, 100, 987158034397061298),
        (1, 1_000, 1_000, 996006981039903216),
    ],
)
def test_a_sale_brings_what_uniswap_pays(deploy, sold, x, y, bought):
    scale = 100 if x > 10 else 1
    unit = E18 // scale
    pair = deploy(Pair, keeper="bob", amount0=x * unit, amount1=y * unit)
    gets = pair.use("alice", "sell", "token0", sold * unit)
    assert gets == {"token0": -sold * unit, "token1": bought // scale}


def test_an_exact_output_costs_what_uniswap_takes(deploy):
    pair = deploy(Pair, keeper="bob", amount0=5 * E18, amount1=10 * E18)
    assert pair.use("alice", "buy", "token1", E18) == {"token0": -557227237267357629, "token1": E18}


def test_the_locked_shares_stay(deploy):
    pair = deploy(Pair, keeper="bob", amount0=3 * E18, amount1=3 * E18)
    pair.use("alice", "remove", 3 * E18 - 1_000)
    assert (pair.holds("token0"), pair.holds("token1")) == (1_000, 1_000)


@pytest.mark.parametrize(("on", "fee"), [(False, 0), (True, 249750499251388 // 100)])
def test_the_protocol_fee_is_uniswaps(deploy, on, fee):
    pair = deploy(Pair, keeper="bob", amount0=10 * E18, amount1=10 * E18)
    with pytest.raises(REFUSED):
        pair.use("alice", "set_fee", True)
    pair.use("bob", "set_fee", on)
    pair.use("alice", "sell", "token1", E18 // 100)
    pair.use("alice", "remove", 10 * E18 - 1_000)
    assert pair.state.shares == fee
    if on:
        left = [pair.holds(token) - 1_000 for token in ("token0", "token1")]
        assert left == pytest.approx([249501683697445 // 100, 250000187312969 // 100], abs=1)
        assert pair.use("bob", "remove", fee)["shares"] == -fee


def test_prices_are_summed_for_each_block(deploy):
    pair = deploy(Pair, keeper="bob", amount0=3 * E18, amount1=3 * E18)
    assert (pair.state.price_sum0, pair.state.price_sum1) == (ONE, ONE)
    pair.wait(9)
    pair.use("alice", "sell", "token0", 3 * E18)
    x, y = pair.holds("token0"), pair.holds("token1")
    assert pair.state.price_sum0 == 10 * ONE, "a price counts from the next block on"
    pair.wait(10)
    assert pair.state.price_sum1 == 10 * ONE + 10 * (x * ONE // y)
    assert pair.ask("average_price", 0, 20) == (ONE + y * ONE // x) // 2


def test_the_average_price_is_right_when_the_sum_wraps_around(deploy):
    pair = deploy(Pair, keeper="bob", amount0=1, amount1=2**62)
    pair.wait(2)
    earlier = pair.state.price_sum0
    pair.wait(2)
    assert pair.state.price_sum0 < earlier
    assert pair.ask("average_price", earlier, 2) == 2**62 * ONE
