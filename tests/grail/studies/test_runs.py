"""`compare(.., runs=)` plays many markets, which depend on the seed alone."""

import pickle
import random
import statistics
import subprocess
import sys

import cloudpickle
import joblib
import matplotlib as mpl
import numpy as np
import pytest
import yaml

import grail
from grail.comparison.estimates import compute_t_quantile, estimate_mean
from grail.errors import InvalidInput

WALK = grail.random_walk(5, volatility=0.02, seed=3)


@pytest.fixture(scope="module")
def pools():
    alice = grail.simulate().wallet("alice")
    for name in "AB":
        alice.issue(10**15, name)
    return {
        name: alice.deploy(grail.Pool(asset_a="A", asset_b="B", fee=fee), a=10**10, b=10**10)
        for name, fee in (("low", 5), ("high", 30))
    }


@pytest.fixture(autouse=True)
def in_this_process():
    with joblib.parallel_config(n_jobs=1):
        yield


@pytest.mark.parametrize(("freedom", "t"), [(1, 12.706), (2, 4.303), (5, 2.571), (120, 1.980)])
def test_the_quantiles_are_those_of_the_tables(freedom, t):
    assert compute_t_quantile(freedom) == pytest.approx(t, abs=5e-4)


def test_the_intervals_of_small_samples_cover_the_mean_19_times_in_20():
    chance = random.Random(0)
    found = [estimate_mean([chance.gauss(7, 2) for _ in range(4)]) for _ in range(4_000)]
    assert sum(each.low < 7 < each.high for each in found) == pytest.approx(3_800, abs=45)


def test_the_runs_differ_and_their_means_are_paired(pools):
    result = pickle.loads(pickle.dumps(grail.compare(pools, WALK, runs=12)))
    assert isinstance(result, grail.Comparisons)
    last = result.to_frame().pivot_table(index="run", columns="exchange")
    assert last.market.low.nunique() == 12
    assert [*last.market.low] == [*last.market.high]
    assert last.result.low[0] == grail.compare(pools, WALK).measured["low"]["result"][-1]
    assert result.mean("low", "fees").mean == pytest.approx(last.fees.low.mean())
    paired, gaps = result.difference("high", "low"), last.result.high - last.result.low
    half = 2.201 * statistics.stdev(gaps) / 12**0.5
    assert paired == pytest.approx((gaps.mean(), gaps.mean() - half, gaps.mean() + half), rel=1e-4)
    assert f"{100 * paired.mean:.3f}" in str(result).splitlines()[-1]
    mpl.use("agg")
    axes = result.plot()
    band = axes[0, 0].collections[1].get_paths()[0].vertices
    assert {y for x, y in band if x == 5} == {paired.low, paired.high}
    sys.modules["matplotlib.pyplot"].close("all")
    with pytest.raises(InvalidInput, match="high"):
        result.mean("hihg")


def test_a_measure_can_be_named_by_its_printed_heading(pools):
    study = grail.compare(pools, WALK, runs=2)
    full_name = "impermanent loss"
    assert study.mean("low", "IL") == study.mean("low", full_name)
    assert study.difference("high", "low", "IL") == study.difference("high", "low", full_name)


def test_the_seed_decides(pools):
    same, again, other, fresh, fresher = (
        grail.compare(pools, WALK, runs=2, seed=seed) for seed in (0, 0, 1, None, None)
    )
    assert same == again != other != fresh != fresher


def test_fixed_prices_meet_other_traders_and_a_function_makes_other_prices(pools):
    edited = grail.random_walk(5)
    edited[-1] = 2
    last = grail.compare(pools, edited, runs=3, traders=grail.Traders(per_step=3)).to_frame()
    assert [*last.market] == pytest.approx([2] * 6)
    assert last.volume.nunique() == 6
    made = grail.compare(pools, lambda seed: np.random.default_rng(seed).uniform(1, 2, 3), runs=3)
    assert made.to_frame().market.nunique() == 3


@pytest.mark.parametrize(
    "given",
    [{"runs": 1}, {"runs": 10**6}, {"runs": 2.5}, {"runs": 2, "prices": [1, 2], "traders": None}],
)
def test_runs_that_tell_nothing_are_refused(pools, given):
    with pytest.raises(InvalidInput, match="runs"):
        grail.compare(pools, **given)


ELSEWHERE = """
import distributed, joblib, grail

class Own(grail.Pool):
    def _fee(self, amount):
        return amount * self.fee // 10_000

    trades = grail.Trades("asset_a", "asset_b", "swap", fee="_fee")

if __name__ == "__main__":
    alice = grail.simulate().wallet("alice")
    for name in "AB":
        alice.issue(10**15, name)
    app = alice.deploy(Own(asset_a="A", asset_b="B", fee=30), a=10**10, b=10**10)
    play = lambda: grail.compare([app], grail.random_walk(5), runs=4)
    with joblib.parallel_config(n_jobs=1):
        here = play()
    assert play() == here
    with joblib.parallel_config("multiprocessing", n_jobs=2):
        assert play() == here
    cluster = distributed.LocalCluster(1, host="127.0.0.1", dashboard_address=None)
    with cluster, distributed.Client(cluster) as client, joblib.parallel_config("dask"):
        assert play() == here
        assert all(client.run(lambda dask_worker: dask_worker.state.executed_count).values())
"""


def test_all_cores_and_a_dask_cluster_give_the_same_result(tmp_path):
    (tmp_path / "study.py").write_text(ELSEWHERE)
    subprocess.run([sys.executable, "study.py"], cwd=tmp_path, check=True, timeout=180)


def test_numbers_and_texts_keep_their_walks():
    assert grail.random_walk(2)[-1] == pytest.approx(1.007015682446564, rel=1e-12)
    assert grail.random_walk(2, seed="a")[-1] == pytest.approx(0.993152580055074, rel=1e-12)
    assert grail.random_walk(2, seed=np.int64(0)) == grail.random_walk(2)


def test_a_walk_is_saved_as_a_list():
    assert yaml.safe_load(yaml.safe_dump(WALK)) == WALK


@pytest.mark.parametrize("make", [np.random.default_rng, np.random.RandomState, random.Random])
def test_none_is_fresh_and_a_generator_is_drawn_from(make):
    for draw in (lambda seed: grail.random_walk(2, seed=seed), lambda s: grail.Traders(seed=s)):
        generator = make(1)
        assert draw(make(1)) == draw(generator) != draw(generator) != draw(make(2))
        assert draw(None) != draw(None)
    traders = grail.Traders(per_step=9, seed=None)
    assert next(traders.orders()) == next(traders.orders())
    with pytest.raises(InvalidInput, match="seed"):
        grail.random_walk(seed=object())


def test_prices_from_an_own_generator_do_not_depend_on_the_workers(pools, monkeypatch):
    def study():
        chance = random.Random(1)
        return grail.compare(pools, lambda _: [1, chance.uniform(1, 2)], runs=3, traders=None)

    def as_a_worker_gets_it(play):
        return lambda *given: pickle.loads(cloudpickle.dumps((play, given, {})))

    here = study()
    monkeypatch.setattr(joblib, "delayed", as_a_worker_gets_it)
    assert study() == here
    assert here.to_frame().market.nunique() == 3


def test_runs_with_equal_prices_get_a_warning(pools):
    with pytest.warns(UserWarning, match="2 of 3 runs"):
        grail.compare(pools, lambda _: [1, 1.1], runs=3)


def test_the_table_doubts_the_intervals_of_few_runs(pools):
    few = grail.compare(pools, grail.random_walk(1), runs=2)
    many = grail.Comparisons({"low": few.measured["low"] * 50}, few.steps, few.tokens)
    assert ["few runs" in str(each) for each in (few, many)] == [True, False]
