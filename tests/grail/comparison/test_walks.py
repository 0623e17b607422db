"""Prices with jumps, and prices that are resampled from a history."""

import math
import random
import statistics
from itertools import pairwise

import pytest

import grail
from grail.errors import InvalidInput


def list_moves(prices):
    return [math.log(after / before) for before, after in pairwise(prices)]


def test_jumps_change_neither_the_other_moves_nor_the_expected_return():
    plain = list_moves(grail.random_walk(10_000, volatility=0.002, seed=1))
    assert plain[0] == pytest.approx(random.Random("prices 1").gauss(-2e-6, 0.002), abs=1e-15)
    jumpy = grail.random_walk(10_000, volatility=0.002, jumps=0.02, jump_size=0.04, seed=1)
    jumps = [b - a for a, b in zip(plain, list_moves(jumpy), strict=True) if abs(b - a) > 1e-9]
    assert len(jumps) == pytest.approx(200, abs=45)
    assert statistics.pstdev(jumps) == pytest.approx(0.04, rel=0.2)
    ends = [
        grail.random_walk(1, volatility=0, jumps=1, jump_size=0.5, seed=n)[1] for n in range(900)
    ]
    assert statistics.fmean(ends) == pytest.approx(1, abs=0.05)


def test_resampling_keeps_stretches_and_drops_the_trend():
    history = grail.random_walk(500, volatility=0.01, drift=0.002, seed=2)
    rows = {round(move, 10): row for row, move in enumerate(list_moves(history))}
    path = grail.resample(history, 3_000, block=10, drift=None)
    drawn = [rows[round(move, 10)] for move in list_moves(path)]
    assert statistics.fmean(b == a + 1 for a, b in pairwise(drawn)) == pytest.approx(0.9, abs=0.03)
    moves = list_moves(grail.resample(history, 20_000))
    assert statistics.fmean(map(math.exp, moves)) == pytest.approx(1, abs=0.0004)


def test_a_short_history_gives_paths_that_are_nearly_as_wild():
    ratios = []
    for seed in range(10):
        history = grail.random_walk(30, seed=seed)
        ends = [math.log(grail.resample(history, 100, seed=n)[-1]) for n in range(40)]
        ratios.append(statistics.stdev(ends) / statistics.stdev(list_moves(history)) / 10)
    assert statistics.fmean(ratios) > 0.85
    with pytest.raises(InvalidInput, match="block"):
        grail.resample(history, 100, block=24)


def test_a_short_file_can_be_resampled(tmp_path):
    (tmp_path / "eth.csv").write_text("date,close\n2025-01-02,110\n2025-01-01,100\n")
    assert grail.resample(tmp_path / "eth.csv", 2, drift=None) == pytest.approx([1, 1.1, 1.21])


@pytest.mark.parametrize("options", [{"jumps": 2}, {"jump_size": -1}, {"jumps": "1 %"}])
def test_wrong_jumps_are_rejected(options):
    with pytest.raises(InvalidInput, match="jump"):
        grail.random_walk(5, **options)
