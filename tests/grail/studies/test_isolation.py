"""A run shares nothing with another run, or with the user's own simulation."""

import os
import threading
from dataclasses import dataclass
from enum import Enum

import joblib
import pytest

import grail
from grail.errors import InvalidInput

WALK = grail.random_walk(5, volatility=0.1)


@pytest.fixture(autouse=True)
def in_this_process():
    with joblib.parallel_config(n_jobs=1):
        yield


@pytest.fixture(params=[1, 2])
def workers(request):
    with joblib.parallel_config(n_jobs=request.param):
        yield


@pytest.fixture
def start():
    sim = grail.simulate()
    alice, _ = sim.wallet("alice"), sim.wallet("bob")
    usd, gold = (alice.issue(10**12, name).token for name in ("USD", "GOLD"))
    for name, fee in ("CHEAP", 5), ("DEAR", 100):
        alice.deploy(grail.Pool(asset_a=usd, asset_b=gold, fee=fee), a=10**9, b=10**9, name=name)
    return sim


@dataclass
class Counter:
    count: int = 0

    def __call__(self):
        self.count += 1
        return self.count


def make_counter():
    count = 0

    def count_up():
        nonlocal count
        count += 1
        return count

    return count_up


@pytest.mark.usefixtures("workers")
def test_each_run_finds_a_strategy_as_the_user_wrote_it():
    counters = [Counter(), make_counter(), Counter().__call__]
    study = grail.study(
        lambda *_, counter: {"n": counter()}, WALK, vary={"counter": counters}, runs=4
    )
    assert {*study.to_frame().n} == {1}
    assert [counter() for counter in counters] == [1, 1, 1]


@pytest.mark.usefixtures("workers")
def test_classes_functions_and_enums_keep_their_identity():
    choices = [Counter, make_counter, Enum("Side", "LONG").LONG, object()]

    def play(*_, choice):
        return {"index": [choice is each for each in choices].index(True)}

    frame = grail.study(play, WALK, vary={"choice": choices}, runs=2).to_frame()
    assert [*frame["index"][::2]] == [0, 1, 2, 3]


@pytest.mark.usefixtures("workers")
def test_apps_and_wallets_of_a_setting_are_those_of_the_run(start):
    def play(sim, _prices, rng, pool, trader):
        amount = rng.randint(10**5, 10**6)
        trader.swap(pool, "USD", amount)
        gains = (app.state.holds["USD"] - 10**9 for app in (pool, sim.app(pool.name)))
        return {"is booked": {*gains} == {amount}}

    pools = [start.app("CHEAP"), start.app("DEAR")]
    vary = {"pool": pools, "trader": [start.wallet("alice")]}
    study = grail.study(play, WALK, vary=vary, runs=3, sim=start)
    assert study.mean({"pool": pools[0]}, "is booked").mean == 1
    assert study.mean(("DEAR", "alice"), "is booked").mean == 1
    assert "pool=CHEAP, trader=alice" in str(study)
    assert study.reopen({"pool": "DEAR"}, 1).app("DEAR").state.holds["USD"] > 10**9
    assert pools[1].state.holds["USD"] == 10**9


def test_a_design_of_an_app_is_a_setting(start):
    def play(sim, _prices, _rng, design):
        return {"fee": sim.wallet("alice").deploy(design, a=10**9, b=10**9).state.fee}

    usd, gold = map(start.token, ("USD", "GOLD"))
    designs = [grail.Pool(asset_a=usd, asset_b=gold, fee=fee) for fee in (7, 8)]
    study = grail.study(play, WALK, vary={"design": designs}, runs=2, sim=start)
    assert [study.mean(design, "fee").mean for design in designs] == [7, 8]


def test_another_simulation_in_a_setting_is_copied_for_each_run(start):
    height = start.height
    vary = {"wallet": [start.wallet("bob")]}
    study = grail.study(
        lambda *_, wallet: {"at": wallet.simulation.mine()}, WALK, vary=vary, runs=3
    )
    assert {*study.to_frame()["at"]} == {height + 1} == {start.height + 1}


def test_a_setting_that_no_run_can_have_for_itself_is_rejected(start):
    for value, reason in (threading.Lock(), "x="), (start.copy().app("DEAR"), "another copy"):
        with pytest.raises(InvalidInput, match=reason):
            grail.study(lambda *_, x: {"y": bool(x)}, WALK, vary={"x": [value]}, sim=start)


@pytest.mark.usefixtures("workers")
@pytest.mark.parametrize("is_passed", [True, False])
def test_a_late_use_of_the_users_simulation_is_rejected_and_undone(start, is_passed):
    alice, bob = start.wallet("alice"), start.wallet("bob")
    late_draw = float(
        grail.study(lambda *given: {"x": given[2].random()}, WALK, runs=6).to_frame().x[5]
    )

    def play(_sim, _prices, rng, rescue):
        if rescue and rng.random() == late_draw:
            alice.transfer("USD", 1_000, bob)
        return {"x": 1}

    options = {"vary": {"rescue": [False, True]}, "runs": 8, "sim": start if is_passed else None}
    with pytest.raises(InvalidInput, match="run 5 of rescue=True") as caught:
        grail.study(play, WALK, **options)
    assert "sim.wallet" in caught.value.hint
    assert bob.balance(start.token("USD")) == 0


@pytest.mark.usefixtures("workers")
def test_a_comparisons_late_use_of_the_users_simulation_is_rejected_and_undone(start):
    height = start.height
    last_paths = iter([[1, 1], [1, 1], [1, 1.5]] * 2)

    def on_step(_sim, _app, price):
        if price > 1.2:
            start.mine()

    with pytest.raises(InvalidInput, match="own simulation"):
        grail.compare([start.app("DEAR")], lambda _: next(last_paths), runs=3, on_step=on_step)
    assert start.height == height


def test_state_that_the_function_gathers_over_many_runs_is_rejected():
    peaks = []

    def play(_sim, prices, _rng):
        peaks.append(max(prices))
        return {"peak": max(peaks)}

    with pytest.raises(InvalidInput, match="run 0"):
        grail.study(play, WALK, runs=30)


@pytest.mark.usefixtures("workers")
def test_a_walk_in_a_setting_or_in_the_function_has_the_runs_seed():
    def play(_sim, prices, _rng, walk):
        return {
            "given": prices[-1],
            "varied": walk[-1],
            "created": grail.random_walk(5, volatility=0.1)[-1],
            "resampled": grail.resample([1, 1.1, 1.3, 1.2], 9)[-1],
            "seeded": grail.random_walk(5, volatility=0.1, seed=0)[-1],
        }

    calm = grail.random_walk(5, volatility=0.01)
    study = grail.study(play, WALK, vary={"walk": [WALK, calm]}, runs=4)
    frame = study.to_frame()[:4]
    assert frame.given.nunique() == 4
    assert [*frame.given] == [*frame.varied] == [*frame.created]
    assert frame.resampled.nunique() > 1
    assert {*frame.seeded} == {WALK[-1]}
    assert study.mean(calm, "varied").mean != study.mean(WALK, "varied").mean
    assert "walk=random_walk(steps=5, volatility=0.01)" in str(study)
    assert grail.random_walk(5, volatility=0.1) == WALK


def test_workers_run_the_initializer_of_joblibs_configuration(tmp_path):
    def play(*_, reads):
        return {"is there": reads and os.path.samefile(".", tmp_path)}  # noqa: PTH121

    with joblib.parallel_config("loky", n_jobs=2, initializer=os.chdir, initargs=(tmp_path,)):
        study = grail.study(play, WALK, vary={"reads": [False, True]}, runs=2)
    assert study.mean({"reads": True}, "is there").mean == 1
