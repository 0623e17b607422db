"""One market plays several pairs on one clock, and no figure ignores a token."""

import hashlib
import math
import pickle

import pytest
from scenarios.lending_town import LendingTown
from scenarios.trading_town import sum_results
from uniswap_v2 import Pair

import grail
from grail.errors import InvalidInput, NotOnThisNetwork

FLAT = [1, 1]
BOTH = {"ETH": FLAT, "GOLD": FLAT}
MOVES = {"ETH": [1, 0.9, 0.64], "GOLD": [5, 6, 7.2]}


@pytest.mark.parametrize("is_dict", [False, True])
def test_one_pair_gives_the_trades_of_release_0_16(is_dict):
    sim = grail.simulate()
    alice = sim.wallet("alice")
    usd = alice.issue("9_000_000 USD", "USD", decimals=6).token
    sim.mint(sim.zkbtc, "50 BTC", to=alice)
    pair = Pair(token0=sim.zkbtc, token1=usd, keeper=alice)
    v2 = alice.deploy(pair, amount0="10 BTC", amount1="950_000 USD")
    pool = alice.deploy(
        grail.Pool(asset_a=usd, asset_b=sim.zkbtc, fee=5), a=475 * 10**9, b=5 * 10**8
    )
    walk = grail.random_walk(30, volatility=0.004, drift=0.001, jumps=0.2, seed=7)
    traders = grail.Traders(per_step=2, seed=3)

    prices = {"zkBTC": walk} if is_dict else walk
    market = grail.Market({"v2": v2, "pool": pool}, prices, traders=traders, fee_rate=5).run()

    trades = repr([*map(tuple, market.trades)])
    assert hashlib.sha256(trades.encode()).hexdigest().startswith("c4985e4979a07689")


def test_all_pairs_follow_their_paths_in_one_block_a_step():
    town = LendingTown()
    town.pools.append(town.deploy_pool("GE", "GOLD", "ETH", 1_000_000, fee=1))
    height = town.sim.height

    market = town.make_market(MOVES, fee_rate=2, btc_price=90_000).run()

    assert town.sim.height == height + 2
    assert market.prices == pytest.approx({"ETH": 1_280, "GOLD": 72, "USD": 1})
    assert town.app.metrics()["price ETH"] == pytest.approx(1_280e5)
    assert town.app.metrics()["price GOLD"] == pytest.approx(72e6)
    for name, (x, y) in {"PE": (0.64, 1), "PG": (1.44, 1), "GE": (0.64, 1.44)}.items():
        loss = 1e6 * (2 * math.sqrt(x * y) - x - y)  # of a constant product without fees
        row = market.positions[f"alice in {name}"]
        assert row["impermanent_loss"] == pytest.approx(loss, rel=0.002)
    assert sum_results(market) == pytest.approx(0, abs=1e-3)


def test_each_pair_has_its_own_traders_and_the_oracle_lags_for_each_token():
    town = LendingTown()
    market = town.make_market(MOVES, traders=grail.Traders(per_step=6, tolerance=1), lag=1).run()

    assert town.app.metrics()["price ETH"] == pytest.approx(1_800e5)
    assert town.app.metrics()["price GOLD"] == pytest.approx(60e6)
    orders = [trade for trade in market.trades if trade.role == "order"]
    eth_sides, gold_sides = (
        [trade.base > 0 for trade in orders if trade.exchange == name] for name in ("PE", "PG")
    )
    assert eth_sides != gold_sides
    assert market.exchanges["PE"]["share"] == market.exchanges["PG"]["share"] == 1
    table = str(pickle.loads(pickle.dumps(market.trades)))
    assert " ETH" in table
    assert " GOLD" in table


def test_a_first_price_comes_from_a_chain_of_pools_or_from_start():
    town = LendingTown()
    cross = town.deploy_pool("GE", "GOLD", "ETH", 1_000_000)
    expected = pytest.approx({"ETH": 2_000, "GOLD": 50, "USD": 1}, rel=1e-4)
    assert town.make_market(BOTH, [cross, town.pools[0]]).prices == expected
    assert town.make_market(BOTH, town.pools[0], start="40 GOLD per ETH").prices == expected
    start = ["2000 USD per ETH", "50 USD per GOLD"]
    assert town.make_market(BOTH, town.sim, start=start).prices == expected


def test_bitcoin_counts_in_one_unit_beside_tokens_with_and_without_decimals():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    sim.mint(sim.zkbtc, "2 BTC", to=alice)
    pools = []
    for name, decimals in ("BAR", 0), ("OIL", 3):
        token = alice.issue(10**12, name, decimals=decimals).token
        pool = grail.Pool(asset_a=token, asset_b=sim.zkbtc, fee=30)
        pools.append(alice.deploy(pool, a=10 ** (6 + decimals), b=10**8, name=f"P{name}"))
    market = grail.Market(pools, {"BAR": FLAT, "OIL": FLAT})
    assert market.prices == pytest.approx({"BAR": 1e-6, "OIL": 1e-6, "zkBTC": 1}, rel=1e-3)


def test_a_value_with_a_token_without_a_price_is_unknown():
    town = LendingTown(("GOLD", 400, 17_000))
    market = town.make_market([1, 0.9], town.pools[0]).run()
    assert "GOLD" in market.wallets["bob"]["note"]
    assert math.isnan(market.wallets["bob"]["value"])
    assert market.wallets["olga"]["value"] == 0  # she has only sats

    market = town.make_market({"ETH": FLAT, "GOLD": [1, 0.9]}).run()
    assert market.wallets["bob"]["value"] == pytest.approx(18_000, rel=1e-4)


def test_a_market_cannot_go_on_after_another_one_has_played():
    town = LendingTown()
    first = town.make_market([1, 1, 1, 1], town.pools[0]).run(1)
    town.sim.mine()
    first.run(1)
    before_second = town.sim.snapshot()
    town.make_market(FLAT, town.pools[0]).run()
    town.sim.revert(town.sim.snapshot())
    height = town.sim.height

    with pytest.raises(InvalidInput, match="another market"):
        first.run()

    assert town.sim.height == height
    town.sim.revert(before_second)
    assert first.run().exchanges["PE"]["step"] == 3


def test_a_study_counts_all_that_its_markets_could_not_model():
    town = LendingTown(("GOLD", 400, 17_000))

    def play(sim, prices, _rng):
        app, pool, olga = sim.app("LEND"), sim.app("PE"), sim.wallet("olga")
        options = {"oracle": olga, "fee_rate": 0, "traders": None}
        market = grail.Market(pool, prices, start="50 USD per GOLD", **options)

        @market.on_step
        def fill_block(_step):
            for _ in range(24):
                sim.wallet("alice").swap(pool, "USD", "1 USD")

        market.add_liquidator(app, app.liquidate).run()
        without_gold = grail.Market(pool, FLAT, **options).run()
        return {"value": without_gold.wallets["alice"]["value"]}

    prices = {"ETH": [1, 0.9], "GOLD": [1, 0.9]}
    with pytest.warns(UserWarning, match="study"):
        study = grail.study(play, prices, runs=2, sim=town.sim, progress=False)

    for fact in "PE has kept an old", "GOLD without price impact", "signed price of GOLD", "NaN":
        assert fact in str(study)


def test_only_a_simulation_plays_several_paths_and_has_a_liquidator():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        usd, eth, _ = (alice.issue(10**12, name).token for name in ("USD", "ETH", "GOLD"))
        pool = alice.deploy(grail.Pool(asset_a=eth, asset_b=usd, fee=30), a=10**9, b=10**9)
        with pytest.raises(NotOnThisNetwork, match="2 paths"):
            grail.Market(pool, BOTH, fee_rate=0)
        market = grail.Market(pool, {"ETH": FLAT}, fee_rate=0)
        assert market.prices == pytest.approx({"ETH": 1, "USD": 1}, rel=1e-4)
        with pytest.raises(NotOnThisNetwork):
            market.add_liquidator(pool, print)


@pytest.fixture(scope="module")
def unchanged_town():
    return LendingTown()


@pytest.mark.parametrize(
    ("prices", "pool_count", "options", "fact"),
    [
        ({"ETH": FLAT}, 2, {}, "GOLD"),
        ({"ETH": FLAT, "GOLDD": FLAT}, 2, {}, "GOLDD"),
        ({"ETH": FLAT, "GOLD": [1, 1, 1]}, 2, {}, "3 of GOLD"),
        (BOTH | {"USD": FLAT}, 2, {}, "unit of account"),
        (BOTH, 1, {}, "GOLD"),
        (BOTH, 2, {"start": "60 USD per GOLD"}, "PG"),
        (BOTH, 1, {"start": ["50 USD per GOLD", "9 USD per GOLD"]}, "contradicts"),
        (BOTH, 1, {"start": [50]}, "50"),
        (BOTH, 2, {"traders": "recorded"}, "recorded"),
        (BOTH, 2, {"token": "ETH"}, "token"),
        (BOTH, 2, {"column": "close"}, "read_prices"),
        (FLAT, 2, {}, "dict"),
    ],
)
def test_invalid_paths_are_rejected(unchanged_town, prices, pool_count, options, fact):
    with pytest.raises(InvalidInput) as error:
        unchanged_town.make_market(prices, unchanged_town.pools[:pool_count], **options)
    assert fact in f"{error.value} {error.value.hint}"


def test_an_exchange_of_three_tokens_takes_only_one_path():
    class Basket(grail.PooledApp):
        tokens: list[grail.Token] = [...] * 3
        trades = grail.Trades("tokens", "exchange")

        def start(self, tx):
            for token in self.tokens:
                tx.pay_in(token, 10**12)

        @grail.action
        def exchange(self, tx, give: grail.Token, get: grail.Token, amount: grail.U64):
            tx.pay_out(get, self.holds(get) * amount // (self.holds(give) + amount))
            tx.pay_in(give, amount)

    basket = LendingTown().alice.deploy(Basket(tokens=["ETH", "USD", "GOLD"]))
    with pytest.raises(InvalidInput, match="two tokens"):
        grail.Market(basket, BOTH, fee_rate=0)
    assert grail.Market(basket, [1, 1.1], traders=None, fee_rate=0).run().trades


def test_a_table_says_which_token_each_source_of_prices_is_for(tmp_path):
    files = {"ETH": tmp_path / "a.csv", "GOLD": tmp_path / "b.csv"}
    for path, column in zip(files.values(), ("Close", "Price"), strict=True):
        path.write_text(f"Date,{column}\n2025-03-01,100\n2025-03-02,101\n")

    table = str(LendingTown().make_market(files).run().wallets)

    assert "ETH: Close" in table
    assert "GOLD: Price" in table
