"""The agents of `grail.Market` trade as formulas predict, and only by ordinary transactions."""

import math
import random
from collections import Counter
from itertools import pairwise

import pytest
from scenarios.trading_town import DOLLARS, SATS, Town, list_filled, sum_results
from stablecoin import Stable
from uniswap_v2 import Pair
from uniswap_v3 import PoolV3

import grail
from grail import U64, Call, Token, action
from grail.errors import ChainFull, InvalidInput
from grail.market.arbitrageur import Arbitrageur

WIDE = "5 BTC", 70_000, 130_000


def compute_v2_output(reserve_in, reserve_out, paid):
    return paid * 997 * reserve_out // (reserve_in * 1_000 + paid * 997)


class Bell(grail.PooledApp):
    rings: U64 = 0

    @action
    def ring(self, tx: Call):  # noqa: ARG002
        self.rings += 1


class Capped(Pair):
    trades = grail.Trades("token0", "token1", "sell", fee=0.003)

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        tx.require(token == self.token1 or amount < 10**6, "too large a sale")
        super().sell(tx, token, amount)


def test_each_order_gets_the_best_quote_and_each_amount_is_the_apps_own():
    town = Town()
    pools = {"small": town.deploy_v2(), "large": town.deploy_v2(2)}
    walk = grail.random_walk(60, volatility=0.003, seed=4)
    traders = grail.Traders(per_step=3, size=0.003)
    market = grail.Market(pools, walk, traders=traders, fee_rate=10).run()
    reserves = {"small": [SATS, DOLLARS], "large": [2 * SATS, 2 * DOLLARS]}
    for trade in list_filled(market):
        direction = 1 if trade.base < 0 else -1
        paid, received = (trade.base, trade.quote)[::direction]
        offers = {name: compute_v2_output(*reserves[name][::direction], -paid) for name in pools}
        assert received == offers[trade.exchange]
        if trade.role == "order":
            assert received == pytest.approx(max(offers.values()), rel=1e-4)
        reserves[trade.exchange][0] -= trade.base
        reserves[trade.exchange][1] -= trade.quote
    assert {name: [*pool.reserves.values()] for name, pool in pools.items()} == reserves
    assert {trade.exchange for trade in list_filled(market, "order")} == {*pools}
    assert market.exchanges["large"]["share"] > 0.5
    assert sum(market.exchanges[pool]["share"] for pool in pools.values()) == pytest.approx(1)


@pytest.mark.parametrize(("fee_rate", "trade_count"), [(0, 1), (10, 1), (15, 0)])
def test_arbitrage_happens_only_above_the_miners_fee(fee_rate, trade_count):
    price = 950 * 1.01
    best = (math.sqrt(SATS * DOLLARS * 0.997 * price) - DOLLARS) / 0.997
    profit = compute_v2_output(DOLLARS, SATS, int(best)) * price - best  # 11.5 USD
    market = grail.Market(Town().deploy_v2(), [1, 1.01], traders=None, fee_rate=fee_rate).run()
    assert len(market.trades) == trade_count
    for trade in market.trades:
        assert -trade.quote == pytest.approx(best, rel=0.005)
        expected = (profit - trade.miners_fee * price) / 1e6
        assert market.wallets["market-arbitrageur"]["result"] == pytest.approx(expected, abs=0.01)


@pytest.mark.parametrize("seed", range(3))
def test_the_predicted_curve_gives_the_results_of_a_search_by_runs(seed, monkeypatch):
    def play():
        rng = random.Random(seed)
        widths = (10 ** rng.uniform(2.3, 4) for _ in range(3))
        ranges = [("1 BTC", int(95_000 - width), int(95_000 + width)) for width in widths]
        walk = grail.random_walk(25, volatility=0.003, seed=seed)
        return grail.Market(Town().deploy_v3(WIDE, *ranges), walk, fee_rate=1).run().exchanges

    predicted = play()["PoolV3"]
    monkeypatch.setattr(Arbitrageur, "_trade_by_curve", lambda *_: False)
    searched = play()["PoolV3"]
    for column in "volume", "arbitrage", "fees", "result":
        assert predicted[column] == pytest.approx(searched[column], rel=0.01)


def test_an_app_has_24_calls_in_a_block_and_then_traders_go_elsewhere():
    town = Town()
    pools = {"large": town.deploy_v2(9), "small": town.deploy_v2()}
    bell = town.alice.deploy(Bell)
    traders = grail.Traders(per_step=90, size=0.00005, tolerance=1)
    market = grail.Market(pools, [1, 1, 1], traders=traders)

    @market.on_step
    def ring(_step):
        for _ in range(24):
            assert town.lp.use(bell.ring()).fee > 500
        with pytest.raises(ChainFull):
            town.lp.use(bell.ring())
        town.lp.swap(pools["large"], town.btc, 50_000)

    market.run()
    calls = Counter((trade.step, trade.exchange) for trade in list_filled(market))
    assert calls == {(step, name): 24 for step in (1, 2) for name in pools}
    assert bell.state.rings == 48
    assert any("no room" in trade.problem for trade in market.trades)


def test_apps_that_one_transaction_joins_share_their_limit():
    town = Town()
    first, second = town.alice.deploy(Bell), town.alice.deploy(Bell)
    market = grail.Market(town.deploy_v2(), [1, 1], traders=None)

    @market.on_step
    def ring(_step):
        with town.lp.together() as transaction:
            transaction.use(first.ring())
            transaction.use(second.ring())
        for _ in range(23):
            town.lp.use(first.ring())
        town.lp.use(second.ring())

    with pytest.raises(ChainFull):
        market.run()
    assert (first.state.rings, second.state.rings) == (24, 1)


def test_rejections_are_counted_for_each_exchange_and_the_market_goes_on():
    town = Town()
    pools = {"capped": town.deploy_v2(9, Capped), "empty": town.deploy_v3(), "v2": town.deploy_v2()}
    market = grail.Market(pools, [1] * 12, traders=grail.Traders(tolerance=1)).run()
    exchanges = market.exchanges
    assert exchanges["empty"]["trades"] == exchanges["v2"]["rejected"] == 0
    assert exchanges["empty"]["rejected"] > exchanges["capped"]["rejected"] > 0
    assert exchanges["v2"]["trades"] > 0
    assert "too large a sale" in str(exchanges)


def test_the_agents_cannot_break_an_invariant():
    class Fragile(Pair):
        trades = grail.Trades("token0", "token1", "sell", fee=0.003)

        @grail.invariant
        def keeps_its_bitcoin(self, _: grail.Step) -> bool:
            return self.holds(self.token0) >= SATS * 99 // 100

    town = Town(invariants=True)
    pool = town.deploy_v2(app_class=Fragile)
    market = grail.Market(pool, [1, 1.01, 1.5], traders=None)
    with pytest.raises(grail.InvariantBroken):
        market.run()
    [trade] = market.trades
    assert pool.reserves[town.btc] == SATS - trade.base


def test_the_seed_decides_and_a_run_can_pause():
    def play(seed, *parts):
        town = Town()
        pools = {"small": town.deploy_v2(), "large": town.deploy_v2(2)}
        market = grail.Market(pools, grail.random_walk(30), traders=grail.Traders(seed=seed))
        for steps in parts:
            market.run(steps)
        return [*market.trades], market.wallets["alice"]

    assert play(1, 30) == play(1, 11, 19) != play(2, 30)


def test_one_exchange_without_miners_fees_agrees_with_compare():
    pool = Town().deploy_v2()
    walk = grail.random_walk(40, volatility=0.005, seed=3)
    [columns] = grail.compare([pool], walk).measured.values()
    row = grail.Market(pool, walk, fee_rate=0).run().exchanges[pool]
    assert row["volume"] == pytest.approx(columns["volume"][-1] / 1e6, rel=1e-3)
    held = (SATS * 950 * walk[-1] + DOLLARS) / 1e6
    assert row["result"] == pytest.approx(columns["result"][-1] * held, rel=1e-3)


def test_neither_a_market_nor_compare_starts_at_the_edge_of_a_waiting_range():
    pool = Town().deploy_v3(("1 BTC", 120_000, 130_000))
    [columns] = grail.compare([pool], [1, 1.1], traders=None).measured.values()
    assert columns["price"] == pytest.approx([950, 950])
    assert columns["arbitrage"][-1] == columns["result"][-1] == 0
    assert not grail.Market(pool, [1, 1.1], traders=None).run().trades


def test_a_declared_price_that_trades_contradict_is_rejected():
    class Lying(PoolV3):
        liquidity_actions = grail.LiquidityActions(
            add="mint",
            remove="decrease",
            positions="deposits",
            price=lambda pool: (pool.root / 2**96) ** 2 * (1 if pool.next_id == 1 else 2),
            to_price=PoolV3.liquidity_actions.to_price,
            to_bound=PoolV3.liquidity_actions.to_bound,
        )

    town = Town()
    pool = town.deploy_v3(app_class=Lying)
    town.alice.use(pool.mint(60_000, 80_000, 10**10))
    with pytest.raises(InvalidInput, match="190000"):
        grail.Market(pool, [1, 2])


def compute_range_fees(position, path):
    """Return the USD that a range with a fee of 0.05 % earns, by the whitepaper's formulas."""
    low, high = position.prices
    roots = [math.sqrt(min(max(price, low), high) / 100) for price in path]
    factor = position.size * 0.0005 / 0.9995
    cash = factor * sum(max(b - a, 0) for a, b in pairwise(roots))
    coins = factor * sum(max(1 / b - 1 / a, 0) for a, b in pairwise(roots))
    return (coins * path[-1] / 100 + cash) / 1e6


def test_recorded_swaps_give_each_range_its_fees_also_across_gaps():
    town = Town()
    ranges = ("2 BTC", 95_300, 96_000), ("2 BTC", 95_600, 95_800), ("200_000 USD", 94_000, 94_800)
    pool = town.deploy_v3(*ranges)
    rng = random.Random(5)
    path = [95_000 * (1 + 0.013 * math.sin(i / 8) + rng.gauss(0, 3e-4)) for i in range(1, 60)]
    path.insert(0, 95_000.0)
    market = grail.Market({"v3": pool}, path, traders="recorded", fee_rate=0).run()
    for position in town.alice.liquidity(pool):
        fees = market.positions[f"alice in v3 #{position.id}"]["fees"]
        assert fees == pytest.approx(compute_range_fees(position, path), rel=0.002)


def test_recorded_swaps_also_move_a_pool_without_ranges():
    pool = Town().deploy_v2()
    grail.Market(pool, [100, 100.1, 99], traders="recorded").run()
    assert pool.price_of("zkBTC") == pytest.approx(94_050, rel=1e-5)


@pytest.mark.filterwarnings("ignore::UserWarning")
def test_recorded_ticks_are_not_replayed_as_prices(tmp_path):
    (file := tmp_path / "swaps.csv").write_text("block,tick\n1,200000\n2,200010\n3,199990\n")
    with pytest.raises(InvalidInput, match="tick"):
        grail.Market(Town().deploy_v2(), file, column="tick", traders="recorded")


@pytest.mark.parametrize("seed", range(4))
def test_a_replayed_pool_follows_the_price_beyond_its_ranges(seed):
    town = Town()
    ranges = [("2 BTC", 94_500, 95_500), ("1 BTC", 97_000, 98_000)][: 1 + seed % 2]
    pool = town.deploy_v3(*ranges)
    path = [95_000 * price for price in grail.random_walk(24, volatility=0.012, seed=seed)]
    market = grail.Market({"v3": pool}, path, traders="recorded", fee_rate=seed // 2)
    seen = []
    market.on_step(lambda step: seen.append((step.price, town.alice.liquidity(pool)[0].price)))
    market.run(12).run()
    assert seen == [pytest.approx((price, price), rel=1e-5) for price in path[:-1]]
    assert [*market.positions] == [f"alice in v3 #{n + 1}" for n in range(len(ranges))]
    for position in town.alice.liquidity(pool):
        fees = market.positions[f"alice in v3 #{position.id}"]["fees"]
        assert fees == pytest.approx(compute_range_fees(position, path), rel=0.002)
    assert sum_results(market) == pytest.approx(0, abs=1e-6)
    assert not market.exchanges["v3"]["note"]


def test_a_strategy_and_an_oracle_do_not_see_a_recorded_swap_before_it_happens(tmp_path):
    (file := tmp_path / "swaps.csv").write_text("date,price\n2025-01-01,95\n2025-01-02,99\n")
    town = Town()
    coin = town.alice.deploy(
        Stable(btc=town.btc, oracle=town.olga, least=1), name="DAI", decimals=6
    )
    town.sim.mint(coin, "950_000 DAI", to=town.alice)
    pair = Pair(token0=town.btc, token1=coin, keeper=town.alice)
    pool = town.alice.deploy(pair, amount0="1 BTC", amount1="95_000 DAI")
    market = grail.Market(pool, file, traders="recorded", oracle=town.olga)
    town.alice.transfer(coin, "9_000 DAI", "market-traders")
    seen = []
    market.on_step(lambda step: seen.append((step.price, step.time.day, *coin.metrics().values())))
    market.run()
    assert seen == [pytest.approx((95_000, 1, 95_000 * 10**6))]
    assert [*coin.metrics().values()] == [99_000 * 10**6]


def test_a_pool_that_cannot_follow_the_recorded_price_ends_the_run():
    class Narrow(PoolV3):
        def _add_liquidity(self, tx, position, liquidity, maximum):
            tx.require(self.deposits[position].lower > 0, "too wide a range")
            super()._add_liquidity(tx, position, liquidity, maximum)

    pool = Town().deploy_v3(("1 BTC", 94_000, 96_000), app_class=Narrow)
    with pytest.raises(InvalidInput, match="too wide a range"):
        grail.Market(pool, [95, 99], traders="recorded").run()
