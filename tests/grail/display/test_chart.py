"""A chart's axis covers any values with a few ticks."""

import re
from fractions import Fraction

from hypothesis import given
from hypothesis import strategies as st

from grail.display.chart import Axis, format_tick, render_history_chart

NUMBERS = st.integers(-(2**128), 2**128) | st.fractions(0, 10**6, max_denominator=10**12)


@given(st.lists(NUMBERS, min_size=1, max_size=4))
def test_an_axis_covers_its_values_with_a_few_distinct_labels(values):
    axis = Axis.from_values(values)
    assert all(0 <= axis.to_percent(value) <= 100 for value in values)
    assert 2 <= len({*map(format_tick, axis.ticks)}) == len(axis.ticks) <= 6


def test_an_axis_does_not_mix_exponents_with_plain_numbers():
    chart = render_history_chart("price", "", [(1, Fraction(1, 60_000))], Fraction(1, 61_061))
    labels = re.findall(r">([\d.]+(?:e-\d+)?)</text>", chart)
    assert len(labels) > 2
    assert all("e-5" in label for label in labels)
