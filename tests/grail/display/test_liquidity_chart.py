"""The chart of liquidity by price, for any ranges."""

import math
import re
from xml.etree import ElementTree as ET

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.display.liquidity_chart import LiquidityChart, sum_ranges

PRICES = st.integers(-250_000, 250_000).map(lambda tick: 1.0001**tick)
ENDS = st.one_of(PRICES, st.sampled_from([0.0, 0.5, 1.0, 2.0, math.inf]))
RANGES = st.lists(ENDS, min_size=2, max_size=2, unique=True).map(lambda ends: tuple(sorted(ends)))
POSITIONS = st.lists(st.tuples(RANGES, st.integers(1, 2**64)), max_size=6)
seeded = settings(derandomize=True, max_examples=60, deadline=None)


def make_chart(positions, price, chosen=None, name="POOL"):
    return LiquidityChart(name, "USD per BTC", "BTC per USD", price, sum_ranges(positions), chosen)


def parse_svg(chart):
    return ET.fromstring(chart.render_svg())


@seeded
@given(POSITIONS, ENDS)
def test_a_band_has_the_sum_of_the_ranges_over_it(positions, price):
    expected = sum(size for (low, high), size in positions if low <= price < high)
    bands = [band for band in sum_ranges(positions) if band.low <= price < band.high]
    assert [band.liquidity for band in bands] == ([expected] if expected else [])


@seeded
@given(POSITIONS, PRICES, st.none() | RANGES)
def test_the_price_is_marked_inside_the_chart_and_a_flip_mirrors_it(positions, price, chosen):
    def read_mark(chart):
        return float(parse_svg(chart).find("g/line").get("x1").removesuffix("%"))

    chart = make_chart(positions, price, chosen)
    assert 0 < read_mark(chart) < 100
    assert read_mark(chart.flip()) == pytest.approx(100 - read_mark(chart), abs=0.11)
    assert not re.search("nan|inf", chart.render_svg())


def test_heights_are_in_proportion_and_the_chosen_range_lies_on_its_band():
    chart = make_chart([((0, math.inf), 100), ((50, 200), 300)], 100, chosen=(50, 200))
    svg = parse_svg(chart)
    bars = re.findall(r"M([\d.]+) 100V([\d.]+)H([\d.]+)", svg.find("svg/path").get("d"))
    assert [100 - float(top) for _, top, _ in bars] == [23, 92, 23]
    assert svg.find("rect").get("x") == f"{float(bars[1][0]):.1f}%"
    assert {"50", "200"} <= {text.text for text in svg.iter("text")}


def test_it_is_a_table_in_a_terminal_and_keeps_names_as_text():
    chart = make_chart([((50, 200), 300), ((150, 400), 100)], 100, name="<b>")
    assert re.search(r"50 +150 +75 +has the price", str(chart))
    assert "&lt;b&gt;" in chart._repr_html_()
    assert chart.to_frame()["liquidity"].tolist() == [300, 400, 100]
    assert "No liquidity" in make_chart([], 100)._repr_html_()


def test_a_flipped_chart_has_one_notation():
    chart = make_chart([((58_903.29, 66_016.0), 5)], 61_061.0).flip()
    labels = [text.text for text in parse_svg(chart).iter("text")]
    assert len(labels) > 2
    assert all(re.fullmatch(r"(now )?0\.0000\d+", label) for label in labels)
