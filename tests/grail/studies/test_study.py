"""`grail.study` pairs its settings, hides no run, and gives one result on any workers."""

import itertools
import math
import os
import pickle
import random
import re
import statistics
import sys
import time
import tracemalloc

import joblib
import matplotlib as mpl
import numpy as np
import pytest
from scenarios.trading_town import Town

import grail
from grail.calls.user_warnings import ModelWarning, warn
from grail.errors import InvalidInput

WALK = grail.random_walk(5, volatility=0.1)
LIMITS = {"limit": [0.9, 0.8]}


@pytest.fixture(autouse=True)
def in_this_process():
    with joblib.parallel_config(n_jobs=1):
        yield


def fall(_sim, prices, rng, limit=0.9):
    return {"crash": min(prices) < limit, "loss": 1 - prices[-1], "draw": rng.random()}


def list_draws(runs):
    return [*grail.study(fall, WALK, runs=runs).to_frame().draw]


@pytest.mark.parametrize(
    "prices",
    [WALK, grail.resample(grail.random_walk(99), 5, block=2), lambda seed: [1, 1 + seed % 997]],
)
def test_a_run_depends_neither_on_the_grid_nor_on_the_number_of_runs(prices):
    frame = grail.study(fall, prices, vary=LIMITS, runs=8).to_frame().set_index(["limit", "run"])
    assert frame.loc[0.9][["loss", "draw"]].equals(frame.loc[0.8][["loss", "draw"]])
    assert frame.loss.nunique() == frame.draw.nunique() == 8
    fewer = grail.study(fall, prices, vary=[{"limit": 0.8}], runs=3).to_frame()
    assert [*fewer.loss, *fewer.draw] == [*frame.loc[0.8].loss[:3], *frame.loc[0.8].draw[:3]]
    other = grail.study(fall, prices, runs=3, seed=1).to_frame()
    assert not {*other.loss, *other.draw} & {*fewer.loss, *fewer.draw}


def test_a_study_and_a_comparison_have_the_same_paths():
    pool = Town().deploy_v2()
    compared = grail.compare([pool], WALK, runs=3, seed=4, traders=None).to_frame()
    studied = grail.study(fall, WALK, runs=3, seed=4).to_frame()
    assert [*(1 - compared.market / 950)] == pytest.approx([*studied.loss])


def test_a_study_draws_the_paths_of_all_tokens_anew():
    def play(_sim, prices, _rng):
        return {"A": prices["A"].pop(), "B": prices["B"].pop(), "steps": len(prices["B"])}

    walks = grail.random_walk(5, volatility={"A": 0.1, "B": 0.1}, correlation=0.5)
    study = grail.study(play, walks, runs=4)
    assert [*study.to_frame()[["A", "B"]].nunique()] == [4, 4]
    study.reopen(None, 1, step=2)
    with pytest.raises(InvalidInput, match="1 to 5"):
        study.reopen(None, 1, step=6)

    frame = grail.study(play, {"A": WALK, "B": [1.0] * 6}, runs=4).to_frame()
    assert (frame.A.nunique(), {*frame.B}, {*frame.steps}) == (4, {1}, {5})


def test_a_comparison_rejects_several_paths(town):
    with pytest.raises(InvalidInput, match="one pair"):
        grail.compare([town.pool], {"zkBTC": WALK, "ETH": WALK})


def test_the_table_counts_every_model_warning():
    def play(_sim, _prices, rng, limit):
        for agent in "abcde" * (limit == 0.8):
            warn(UserWarning(f"noise of {agent}"))
            warn(ModelWarning(f"{agent} has no funds"))
        return {"draw": rng.random()}

    with pytest.warns(UserWarning, match="3 of 6 runs"):
        study = grail.study(play, WALK, vary=LIMITS, runs=3)
    table = str(pickle.loads(pickle.dumps(study)))
    for agent in "abcde":
        assert f"3 of 6 runs (3 with limit=0.8): {agent} has no funds" in table


def test_the_estimates_are_those_of_the_rows():
    study = grail.study(fall, WALK, vary={"limit": np.array([0.9, 0.8, 0])}, runs=100)
    frame = study.to_frame().set_index("limit")
    losses = sorted(frame.loss[0.9])
    mean, _, high = study.mean(0.9, "loss")
    assert mean == pytest.approx(statistics.mean(losses))
    assert high - mean == pytest.approx(1.98422 * statistics.stdev(losses) / 10, rel=1e-5)
    assert study.mean({"limit": 0}, "crash") == pytest.approx((0, 0, 0.03699), abs=1e-5)
    assert study.quantile(0.9, "loss") == (losses[94], losses[89], losses[99])
    change, low, high = study.difference(0.8, 0.9, "crash")
    assert low < change == pytest.approx(frame.crash[0.8].mean() - frame.crash[0.9].mean())
    assert change < high < 0


def test_no_loss_in_any_run_is_not_a_mean_of_exactly_zero():
    study = grail.study(lambda *_: {"debt": 0.0, "insolvent": False}, WALK, runs=30)
    assert math.isnan(study.mean(None, "debt").high)
    assert study.mean(None, "insolvent").high > 0.1
    assert study.quantile(None, "debt").high == math.inf
    assert "0 (? to ?)" in str(study)


@pytest.mark.parametrize("gap", ["error", "none", "absent"])
def test_a_run_without_a_value_is_neither_hidden_nor_zero(gap):
    bad_draws = list_draws(40)[::4]  # among them is the very first run

    def play(_sim, _prices, rng):
        if (draw := rng.random()) not in bad_draws:
            return {"insolvent": False, "loss": 1 + draw, "other": 1}
        if gap == "error":
            raise ValueError("the pool cannot pay")
        return {"other": 1} | dict.fromkeys(["insolvent", "loss"] * (gap == "none"))

    with pytest.warns(UserWarning, match="10 of 40"):
        study = grail.study(play, WALK, runs=40)
    assert "10 of 40" in str(study)
    frame = study.to_frame()
    assert frame.loss.isna().sum() == 10
    assert len(frame[~frame.insolvent]) == 30
    assert study.mean(None, "insolvent").high > 10 / 40
    mean, low, _ = study.mean(None, "loss")
    assert mean == pytest.approx(frame.loss.mean())
    assert math.isnan(low)
    assert study.quantile(None, "loss", 0.8).high == math.inf
    if gap == "error":
        assert "the pool cannot pay" in frame.error[4]
        assert all("10 failed" in row[1] for row in study._rows())
        with pytest.raises(ValueError, match="cannot pay"):
            study.reopen(None, 4)


def test_the_table_has_the_digits_of_a_narrow_interval():
    study = grail.study(lambda _, prices, _rng: {"peg": 1 + prices[-1] / 1_000}, WALK, runs=30)
    mean, low, high = map(float, re.findall(r"[\d.]+", study._rows()[0][2]))
    assert (mean, low, high) == pytest.approx(study.mean(None, "peg"), abs=(high - low) / 10)
    assert low < mean < high


def test_an_error_in_all_first_runs_has_its_own_traceback():
    with pytest.raises(ZeroDivisionError):
        grail.study(lambda *_: 1 / 0, WALK)


def test_an_interrupt_keeps_the_runs_that_all_settings_have_finished():
    whole = grail.study(fall, WALK, vary=LIMITS, runs=10).to_frame()

    def interrupt(sim, prices, rng, limit):
        measures = fall(sim, prices, rng, limit)
        if (measures["draw"], limit) == (whole.draw[5], 0.8):
            raise KeyboardInterrupt
        return measures

    with pytest.warns(UserWarning, match="5 of 10"):
        study = grail.study(interrupt, WALK, vary=LIMITS, runs=10)
    assert study.to_frame().equals(whole[whole.run < 5].reset_index(drop=True))
    assert "5 of 10" in str(study)


def test_workers_change_nothing_and_a_dead_one_keeps_the_finished_runs():
    whole = grail.study(fall, WALK, runs=40).to_frame()
    fatal_draw = float(whole.draw[39])

    def die(sim, prices, rng):
        measures = fall(sim, prices, rng)
        if measures["draw"] == fatal_draw:
            time.sleep(1)  # the other worker's results arrive meanwhile
            os._exit(1)
        return measures

    with joblib.parallel_config(n_jobs=2):
        assert grail.study(fall, WALK, runs=40).to_frame().equals(whole)
        with pytest.warns(UserWarning, match="of 40 runs"):
            frame = grail.study(die, WALK, runs=40).to_frame()
    assert 0 < len(frame) < 40
    assert frame.equals(whole[: len(frame)])


def trade(sim, prices, _rng, fee_rate=2):
    pool = sim.app("Pair")
    compared = grail.compare([pool], prices).measured["Pair"]["volume"][-1]
    market = grail.Market(pool, prices, fee_rate=fee_rate).run()
    return {"orders": len(market.trades), "compared": compared, "price": pool.price_of("zkBTC")}


@pytest.fixture
def town():
    town = Town()
    town.pool = town.alice.deploy(
        grail.Pool(asset_a=town.btc, asset_b=town.usd, fee=5), a=10**9, b=10**12, name="Pair"
    )
    return town


def test_each_run_has_its_own_traders_and_the_start_stays_as_it_is(town):
    before = town.sim.height, town.pool.state, len(town.sim.wallets())
    study = grail.study(trade, [1.0] * 9, vary={"fee_rate": [0, 1]}, runs=3, sim=town.sim)
    frame = study.to_frame()
    assert frame.compared.nunique() == frame.price[:3].nunique() == 3
    assert {*frame.groupby("run").compared.nunique()} == {1}
    assert (town.sim.height, town.pool.state, len(town.sim.wallets())) == before


def test_a_function_that_uses_the_original_simulation_is_rejected(town):
    with pytest.raises(InvalidInput, match="own simulation"):
        grail.study(lambda *_: {"height": town.sim.mine()}, WALK, sim=town.sim)


def test_a_keeper_that_the_copies_would_lack_is_rejected(town):
    town.lp.keep().on_block(lambda: None)
    with pytest.raises(InvalidInput, match="keeper"):
        grail.study(fall, WALK, sim=town.sim)


def test_the_worst_run_reopens_as_an_ordinary_simulation(town):
    study = grail.study(trade, WALK, runs=3, sim=town.sim)
    town.sim.mine(50)
    sim = study.reopen(None, lowest="price")
    assert sim.app("Pair").price_of("zkBTC") == study.to_frame().price.min()
    assert study.reopen(None, lowest="price", step=2).height == sim.height - 3
    assert sim.study_run is None
    sim.wallet("lp").swap("Pair", town.btc, 10**6)


@pytest.mark.parametrize("step", [None, 2])
def test_a_run_that_reopens_with_other_figures_warns(step):
    factor = 1
    study = grail.study(lambda _, prices, _rng: {"x": factor * prices[-1]}, WALK, runs=2)
    factor = 2
    with pytest.warns(UserWarning, match="run 1"):
        study.reopen(None, 1, step=step)


def test_a_run_does_not_reopen_on_other_prices():
    rng = random.Random(0)
    study = grail.study(fall, lambda _: [1, 1 + rng.random()], runs=2)
    with pytest.raises(InvalidInput, match="prices"):
        study.reopen(None, 0)


def test_the_result_is_a_card_and_a_plot_and_survives_a_dump(tmp_path):
    study = grail.study(lambda *given, limit: fall(*given, limit), WALK, vary=LIMITS, runs=30)
    grail.dump(study, tmp_path / "study.pickle")
    for loaded in grail.load(tmp_path / "study.pickle"), pickle.loads(pickle.dumps(study)):
        assert isinstance(loaded, grail.Study)
        assert str(loaded) == str(study)
        assert loaded.to_frame().equals(study.to_frame())
        with pytest.raises(InvalidInput, match="function"):
            loaded.reopen(0.9, 0)
    assert "limit=0.8" in study._repr_html_()
    mpl.use("agg")
    crash, _, _ = study.plot()
    assert [*crash.lines[2].get_xdata()] == [*study.mean(0.8, "crash")[1:]]
    sys.modules["matplotlib.pyplot"].close("all")


def test_a_setting_is_named_by_its_value_or_by_enough_of_a_dict():
    def play(*_, cap, fee=0):
        return {"sum": (cap or 0) + fee}

    assert grail.study(play, WALK, vary={"cap": [3, None]}, runs=2).mean(None, "sum").mean == 0
    study = grail.study(play, WALK, vary=[{"cap": 1}, {"cap": 1, "fee": 2}], runs=2)
    assert study.difference({"fee": 2}, {"cap": 1}, "sum").mean == 2
    assert study.mean((1, 2), "sum").mean == 3
    for setting, measure in (None, "sum"), (7, "sum"), ({"fee": 2}, "sun"):
        with pytest.raises(InvalidInput):
            study.mean(setting, measure)


def test_an_array_and_a_float_with_a_rounding_error_name_their_settings():
    def play(*_, weights, cap):
        return {"sum": weights[0] + cap}

    grid = np.array([[0.5, 0.5], [0.8, 0.2]])
    caps = np.arange(0.1, 0.35, 0.1)
    study = grail.study(play, WALK, vary={"weights": grid, "cap": caps}, runs=2)
    assert "weights=[0.8, 0.2], cap=0.3 " in str(study)
    for setting in (grid[1], 0.3), {"weights": grid[1], "cap": caps[2]}, ([0.8, 0.2], 0.3):
        assert study.mean(setting, "sum").mean == pytest.approx(1.1)
    with pytest.raises(InvalidInput, match="0 settings"):
        study.mean((grid[1], 0.30001), "sum")


def test_the_table_names_settings_that_change_nothing():
    def play(_sim, prices, _rng, cap):
        return {"price": min(prices[-1], cap)}

    assert "run: cap=8; cap=9\n" in str(grail.study(play, WALK, vary={"cap": [0, 8, 9]}, runs=3))
    assert "same results" not in str(grail.study(play, WALK, vary={"cap": [0, 8]}, runs=3))


@pytest.mark.parametrize(("runs", "lines"), [(10, 2), (71, 1), (72, 0)])
def test_the_legend_explains_only_the_question_marks_that_the_table_has(runs, lines):
    assert (
        sum("?" in line for line in grail.study(fall, WALK, runs=runs)._title().split("\n"))
        == lines
    )


@pytest.mark.parametrize(
    ("function", "options"),
    [
        (lambda *_: {"x": random.random()}, {}),
        (lambda *_: None, {}),
        (lambda *_: {"x": "high"}, {}),
        (lambda *_: {"run": 1}, {}),
        (lambda *_, limit: {"limit": limit}, {"vary": LIMITS}),
        (fall, {"vary": {"limt": [1]}}),
        (fall, {"vary": {"limit": [1, 1]}}),
        (fall, {"vary": {"limit": []}}),
        (fall, {"vary": {"limit": 1}}),
        (fall, {"vary": {"limit": range(2_000)}}),
        (fall, {"vary": {"limit": itertools.count()}}),
        (fall, {"runs": 1}),
        (fall, {"sim": "start"}),
        ({"crash": True}, {}),
    ],
)
def test_mistakes_are_rejected(function, options):
    with pytest.raises(InvalidInput):
        grail.study(function, WALK, **{"runs": 3} | options)


def test_no_run_keeps_its_prices_or_its_simulation():
    def play(sim, prices, _rng):
        sim.ballast = bytes(100_000)
        return {"last": prices[-1]}

    def measure_peak(runs):
        tracemalloc.start()
        grail.study(play, lambda seed: [1.0] * 5_000 + [1 + seed / 2**31], runs=runs)
        _, peak = tracemalloc.get_traced_memory()
        tracemalloc.stop()
        return peak

    few = measure_peak(10)
    assert measure_peak(60) < few + 500_000
