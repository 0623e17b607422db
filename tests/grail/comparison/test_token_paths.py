"""Walks and resampled paths of several tokens, gaps and pegs."""

import hashlib
import pickle

import numpy as np
import pandas as pd
import pytest

import grail
from grail.comparison.noise import factorize
from grail.comparison.token_prices import is_by_token, read_token_prices
from grail.errors import InvalidInput
from grail.studies.paths import PricePaths

THREE = dict.fromkeys("ABC", 0.01)


def compute_moves(*paths):
    return np.diff(np.log(paths))


def make_hours(count=600):
    """Two prices with a correlation of 0.9, which fall by 45 % in the hours 300 to 400."""
    moves = np.random.default_rng(0).multivariate_normal([0, 0], [[1, 0.9], [0.9, 1]], count) / 100
    moves[300:400] -= 0.006
    times = pd.date_range("2025", periods=count, freq="h")
    return [pd.Series(np.exp(column.cumsum()), times, name="price") for column in moves.T]


@pytest.mark.parametrize(
    ("make_path", "digest"),
    [
        (lambda: grail.random_walk(30, drift=0.001, jumps=0.2, seed=7), "b73cd82c3aa6eb89"),
        (lambda: grail.resample(grail.random_walk(300, seed=1), 50, seed=3), "314e9f4ef281bfb0"),
    ],
)
def test_one_path_is_that_of_version_0_16(make_path, digest):
    text = " ".join(f"{price:.10f}" for price in make_path())
    assert hashlib.sha256(text.encode()).hexdigest()[:16] == digest


def test_walks_have_their_volatilities_and_correlations():
    volatility = {"A": 0.01, "B": 0.02, "C": 0.005, "PEG": 0}
    correlation = {("A", "B"): 0.8, ("C", "A"): -0.3, ("B", "C"): 0.1}
    walks = grail.random_walk(5_000, volatility=volatility, correlation=correlation)
    moves = compute_moves(walks["A"], walks["B"], walks["C"])
    assert moves.std(axis=1) == pytest.approx([0.01, 0.02, 0.005], rel=0.04)
    assert np.allclose(
        np.corrcoef(moves), [[1, 0.8, -0.3], [0.8, 1, 0.1], [-0.3, 0.1, 1]], atol=0.05
    )
    assert {*walks["PEG"]} == {1}
    assert walks["A"] == grail.random_walk(5_000, volatility=0.01)


@pytest.mark.parametrize("seed", range(20))
def test_the_factor_restores_any_matrix_of_correlations(seed):
    rng = np.random.default_rng(seed)
    matrix = np.corrcoef(rng.normal(size=(5, rng.integers(2, 9))))  # singular below six samples
    factor = np.array([row + [0] * (5 - len(row)) for row in factorize(matrix.tolist())])
    assert np.allclose(factor @ factor.T, matrix, atol=1e-6)


def test_all_tokens_jump_together_and_shocks_hit_their_tokens():
    still = {"A": 0, "B": 0, "PEG": 0}
    walks = grail.random_walk(200, volatility=still, jumps=0.1, jump_size={"A": 0.05, "B": 0.1})
    a, b, peg = compute_moves(*walks.values())
    assert 8 < np.count_nonzero(a) < 35
    assert not peg.any()
    assert np.allclose(2 * (a[a != 0] + 0.05**2 / 2), b[b != 0] + 0.1**2 / 2)

    walks = grail.random_walk(3, volatility=still, shocks={2: {"A": -0.3}, 3: -0.5})
    assert np.allclose([walks["A"], walks["B"]], [[1, 1, 0.7, 0.35], [1, 1, 1, 0.5]])


@pytest.mark.parametrize(
    ("options", "name"),
    [
        ({"volatility": THREE}, "correlation"),
        ({"volatility": THREE, "correlation": {}}, "correlation"),
        ({"volatility": THREE, "correlation": -0.9}, "correlation"),
        ({"volatility": THREE, "correlation": {("A", "B"): 1, ("A", "C"): 0.5}}, "correlation"),
        ({"volatility": THREE, "correlation": {("A", "B"): 0, ("B", "A"): 0}}, "correlation"),
        ({"volatility": THREE, "correlation": {("A", "D"): 0}}, "'D'"),
        ({"volatility": THREE, "correlation": 0, "shocks": {2: {"D": -0.1}}}, "'D'"),
        ({"volatility": {}}, "volatility"),
        ({"correlation": 0.5}, "correlation"),
        ({"shocks": {6: -0.1}}, "1 to 5"),
        ({"shocks": {2: -30}}, "shocks"),
    ],
)
def test_wrong_options_of_a_walk_are_rejected(options, name):
    with pytest.raises(InvalidInput, match=name):
        grail.random_walk(5, **options)


def test_walks_keep_their_arguments_through_an_edit_and_a_pickle():
    shocks = {2: {"A": -0.3}}
    walks = grail.random_walk(5, volatility=THREE, correlation=0.5, shocks=shocks)
    shocks[2]["A"] = 0
    for paths in walks, grail.resample(walks, 4):
        assert pickle.loads(pickle.dumps(paths)).generate(0) == paths != paths.generate(1)


def test_resampling_takes_all_moves_from_common_times_and_none_across_a_gap():
    a, b = make_hours()
    with pytest.warns(UserWarning, match="common times|gap") as caught:
        paths = grail.resample({"A": a[7:], "B": b.drop(b.index[300:400])}, 3_000)
    assert len(caught) == 2
    moves = compute_moves(paths["A"], paths["B"])
    assert abs(moves).max() < 0.06
    assert np.corrcoef(moves)[0, 1] == pytest.approx(0.9, abs=0.03)


def test_rows_of_another_interval_are_no_steps():
    hours, _ = make_hours()
    mixed = pd.concat([hours[:400:24], hours[400:]])
    with pytest.warns(UserWarning, match="17 of 216"):
        path = grail.resample(mixed, 1_000, drift=None)
    assert abs(compute_moves(path)).max() <= abs(compute_moves(hours[400:])).max() + 1e-9


def test_rows_without_a_usual_interval_are_rejected_unless_they_are_a_list():
    irregular = make_hours()[0].iloc[[n * n for n in range(24)]]
    with pytest.raises(InvalidInput, match="interval"):
        grail.resample(irregular, 5)
    assert len(grail.resample(list(irregular), 5)) == 6


def test_a_pegged_price_is_rejected_but_no_walk_and_no_constant():
    pegged = 1 + np.random.default_rng(0).normal(0, 0.001, 101)
    with pytest.raises(InvalidInput, match="pegged"):
        grail.resample(pegged, 5)
    with pytest.raises(InvalidInput, match="DAI"):
        grail.resample({"ETH": grail.random_walk(100), "DAI": pegged}, 5)
    for seed in range(30):
        paths = grail.resample({"ETH": grail.random_walk(100, seed=seed), "DAI": [1.0] * 101}, 5)
        assert paths["DAI"] == [1] * 6


@pytest.mark.parametrize(
    ("prices", "expected"),
    [
        ({"ETH": [1, 2], "WBTC": np.ones(2)}, True),
        ({"ETH": "eth.csv", "WBTC": "btc.json"}, True),
        ({"ETH": grail.random_walk(2)}, True),
        ({"TIME": grail.random_walk(2), "ETH": grail.random_walk(2)}, True),
        ({"price": grail.random_walk(2)}, False),
        ({"time": [1, 2, 3], "price": grail.random_walk(2)}, False),
        ({"time": [1, 2], "eth": [3, 4]}, False),
        ({"open": [1, 2], "close": [3, 4]}, False),
        ({"prices": [[1, 2], [2, 3]], "market_caps": [[1, 2], [2, 3]]}, False),
        ([1, 2], False),
    ],
)
def test_paths_by_token_are_told_from_a_table(prices, expected):
    assert is_by_token(prices) is expected


def test_paths_that_cannot_be_aligned_are_rejected():
    a, b = make_hours()
    with pytest.raises(InvalidInput, match="2 of A, 3 of B"):
        read_token_prices({"A": [1, 2], "B": [1, 2, 3]})
    with pytest.raises(InvalidInput, match="0 times"):
        read_token_prices({"A": a[:9], "B": b[9:]})


def test_separate_walks_with_one_seed_are_rejected_since_they_would_move_together():
    a, b = make_hours()
    walk = grail.random_walk(9)
    walks = grail.random_walk(9, volatility=THREE, correlation=0)
    resampled = grail.resample(a, 9)
    for first, second in [
        (walk, grail.random_walk(9)),
        (walk, grail.random_walk(9, volatility=0.03)),
        (walks["A"], walk),
        (resampled, grail.resample(b, 9)),
    ]:
        with pytest.raises(InvalidInput, match="ETH and WBTC"):
            read_token_prices({"ETH": first, "WBTC": second})

    for first, second in [
        (walk, walk),
        (walk, grail.random_walk(9, seed=1)),
        (walk, grail.random_walk(9, volatility=0, shocks={2: -0.1})),
        (walk, resampled),
        (walks["A"], pickle.loads(pickle.dumps(walks["B"]))),
    ]:
        assert [*read_token_prices({"ETH": first, "WBTC": second})["WBTC"]] == second


@pytest.mark.parametrize("is_resampled", [False, True])
def test_walks_beside_another_path_are_still_drawn_together_for_each_run(is_resampled):
    walks = grail.random_walk(9, volatility={"A": 0.01, "B": 0.02}, correlation=0.9)
    if is_resampled:
        walks = grail.resample(dict(zip("AB", make_hours(), strict=True)), 9)
    depeg = grail.random_walk(9, volatility=0, shocks={2: -0.1})

    alone = PricePaths(walks, seed=0)
    for other in depeg, [1] * 10:
        merged = PricePaths(walks | {"DAI": other}, seed=0)
        assert merged.describe_fixed() == []
        assert merged.generate(0)["A"] != merged.generate(1)["A"]
        for token in "AB":
            assert [*merged.generate(1)[token]] == [*alone.generate(1)[token]]


def test_a_path_that_stays_while_others_are_drawn_is_named():
    walks = grail.random_walk(9, volatility=THREE, correlation=0.5)
    walks["B"][3] /= 2
    [note] = PricePaths(walks, seed=0).describe_fixed()
    assert "of B" in note
