"""`grail.compare()` measures what theory predicts, on any curve."""

import math
import pickle
import re
import sys
from itertools import pairwise

import matplotlib as mpl
import pandas as pd
import pytest
from concentrated_liquidity import Q96, RangePool
from stable_swap import StableSwap
from weighted_pool import WeightedPool

import grail
from grail import U64, Call, Map, Owner, Token, action
from grail.apps.pool.rules import Pool
from grail.errors import InvalidInput

X = 10**10


class Taxed(grail.PooledApp):
    """A constant product whose whole fee of 1 % goes to its keeper."""

    one: Token
    two: Token
    keeper: Owner
    trades = grail.Trades("one", "two", "sell")

    def start(self, tx: Call) -> None:
        tx.pay_in(self.one, X)
        tx.pay_in(self.two, X)

    @action
    def sell(self, tx: Call, token: Token, amount: U64) -> None:
        other = self.two if token == self.one else self.one
        x, y, fee = self.holds(token), self.holds(other), amount // 100
        tx.pay_in(token, amount)
        tx.pay_out(token, fee, to=self.keeper)
        tx.pay_out(other, y * (amount - fee) // (x + amount - fee))


class Moody(grail.PooledApp):
    """A constant product that takes `most`. Odd blocks and known senders have their own fees."""

    one: Token
    two: Token
    most: U64
    odd: U64
    known: U64
    seen: Map[Owner, U64] = Map()
    trades = grail.Trades("one", "two", "sell")

    def start(self, tx: Call) -> None:
        tx.pay_in(self.one, X)
        tx.pay_in(self.two, X)

    @action
    def sell(self, tx: Call, token: Token, offer: U64) -> None:
        other = self.two if token == self.one else self.one
        fee = grail.where(tx.height % 2 == 1, self.odd, 30)
        fee = grail.where(self.seen[tx.sender] > 0, self.known, fee)
        self.seen[tx.sender] = grail.where(self.known == 30, 0, 1)
        paid = grail.where(offer > self.most, self.most, offer)
        x, y, left = self.holds(token), self.holds(other), paid * (10_000 - fee) // 10_000
        tx.pay_in(token, paid)
        tx.pay_out(other, y * left // (x + left))


def moody(alice, most=X, odd=30, known=30):
    return alice.deploy(Moody(one="GOLD", two="USD", most=most, odd=odd, known=known))


def provider(supply=10**16):
    alice = grail.simulate().wallet("alice")
    for name in ("GOLD", "USD", "IRON"):
        alice.issue(supply, name)
    return alice


@pytest.fixture
def alice():
    return provider()


def product(alice, fee=30, name="POOL", *, a=X, b=X, pair=("GOLD", "USD")):
    return alice.deploy(Pool(asset_a=pair[0], asset_b=pair[1], fee=fee), a=a, b=b, name=name)


def last(result):
    [columns] = result.measured.values()
    return {key: values[-1] for key, values in columns.items()}


def walk_to(ratio, steps=20):
    walk = grail.random_walk(steps, volatility=0.03)
    return [p * (ratio / walk[-1]) ** (at / steps) for at, p in enumerate(walk)]


@pytest.mark.parametrize(("r", "fee"), [(0.25, 30), (1.25, 30), (2, 5), (4, 100)])
def test_impermanent_loss_of_a_constant_product(alice, r, fee):
    traders = grail.Traders(per_step=2, size=0.003)
    found = last(grail.compare([product(alice, fee, b=2 * X)], walk_to(r), traders=traders))
    assert found["impermanent loss"] == pytest.approx(2 * math.sqrt(r) / (1 + r) - 1, rel=0.01)
    assert found["market"] == pytest.approx(2 * r, rel=1e-4)
    assert found["price"] == pytest.approx(2 * r, rel=(fee + 3) / 10_000)
    assert found["result"] == pytest.approx(found["fees"] + found["impermanent loss"])
    assert found["fees"] > 0


@pytest.mark.parametrize("seed", [1, 2])
def test_lvr_of_a_constant_product_is_an_eighth_of_the_variance_that_the_walk_had(alice, seed):
    walk = grail.random_walk(100, volatility=0.04, seed=seed)
    variance = sum(math.log(b / a) ** 2 for a, b in pairwise(walk))
    found = last(grail.compare([product(alice)], walk, traders=grail.Traders(seed=seed)))
    assert found["LVR"] == pytest.approx(variance / 8, rel=0.05)


@pytest.mark.nightly
def test_lvr_of_a_constant_product_is_an_eighth_of_sigma_squared(alice):
    """The variance of 20,000 steps has a standard error of 1 %, so 5 % holds for any seed."""
    found = last(grail.compare([product(alice)], grail.random_walk(20_000), traders=None))
    assert found["LVR"] == pytest.approx(20_000 * 0.01**2 / 8, rel=0.05)


def test_a_weighted_pool_has_its_own_closed_form(alice):
    app = WeightedPool(token0="GOLD", token1="USD", weight=80)
    pool = alice.deploy(app, amount0=4 * X, amount1=X)
    found = last(grail.compare([pool], walk_to(2, steps=12)))
    assert found["impermanent loss"] == pytest.approx(2**0.8 / (0.8 * 2 + 0.2) - 1, rel=0.01)


def test_a_jump_beyond_the_largest_trade_takes_several(alice):
    app = WeightedPool(token0="GOLD", token1="USD", weight=50)
    found = last(grail.compare([alice.deploy(app, amount0=X, amount1=X)], [1, 9], traders=None))
    assert found["price"] == pytest.approx(9, rel=0.005)


def test_a_range_that_the_market_has_left_holds_one_token(alice):
    pool = alice.deploy(RangePool(token0="GOLD", token1="USD", root=Q96))
    alice.use(pool.add(-600, 600, 100 * X))
    found = last(grail.compare([pool], [1, 1.03, 1.2, 1.5], traders=None))
    sold_at = 1.0001**300
    assert found["impermanent loss"] == pytest.approx((1 + sold_at) / 2.5 - 1, rel=0.01)
    assert found["depth"] == 0


def test_fees_are_the_rate_of_the_volume_and_depth_is_the_closed_form(alice):
    found = last(grail.compare([product(alice)], [1] * 20, traders=grail.Traders(per_step=3)))
    traded = found["volume"] + found["arbitrage"]
    assert found["fees"] * 2 * X == pytest.approx(0.003 * traded, rel=0.01)
    assert found["depth"] == pytest.approx(X * (0.02 - 0.003) / 2, rel=0.02)
    assert abs(found["LVR"]) < found["fees"] / 50


def test_a_fee_that_leaves_the_pool_is_neither_a_gain_nor_a_loss(alice):
    pool = alice.deploy(Taxed(one="GOLD", two="USD", keeper=alice.simulation.wallet("bob")))
    found = last(grail.compare([pool], walk_to(4)))
    assert found["impermanent loss"] == pytest.approx(-0.2, rel=0.01)
    assert abs(found["fees"]) < 0.0003


@pytest.mark.parametrize("fees", [{"odd": 1_000}, {"known": 0}])
def test_a_fee_that_depends_on_the_block_or_the_sender_is_no_impermanent_loss(alice, fees):
    found = last(grail.compare([moody(alice, **fees)], [1, 1.2, 1.2, 1.44, 1.44], traders=None))
    assert found["impermanent loss"] == pytest.approx(2 * 1.2 / 2.44 - 1, rel=0.01)


def test_a_fee_that_rises_for_the_one_trader_is_refused(alice):
    with pytest.raises(InvalidInput, match="Moody"):
        grail.compare([moody(alice, known=100)], [1, 2, 3], traders=None)


def test_an_arbitrageur_who_does_not_reach_the_price_says_so(alice):
    with pytest.warns(UserWarning, match="Moody"):
        grail.compare([moody(alice, most=X // 1_000)], [1, 2], traders=None)


def test_all_meet_the_same_traders_who_prefer_the_cheap_and_the_deep(alice):
    pools = {
        "one": product(alice),
        "reversed": product(provider(), pair=("USD", "GOLD")),
        "dear": product(alice, 200, "DEAR"),
        "stable": alice.deploy(StableSwap(token0="GOLD", token1="USD"), amount=X),
    }
    before = pools["one"].state.holds, alice.balance().held(), alice.simulation.height
    found = grail.compare(pools, grail.random_walk(20, volatility=0.001)).measured
    assert found["reversed"]["volume"] == pytest.approx(found["one"]["volume"])
    assert found["dear"]["volume"][-1] < found["one"]["volume"][-1] < found["stable"]["volume"][-1]
    assert found["stable"]["depth"][0] > 10 * found["one"]["depth"][0]
    assert (pools["one"].state.holds, alice.balance().held(), alice.simulation.height) == before


def test_the_market_needs_no_tokens_of_the_wallets():
    found = last(grail.compare([product(provider(supply=X))], [1, 2], traders=None))
    assert found["price"] == pytest.approx(2, rel=0.005)


def test_prices_may_be_those_of_the_second_token(alice):
    result = grail.compare([product(alice, b=2 * X)], [10, 20], token="USD", traders=None)
    assert result.tokens == ("USD", "GOLD")
    assert last(result)["price"] == pytest.approx(1, rel=0.005)


def test_a_small_pool_is_played_as_well_as_its_rounding_allows(alice):
    found = last(grail.compare([product(alice, a=10**5, b=10**5)], walk_to(4, steps=10)))
    assert found["impermanent loss"] == pytest.approx(-0.2, rel=0.01)


def test_the_result_is_a_table_a_frame_and_plots(alice, monkeypatch):
    name = "_$a^$<script>"
    prices = pd.Series([5, 6, 4], pd.date_range("2024-01-01", periods=3))
    result = pickle.loads(pickle.dumps(grail.compare({name: product(alice)}, prices)))
    frame = result.to_frame()
    assert [*frame.exchange] == [name] * 3
    assert [*frame.time.dt.day] == [1, 2, 3]
    assert [*frame.market] == pytest.approx([1, 1.2, 0.8], rel=1e-4)
    assert f"{100 * frame.LVR.iloc[-1]:.3f} %" in str(result)
    assert max(map(len, str(result).splitlines())) <= 80
    html = result._repr_html_()
    picture = html[html.index("<svg") :]
    assert "_$a^$&lt;script&gt;</text>" in picture
    assert "currentColor" in picture
    assert not re.search("<script|<style|#010203|#000000|#ffffff", picture)
    mpl.use("agg")
    axes = result.plot()
    assert [*axes[2, 1].lines[0].get_ydata()] == [*frame.LVR]
    sys.modules["matplotlib.pyplot"].close("all")
    monkeypatch.setitem(sys.modules, "matplotlib", None)
    assert "<svg" not in result._repr_html_()


@pytest.mark.parametrize(
    ("given", "fact"),
    [
        (lambda _: [], "[]"),
        (lambda _: [Pool], "Pool"),
        (lambda _: ["POOL"], "POOL"),
        (lambda a: [product(a), product(provider())], "POOL"),
        (lambda a: [product(a), product(a, name="B", pair=("GOLD", "IRON"))], "IRON"),
        (lambda a: [product(a), product(a, name="B", b=3 * X)], "3"),
        (lambda a: [a.deploy(RangePool(token0="GOLD", token1="USD", root=Q96))], "RangePool"),
    ],
)
def test_what_cannot_be_compared_is_refused(alice, given, fact):
    with pytest.raises(InvalidInput) as refused:
        grail.compare(given(alice), [1, 2])
    assert fact in str(refused.value)
    assert refused.value.hint
