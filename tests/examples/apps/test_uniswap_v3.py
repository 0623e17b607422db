"""The v3 pool in a simulation, which checks its invariants after each call."""

from types import SimpleNamespace

import numpy as np
import pytest
import uniswap_v3 as v3
from hypothesis import given, settings
from hypothesis import strategies as st

import grail
from grail import Unsatisfied

DECIMALS = 8, 6
BTC = 10**8
TICKS = st.integers(1 - v3.END, v3.END - 1)


def root(price):
    return v3.price_to_root(price, DECIMALS)


def open_pool(**options):
    """Alice puts 1 BTC into the range from 60,000 to 70,000. Her position has the id 1."""
    sim = grail.simulate(invariants=True)
    alice, bob = sim.wallet("alice"), sim.wallet("bob")
    for name, decimals in zip(("WBTC", "USD"), DECIMALS, strict=True):
        alice.issue(10**19, name, decimals=decimals)
        alice.transfer(name, 9 * 10**18, bob)
    app = v3.PoolV3(token0="WBTC", token1="USD", root=root(65_000), fee=3_000, spacing=60)
    pool = alice.deploy(app, **options)
    ticks = [v3.price_to_tick(price, DECIMALS, 60) for price in (60_000, 70_000)]
    size = v3.compute_liquidity(pool.state.root, *ticks, amount0=BTC)
    assert alice.use(pool.mint(*ticks, size)).gets["WBTC"] == -BTC
    return pool, SimpleNamespace(sim=sim, alice=alice, bob=bob, ticks=ticks, size=size)


@settings(max_examples=50, derandomize=True, deadline=None)
@given(TICKS)
def test_ticks_roots_and_prices_convert_both_ways(tick):
    tick_root = int(v3.root_at(tick))
    assert (int(v3.tick_at(tick_root)), int(v3.tick_at(tick_root - 1))) == (tick, tick - 1)
    price = v3.tick_to_price(tick, DECIMALS)
    assert root(price) == pytest.approx(tick_root, rel=1e-10)
    assert v3.price_to_tick(price, DECIMALS, 1) == tick


@settings(max_examples=50, derandomize=True, deadline=None)
@given(TICKS, st.sets(TICKS, min_size=2, max_size=2), st.tuples(*[st.integers(0, 10**12)] * 2))
def test_the_computed_liquidity_is_the_most_that_the_amounts_pay_for(tick, ends, amounts):
    now, low, high = (int(v3.root_at(each)) for each in (tick, *sorted(ends)))
    middle = sorted((low, now, high))[1]

    def is_affordable(size):
        has_token0 = size * v3.Q96 * (high - middle) <= amounts[0] * high * middle
        return has_token0 and size * (middle - low) <= amounts[1] * v3.Q96

    size = v3.compute_liquidity(now, *sorted(ends), *amounts)
    assert is_affordable(size)
    assert not is_affordable(size + 1)


def test_the_helpers_name_a_wrong_input():
    for price in 0, float("nan"), 10**20, "65_000 USD":
        with pytest.raises(ValueError, match=str(price)):
            root(price)
    with pytest.raises(ValueError, match="amount1"):
        v3.compute_liquidity(v3.Q96, -120, -60, amount0=BTC)
    with pytest.raises(ValueError, match="60 and 60"):
        v3.compute_liquidity(v3.Q96, 60, 60, BTC)
    for amount in "1 BTC", 1.5:
        with pytest.raises(TypeError, match="parse_units"):
            v3.compute_liquidity(v3.Q96, 0, 60, amount)
    with pytest.raises(ValueError, match="-5"):
        v3.compute_liquidity(v3.Q96, 0, 60, -5)
    with pytest.raises(ValueError, match="65000"):  # a price in place of its root
        v3.compute_liquidity(65_000, 0, 60, BTC)


def test_the_helpers_take_numpy_numbers():
    assert v3.price_to_root(np.float64(65_000), np.array(DECIMALS)) == root(65_000)
    row = [-60, 60, BTC, BTC]
    assert v3.compute_liquidity(v3.Q96, *np.array(row)) == v3.compute_liquidity(v3.Q96, *row)


def test_the_outermost_prices_give_ticks_that_a_position_can_use():
    prices = [v3.tick_to_price(tick, DECIMALS) for tick in (1 - v3.END, v3.END - 1)]
    assert [v3.price_to_tick(price, DECIMALS, 200) for price in prices] == [-262_000, 262_000]


def test_views_and_metrics_say_what_a_provider_then_gets():
    pool, scene = open_pool()
    paid = -scene.bob.use(pool.sell("USD", 10**12)).gets["USD"]  # through the range, and out of it
    fees, amounts = pool.position_fees(1), pool.position_amounts(1)
    assert fees == (0, pytest.approx(paid * 0.003, abs=2))
    assert [pool.unpaid_fees(who, "USD") for who in (scene.alice, scene.bob)] == [fees.amount1, 0]
    assert pool.provided(scene.alice, "USD") == amounts.amount1
    euro = scene.bob.issue(BTC, "EUR").token
    assert pool.provided(scene.alice, euro) == pool.unpaid_fees(scene.alice, euro) == 0
    assert scene.alice.use(pool.decrease(1, 0)).gets == {"USD": fees.amount1}
    assert scene.alice.use(pool.decrease(1, scene.size)).gets == {"USD": amounts.amount1}
    assert len(pool.state.ticks) == len(pool.state.deposits) == 0
    assert pool.position_amounts(1) == pool.position_fees(1) == (0, 0)


def test_the_average_price_is_the_geometric_mean():
    pool, scene = open_pool()
    earlier_sum, start = pool.state.tick_sum, scene.sim.height
    scene.sim.mine(10)
    scene.bob.use(pool.sell("WBTC", 10 * BTC, root(61_000)))
    scene.sim.mine_to(start + 20)
    mean = (65_000 * 61_000) ** 0.5
    assert pool.average_price(earlier_sum, 20) / 10**6 == pytest.approx(mean, rel=2e-4)


@pytest.mark.parametrize("action", ["mint", "increase", "decrease"])
@pytest.mark.parametrize(("side", "token"), [(0, "WBTC"), (1, "USD")])
def test_each_limit_holds_to_the_unit(action, side, token):
    pool, scene = open_pool()
    call = pool.action(action)
    arguments = *(scene.ticks if action == "mint" else [1]), scene.size
    units = abs(pool.preview(scene.alice, call(*arguments)).gets[token])
    limit, tighter = (f"min{side}", 1) if action == "decrease" else (f"max{side}", -1)
    with pytest.raises(Unsatisfied, match=limit):
        scene.alice.use(call(*arguments, **{limit: units + tighter}))
    scene.alice.use(call(*arguments, **{limit: units}))


def test_dust_stops_a_long_swap_but_no_exit_and_limits_get_past_it():
    pool, scene = open_pool()
    for index in range(4):
        scene.bob.use(pool.mint(64_800 + 120 * index, 64_860 + 120 * index, 1))
    with pytest.raises(Unsatisfied, match="six ranges"):
        scene.bob.use(pool.sell("USD", 10**12))
    assert scene.alice.use(pool.decrease(1, scene.size)).gets["WBTC"] == BTC - 1
    for price in 66_800, 75_000:
        scene.bob.use(pool.sell("USD", 100, root(price)))
    assert pool.state.root == root(75_000)


def test_a_minimum_forbids_dust_but_no_exit():
    pool, scene = open_pool(min_liquidity=10**9)
    for call in pool.mint(0, 60, 10**9 - 1), pool.decrease(1, scene.size - 10**9 + 1):
        with pytest.raises(Unsatisfied):
            scene.alice.use(call)
    scene.alice.use(pool.decrease(1, scene.size - 10**9))
    scene.alice.use(pool.decrease(1, 10**9))


def test_nobody_locks_a_provider_in_by_filling_a_tick():
    """If the last mint passed, the tick's `net` would overflow when Alice leaves."""
    pool, scene = open_pool()
    scene.alice.use(pool.mint(-60, 0, 1_000))
    scene.bob.use(pool.mint(0, 60, 2**63 - 1_001))
    with pytest.raises(Unsatisfied):
        scene.bob.use(pool.mint(0, 60, 1_500))
    scene.alice.use(pool.decrease(2, 1_000))


def test_wrong_calls_are_rejected():
    pool, scene = open_pool()
    scene.bob.issue(BTC, "EUR")
    for call, reason in [
        (pool.sell("EUR", BTC), "token"),
        (pool.buy("EUR", 1_000), "token"),
        (pool.sell("USD", 1), "buys nothing"),
        (pool.sell("WBTC", BTC, 64_000), "limit"),  # a price in place of its root
        (pool.sell("WBTC", BTC, root(66_000)), "limit"),
        (pool.buy("WBTC", 2 * BTC), "too little liquidity"),
        (pool.mint(0, 61, BTC), "spacing"),
        (pool.decrease(1, 0), "not your position"),
        (pool.decrease(7, 1), "not your position"),
        (pool.increase(1, 1), "not your position"),
        (pool.increase(7, 1), "not your position"),
    ]:
        with pytest.raises(Unsatisfied, match=reason):
            scene.bob.use(call)
