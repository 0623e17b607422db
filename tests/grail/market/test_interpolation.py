"""The quick search returns the best trade or none, also on curves with kinks and flat parts."""

import math
import random
from typing import NamedTuple

import pytest

from grail.client.exchanges.market import Fill
from grail.market.arbitrage import find_best_trade
from grail.market.interpolation import PRECISION, interpolate_best_trade

PROBE = 10**6


class Segment(NamedTuple):
    """A part of a curve. Its marginal rate starts at `rate`, and falls by `slope` for each unit."""

    width: int
    rate: float
    slope: float


class Curve:
    """A market that sells along a function, which returns None past its limit."""

    def __init__(self, output):
        self.output = output
        self.offers = set()

    def try_sell(self, _side, units):
        self.offers.add(units)
        taken = self.output(units)
        return Fill(units, units, int(taken), None) if taken else None


def join_segments(segments):
    def output(units):
        total = 0
        for width, rate, slope in segments:
            part = min(units, width)
            total += part * (rate - slope * part / 2)
            units -= part
        return None if units else total

    return Curve(output)


def draw_segments(rng):
    segments = []
    rate = 1.0
    for _ in range(rng.randint(1, 6)):
        width = int(10 ** rng.uniform(10, 12))
        fall = rng.choice((0, 0.002, 0.03, 0.03)) * rng.random()
        segments.append(Segment(width, rate, fall / width))
        rate -= fall + rng.choice((0, 0, 0.001, 0.02)) * rng.random()
    return segments


def solve_best_amount(segments, unit_value):
    margins = ((width, rate - 1 / unit_value, slope) for width, rate, slope in segments)
    return sum(
        min(width, int(margin / slope)) if slope else width
        for width, margin, slope in margins
        if margin > 0
    )


def draw_searches():
    """Yield a curve, the value of its output, a guess, and the highest possible profit."""
    rng = random.Random(0)
    for _ in range(2_000):
        segments = draw_segments(rng)
        curve = join_segments(segments)
        unit_value = rng.uniform(1.001, 1.03)
        best = solve_best_amount(segments, unit_value)
        best_profit = curve.output(best) * unit_value - best
        guess = int(best * rng.lognormvariate(0, rng.choice((0.01, 0.1, 1))))
        yield curve, unit_value, guess, best_profit


def test_kinks_and_flat_parts_never_yield_a_worse_trade():
    found_count = 0
    for curve, unit_value, guess, best_profit in draw_searches():
        quotes = curve.try_sell(0, PROBE), curve.try_sell(0, guess)
        if fill := interpolate_best_trade(curve, 0, unit_value, quotes):
            found_count += 1
            assert fill.taken * unit_value - fill.paid >= (1 - PRECISION) * best_profit
    assert 400 < found_count < 1_600


def test_the_whole_search_misses_a_kink_only_if_three_quotes_fit_a_constant_product():
    quote_counts_of_misses = []
    for curve, unit_value, guess, best_profit in draw_searches():
        fill = find_best_trade(curve, 0, unit_value, guess, curve.try_sell(0, PROBE))
        if fill.taken * unit_value - fill.paid < (1 - 3 * PRECISION) * best_profit:
            quote_counts_of_misses.append(len(curve.offers))
    assert quote_counts_of_misses in ([], [3])


@pytest.mark.parametrize("factor", [0.8, 1, 1.3])
def test_a_smooth_curve_takes_few_quotes(factor):
    size = 10**12
    curve = Curve(lambda units: size * math.tanh(units / size))
    best = size * math.acosh(math.sqrt(1.02))
    fill = find_best_trade(
        curve, 0, 1.02, factor * best, curve.try_sell(0, PROBE), is_guess_close=True
    )
    assert fill.paid == pytest.approx(best, rel=0.003)
    assert len(curve.offers - {PROBE}) <= 7


def test_a_fee_that_jumps_before_the_predicted_peak_is_noticed():
    size = 10**12
    threshold = 8 * 10**9
    curve = Curve(lambda n: size * n / (size + n) * (1 if n <= threshold else 0.999))
    quotes = curve.try_sell(0, PROBE), curve.try_sell(0, 7 * 10**9)
    assert interpolate_best_trade(curve, 0, 1.02, quotes) is None


def test_quotes_that_show_a_discount_for_large_trades_end_the_quick_search():
    size = 10**12
    curve = Curve(lambda n: size * n / (size + n) * (0.997 if n < 15 * 10**9 else 1))
    quotes = [curve.try_sell(0, n) for n in (PROBE, 8 * 10**9, 14 * 10**9, 16 * 10**9)]
    assert interpolate_best_trade(curve, 0, 1.02, quotes[:-1]) is not None
    assert interpolate_best_trade(curve, 0, 1.02, quotes) is None


def test_a_waived_fee_above_the_guess_is_found():
    size = 10**12
    curve = Curve(lambda n: size * n / (size + n) * (0.997 if n < 1.4 * 10**9 else 1))
    fill = find_best_trade(curve, 0, 1.0046, 10**9, curve.try_sell(0, PROBE))
    assert fill.paid == pytest.approx(size * (math.sqrt(1.0046) - 1), rel=0.01)
