"""A chart's axis covers any values with a few ticks."""

from hypothesis import given
from hypothesis import strategies as st

from grail.display.chart import Axis, format_tick

NUMBERS = st.integers(-(2**128), 2**128) | st.fractions(0, 10**6, max_denominator=10**12)


@given(st.lists(NUMBERS, min_size=1, max_size=4))
def test_an_axis_covers_its_values_with_a_few_distinct_labels(values):
    axis = Axis.from_values(values)
    assert all(0 <= axis.to_percent(value) <= 100 for value in values)
    assert 2 <= len({*map(format_tick, axis.ticks)}) == len(axis.ticks) <= 6
