"""`grail.Market` checks its input, keeps its results, and leaves an ordinary simulation."""

import pickle
import random
import sys

import matplotlib as mpl
import pandas as pd
import pytest
from scenarios.trading_town import DOLLARS, SATS, Town, list_filled, sum_results
from uniswap_v2 import Pair

import grail
from grail.errors import InvalidInput, NotOnThisNetwork
from grail.market.accounts import Accounts
from grail.market.positions import PositionBook


@pytest.fixture
def town():
    return Town()


def check_is_ordinary(town, pool):
    height, sats = town.sim.height, town.lp.balance().sats
    receipt = town.lp.swap(pool, town.btc, "0.01 BTC")
    assert (town.sim.height, town.lp.balance().sats) == (height + 1, sats)
    assert not town.sim.world.reference_prices
    with pytest.raises(NotOnThisNetwork):
        _ = receipt.fee


def test_a_step_is_one_block_and_then_the_simulation_is_ordinary_and_can_be_pickled(town):
    pool = town.deploy_v2()
    first_height = town.sim.height
    market = grail.Market(pool, grail.random_walk(5))
    heights = []
    town.olga.keep().on_block(lambda: heights.append(town.sim.height - first_height))
    copies = []

    @market.on_step
    def act(step):
        town.sim.wallet(f"wallet{step.number}")
        town.sim.faucet(town.lp, 1_000)
        town.lp.add_liquidity(pool, "0.1 BTC")
        copies.append(pickle.dumps(town.sim))

    market.run()
    assert heights == [1, 2, 3, 4, 5]
    assert town.sim.height == first_height + 5
    check_is_ordinary(town, pool)
    for data in copies[0], pickle.dumps(town.sim):
        copy = pickle.loads(data)
        sats = copy.wallet("lp").balance().sats
        copy.wallet("lp").pay(1_000, "alice")
        assert copy.wallet("lp").balance().sats == sats - 1_000


@pytest.mark.parametrize(
    ("mistake", "error"),
    [
        (lambda _sim, _market: 1 / 0, ZeroDivisionError),
        (lambda sim, _market: sim.mine(), InvalidInput),
        (lambda sim, _market: sim.travel(6), InvalidInput),
        (lambda sim, _market: sim.revert(sim.snapshot()), InvalidInput),
        (lambda _sim, market: market.run(), InvalidInput),
    ],
)
def test_an_error_in_a_step_is_raised_and_the_run_can_go_on(town, mistake, error):
    pool = town.deploy_v2()
    height = town.sim.height
    market = grail.Market(pool, grail.random_walk(6))
    market.on_step(lambda step: step.number == 4 and mistake(town.sim, market))
    with pytest.raises(error):
        market.run()
    assert town.sim.height == height + 4
    assert market.exchanges[pool]["step"] == 4
    assert market.exchanges[pool]["trades"] == len(list_filled(market)) > 0
    check_is_ordinary(town, pool)
    assert market.run().exchanges[pool]["step"] == 6
    assert sum_results(market) == pytest.approx(0, abs=1e-6)


def test_an_interrupt_inside_a_transaction_loses_nothing_and_counts_nothing_twice(monkeypatch):
    def play(is_interrupted):
        town = Town()
        pool = town.deploy_v2()
        market = grail.Market(pool, [1, 1.02, 1.02], traders=None).run(1)
        market.on_step(lambda _: town.lp.add_liquidity(pool, "1 BTC"))
        if is_interrupted:
            store = PositionBook.store

            def store_and_interrupt(book, totals):
                store(book, totals)
                if totals:
                    monkeypatch.undo()
                    raise KeyboardInterrupt

            monkeypatch.setattr(PositionBook, "store", store_and_interrupt)
            with pytest.raises(KeyboardInterrupt):
                market.run()
        else:
            market.run()
        return [str(table) for table in (market.exchanges, market.wallets, market.positions)]

    assert play(is_interrupted=True) == play(is_interrupted=False)


@pytest.mark.parametrize(
    ("owner", "name"),
    [
        (PositionBook, "copy"),  # at the start of a run
        (Accounts, "issue_statement"),
        (Accounts, "pause"),  # at its end
        (random.Random, "lognormvariate"),  # while the traders choose their orders
    ],
)
def test_after_an_interrupt_the_run_goes_on_with_right_results(town, monkeypatch, owner, name):
    pool = town.deploy_v2()
    market = grail.Market(pool, [1, 1.02, 1.04, 1.06], traders=grail.Traders(per_step=5))

    def interrupt(*_):
        monkeypatch.undo()
        raise KeyboardInterrupt

    monkeypatch.setattr(owner, name, interrupt)
    with pytest.raises(KeyboardInterrupt):
        market.run(1)
    market.run()
    assert any(trade.step == 3 for trade in market.trades if trade.role == "order")
    assert market.wallets["lp"]["result"] == 0
    result = market.exchanges[pool]["result"]
    assert market.wallets["alice"]["result"] == pytest.approx(result, abs=0.01)
    assert market.positions["alice in Pair"]["result"] == pytest.approx(result, abs=0.01)
    assert sum_results(market) == pytest.approx(0, abs=1e-6)


def test_a_market_goes_on_only_after_a_revert_that_keeps_its_steps(town):
    market = grail.Market(town.deploy_v2(), [1, 1.02, 1.04, 1.06])
    start = town.sim.snapshot()
    market.run(1)
    town.sim.revert(town.sim.snapshot())
    results = str(market.run(1).exchanges)
    town.sim.revert(start)
    with pytest.raises(InvalidInput, match="step 2"):
        market.run()
    assert str(market.exchanges) == results


def test_calls_inside_an_undo_leave_no_trace(town):
    pool = town.deploy_v2()
    market = grail.Market(pool, [1, 1], traders=None)

    @market.on_step
    def rehearse(_step):
        with town.sim.undo():
            town.lp.swap(pool, town.btc, "0.1 BTC")
        assert market.wallets["lp"]["result"] == 0

    assert not market.run().trades


@pytest.mark.parametrize("is_notebook", [True, False])
def test_only_a_cell_that_runs_again_replaces_its_function(town, is_notebook, monkeypatch):
    market = grail.Market(town.deploy_v2(), [1, 1], traders=None)
    calls = []
    monkeypatch.setattr("grail.display.notebook.get_ipython_shell", lambda: is_notebook or None)
    for number in range(2):
        exec(
            f"@market.on_step\ndef cell(step): calls.append('cell {number}')",
            {"market": market, "calls": calls, "__name__": "__main__"},
        )

        @market.on_step
        def local(_step, number=number):
            calls.append(f"local {number}")

    monkeypatch.undo()
    market.run()
    assert sorted(calls) == ["cell 0", "cell 1", "local 0", "local 1"][is_notebook:]


def test_results_are_cards_frames_and_plots(town):
    name = "_$a^$<script>"
    prices = pd.Series([5, 5.1, 4.9], pd.date_range("2024-01-01", periods=3))
    market = grail.Market({name: town.deploy_v2()}, prices)
    steps = []
    market.on_step(steps.append)
    assert name in repr(market)
    market.run()
    assert [(step.number, step.time.day) for step in steps] == [(1, 2), (2, 3)]
    assert steps[0].price == pytest.approx(96_900)
    exchanges, trades = pickle.loads(pickle.dumps((market.exchanges, market.trades)))
    frame = exchanges.to_frame()
    assert [*frame.time.dt.day] == [1, 2, 3]
    assert f"{frame.fees.iloc[-1]:,.2f}" in str(exchanges)
    assert [*trades.to_frame().base] == [trade.base for trade in market.trades]
    for result in market, market.wallets, market.positions, trades:
        assert "$a^$&lt;script&gt;" in result._repr_html_()
    mpl.use("agg")
    axes = exchanges.plot("fees")
    axes.figure.canvas.draw()
    assert [*axes.lines[0].get_ydata()] == [*frame.fees]
    assert len(axes.get_legend().get_texts()) == 1
    sys.modules["matplotlib.pyplot"].close("all")


def test_the_results_keep_about_fifty_steps_however_often_a_run_pauses(town):
    market = grail.Market(town.deploy_v2(), [1] * 102, traders=None)
    for _ in range(101):
        market.run(1)
    assert [*market.exchanges.to_frame().step] == [*range(0, 101, 3), 101]


def test_the_other_token_can_be_priced_and_the_title_names_the_unit(town):
    pool = town.deploy_v2()
    market = grail.Market(pool, [1, 1.1], token="USD", traders=None).run()
    assert pool.price_of("zkBTC") == pytest.approx(95_000 / 1.1, rel=0.004)
    assert market.wallets["alice"]["value"] == pytest.approx(
        200 + 1 + 88e6 * 1.1 / 95_000, rel=1e-3
    )
    assert "values in BTC" in str(market.wallets)


def test_a_pair_without_bitcoin_needs_its_price_for_miners_fees(town):
    eth = town.alice.issue("1_000 ETH", "ETH", decimals=9).token
    pair = Pair(token0=eth, token1=town.usd, keeper=town.alice)
    pool = town.alice.deploy(pair, amount0="100 ETH", amount1="200_000 USD")
    with pytest.raises(InvalidInput) as error:
        grail.Market(pool, [1, 1.1])
    assert "btc_price=" in error.value.hint
    market = grail.Market(pool, [1, 1.1], traders=None, btc_price=50_000).run()
    [trade] = market.trades
    assert market.exchanges[pool]["miners_fees"] == pytest.approx(trade.miners_fee * 50_000 / 1e8)


def deploy_mispriced(town):
    pair = Pair(token0=town.btc, token1=town.usd, keeper=town.alice)
    return town.alice.deploy(pair, amount0=SATS, amount1=2 * DOLLARS)


@pytest.mark.parametrize(
    ("make", "fact"),
    [
        (lambda _, pool: grail.Market({"a": pool, "b": pool}), "same"),
        (lambda _, pool: grail.Market({"a": pool, "b": Town().deploy_v2()}), "simulations"),
        (lambda town, pool: grail.Market({"a": pool, "b": deploy_mispriced(town)}), "190000"),
        (lambda town, _: grail.Market(town.deploy_v3()), "empty"),
        (lambda _, pool: grail.Market({"a\x1b[31m": pool}), "x1b"),
        (lambda _, pool: grail.Market({"=1+1": pool}), "formula"),
        (lambda _, pool: grail.compare({"-1+A2": pool}), "formula"),
        (lambda _, pool: grail.Market({"-10 %": pool}, lambda: [1, 1]), "seed"),
        (lambda _, pool: grail.compare({-1: pool}, lambda: [1, 1]), "seed"),
        (lambda _, pool: grail.compare([pool], [1, 1], on_step=lambda _sim: None), "price"),
        (lambda _, pool: grail.Market(pool).on_step(lambda: None), "(step)"),
        (lambda _, pool: grail.Market(pool, traders="record"), "record"),
        (lambda _, pool: grail.Market(pool, traders="recorded"), "prices"),
        (lambda _, pool: grail.Market(pool, fee_rate=-1), "-1"),
        (lambda _, pool: grail.Market(pool, lag=1), "oracle"),
        (lambda _, pool: grail.Market(pool, oracle="olga"), "wallet"),
        (lambda _, pool: grail.Market(pool, btc_price=5), "btc_price"),
        (lambda _, pool: grail.Market(pool, [1, 1]).run(2), "2"),
        (lambda _, pool: grail.Market(pool, [1, 1]).run().run(), "1"),
        (lambda _, pool: grail.Market(pool).exchanges, "results"),
        (lambda _, pool: grail.Market(pool).on_step(5), "5"),
        (lambda _, pool: grail.Market(pool, [1, 1]).run().wallets["alise"], "alise"),
        (lambda _, pool: grail.Market(pool, [1, 1]).run().wallets.plot("volume"), "volume"),
        (lambda _, pool: pickle.dumps(grail.Market(pool)), "pickle"),
    ],
)
def test_invalid_input_is_rejected(town, make, fact):
    with pytest.raises(InvalidInput) as error:
        make(town, town.deploy_v2())
    assert fact in str(error.value)
