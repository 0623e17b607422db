"""Models in `Fraction`s judge the accounts of `compare`, and a brute-force search its arbitrageur."""

import math
import random
import re
import warnings
from fractions import Fraction
from typing import NamedTuple

import pytest
from concentrated_liquidity import Q96, RangePool
from harness.scale import scale_count
from reference_models.amm_models import Accounts, Product, Ranges, best_profit

import grail
from grail import U64, Call, Token, action
from grail.market.agents import Agents
from grail.studies.measures.backtest import FEE_MEASURES, Backtest


class Unstated(grail.PooledApp):
    a: Token
    b: Token
    base_a: U64
    base_b: U64
    by_size: U64
    heating: U64
    extra_a: U64
    extra_b: U64
    heat: U64 = 0
    trades = grail.Trades("a", "b", "sell")

    def start(self, tx: Call, x: U64, y: U64) -> None:
        tx.pay_in(self.a, x)
        tx.pay_in(self.b, y)

    def before(self, tx: Call) -> None:
        blocks = tx.blocks_since_last
        for passed in range(9):
            self.heat = grail.where(blocks > passed, self.heat // 2, self.heat)

    def _depth(self, token: Token) -> U64:
        return self.holds(token) + (self.extra_a if token == self.a else self.extra_b)

    def _fee(self, token: Token, amount: U64) -> U64:
        rate = (self.base_a if token == self.a else self.base_b) + self.heat
        by_size = self.by_size * amount * amount // (8 * self._depth(token))
        return grail.ceil_div(amount * rate, 10_000) + by_size

    @action
    def sell(self, tx: Call, token: Token, amount: U64) -> None:
        other = self.b if token == self.a else self.a
        x, y, net = self._depth(token), self._depth(other), amount - self._fee(token, amount)
        self.heat = min(self.heat + self.heating * amount // x, 300)
        tx.pay_in(token, amount)
        tx.pay_out(other, y * net // (x + net))


class Stated(Unstated):
    trades = grail.Trades("a", "b", "sell", fee="_fee")


class UnstatedRanges(RangePool):
    trades = grail.Trades("token0", "token1", "sell0", "sell1")


KINDS = ("fixed", "dynamic", "size", "direction", "ranges")


def deployed(kind, chance, *, stated):
    alice = grail.simulate().wallet("alice")
    for name in "AB":
        alice.issue(10**19, name)
    size = int(10 ** chance.uniform(3, 18))
    if kind == "ranges":
        app = alice.deploy((RangePool if stated else UnstatedRanges)(token0="A", token1="B", root=Q96))  # fmt: skip
        ticks = [-60 * chance.randint(1, 5), 60 * chance.randint(1, 5)]
        for _ in range(4):
            ticks = [ticks[0] - 60 * chance.randint(1, 9), *ticks, ticks[-1] + 60 * chance.randint(1, 9)]  # fmt: skip
        liquidity = min(50 * size, 10**19)
        ranges = [(*ticks[at : at + 2], liquidity // chance.randint(1, 3)) for at in range(0, 10, 2)]  # fmt: skip
        for each in ranges:
            alice.use(app.add(*each))
        return app, Ranges([app.state.holds[name] for name in "AB"], ranges)
    held = [size, min(int(size * 10 ** chance.choice([0, chance.uniform(0, 4)])), 10**18)]
    chance.shuffle(held)
    base, other = chance.sample([1, 5, 30, 100], 2)
    model = Product(
        held,
        (base, other if kind == "direction" else base),
        by_size=2 * (kind == "size"),
        heating=20_000 * (kind == "dynamic"),
        extra=tuple(map(chance.choice([0, 4]).__mul__, held)),
    )
    fields = dict(zip(("base_a", "base_b", "extra_a", "extra_b"), (*model.base, *model.extra), strict=True))  # fmt: skip
    app = (Stated if stated else Unstated)(a="A", b="B", by_size=model.by_size, heating=model.heating, **fields)  # fmt: skip
    return alice.deploy(app, x=held[0], y=held[1]), model


class Verdict(NamedTuple):
    """`error` is a share of the fees; `missed` one of the best trade's profit, beyond rounding.

    `rounding` is half a unit for each trade, also as a share of the fees.
    """

    error: float
    missed: float
    is_nan: bool
    warned: str
    rounding: float = 0.0


def judged(kind, seed, *, stated, steps=12):
    """Let a model make each trade that `compare` makes, and search for better ones."""
    chance = random.Random(f"{kind} {seed}")
    app, model = deployed(kind, chance, stated=stated)
    walk = grail.random_walk(steps, volatility=10 ** chance.uniform(-5, -1), seed=seed)
    traders = grail.Traders(size=10 ** chance.uniform(-4, -2), seed=seed)
    books, missed, halves = [], [0.0], []

    class WatchedAgents(Agents):
        def play_step(self, price, *rest):
            books[0].begin(price)
            self.market = Fraction(price)
            super().play_step(price, *rest)
            books[0].end()

        def take_arbitrage(self, listing):
            market = self.market
            best, had = best_profit(model, market), books[0].value(model.held)
            super().take_arbitrage(listing)
            gained = had - books[0].value(model.held)
            assert gained >= -5 * max(market, 1)
            if best:
                rounding = (8 if kind == "ranges" else 2) * max(market, 1)
                if kind == "ranges":  # the model may keep dust in a range that the app has emptied
                    rounding += had / 10**15
                missed.append(float((best - gained - rounding) / best))

    class Watched(Backtest):
        def __init__(self, *arguments):
            super().__init__(*arguments)
            books.append(Accounts(model, self.market_price))

        def execute_trade(self, side, fill):
            books[0].trade(side, fill.paid, fill.taken)
            halves.append(min(self.market_price, 1) / 2)
            return super().execute_trade(side, fill)

    with pytest.MonkeyPatch.context() as patch, warnings.catch_warnings(record=True) as said:
        warnings.simplefilter("always")
        patch.setattr("grail.studies.compare.Backtest", Watched)
        patch.setattr("grail.studies.measures.backtest.Agents", WatchedAgents)
        [found] = grail.compare([app], walk, traders=traders).measured.values()
    true, warned = books[0].figures(), " ".join(str(each.message) for each in said)
    assert found["result"][-1] == pytest.approx(float(true["result"]), abs=1e-14)
    if math.isnan(found["fees"][-1]):
        assert all(math.isnan(n) for key in FEE_MEASURES for n in found[key])
        assert "Trades(" in warned
        return Verdict(0, max(missed), True, warned)
    error = max(abs(found[key][-1] - true[key]) for key in FEE_MEASURES)
    fees, rounding = true["fees"] + 1e-12, sum(halves) / books[0].value(books[0].first)
    return Verdict(error / fees, max(missed), False, warned, rounding / fees)


def check(kind, seeds, stated):
    for seed in seeds:
        verdict = judged(kind, seed, stated=stated)
        assert verdict.missed <= 0.005, seed
        assert not (stated and (verdict.is_nan or "check fee=" in verdict.warned)), seed
        assert verdict.error <= 0.02 + verdict.rounding or "few units" in verdict.warned, seed


@pytest.mark.parametrize("stated", [True, False])
@pytest.mark.parametrize("kind", KINDS)
def test_the_figures_are_the_models_or_nan_and_no_better_trade_is_left(kind, stated):
    check(kind, range(2), stated)


def test_rounding_hides_no_larger_trade_in_a_deep_pool():
    check("ranges", [48], True)


@pytest.mark.nightly
@pytest.mark.parametrize("stated", [True, False])
@pytest.mark.parametrize("kind", KINDS)
def test_many_more_exchanges_and_markets(kind, stated):
    check(kind, range(4 if kind == "ranges" else 2, scale_count(100, minimum=6)), stated)


@pytest.mark.parametrize("seed", [2, 4, 12, 45, 64])
def test_a_fixed_fee_of_few_units_lies_within_the_error_that_is_given(seed):
    _, model = deployed("fixed", random.Random(f"fixed {seed}"), stated=False)
    verdict = judged("fixed", seed, stated=False, steps=2)
    share, error = map(float, re.search(r"(\S+)% ± (\S+)%", verdict.warned).groups())
    assert not verdict.is_nan
    assert abs(share - model.base[0] / 100) <= error
