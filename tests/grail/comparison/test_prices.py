"""Prices come out the same, however they were saved; what is unclear is refused."""

import io
import math
import statistics
from datetime import UTC, datetime, timedelta
from itertools import pairwise

import numpy as np
import pandas as pd
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.comparison.market import random_walk
from grail.comparison.prices import read_prices
from grail.errors import InvalidInput

PRICES = [998.25, 1012.5, 1100.0]
DAYS = [datetime(2024, 1, day, tzinfo=UTC) for day in (11, 12, 13)]


def read(text, column=None, encoding="utf-8"):
    return read_prices(io.BytesIO(text.replace("|", "\r\n").encode(encoding)), column)


@pytest.mark.parametrize(
    "text",
    [
        "date,price|2024-01-11,998.25|2024-01-12,1012.5|2024-01-13,1100",
        "2024-01-12,1012.5|2024-01-11,998.25|2024-01-13,1100",
        "Gold|2024-01-11,998.25|2024-01-12,1012.5|2024-01-13,1100",
        "Gold in 2024||Datum;Kurs|11.01.2024;998,25 €|12.01.2024;1.012,50 €|13.01.2024;1.100,00 €",
        'Date,Price,Open|01/13/2024,"$1,100.00",1|01/12/2024,"$1,012.50",2|01/11/2024,$998.25,3',
        'Day\tClose/Last|"Jan 11, 2024"\t998.25|"Jan 12, 2024"\t1 012.5|"Jan 13, 2024"\t1.1e3',
        "open_time,close,close_time|1704931200000,998.25,1|1705017600000,1012.5,2|1705104000000,1100,3",
        "1704931200,998.25|1705017600,1012.5|1705104000,1100",
        "Price,Close,Low|Ticker,G,G|Date,,|2024-01-11,998.25,1|2024-01-12,1012.5,1|2024-01-13,1100,1",
        ",t,gold|0,2024-01-11 00:00:00 UTC,998.25|1,2024-01-12T01:00+01:00,1012.5|2,2024-01-13,1100",
        "Date,Time,Last|2024-01-11,00:00,998.25|2024-01-12,00:00,1012.5|2024-01-13,00:00,1100",
    ],
)
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
def test_files_as_people_save_them(text, encoding):
    found = read(text, encoding=encoding)
    assert (found.path, found.times) == (PRICES, DAYS)


@pytest.mark.parametrize(
    "text",
    [
        "998.25|1012.5|1100",
        "price|998,25|1012,5|1100",
        "price|998.25|1,012.5|1,100",
        "date,price|45304,1100|45303,1012.5|45302,998.25",
        "date,price|03/01/2024,1100|02/01/2024,1012.5|01/01/2024,998.25",  # days, or months
    ],
)
def test_files_that_tell_only_the_order(text):
    found = read(text)
    assert (found.path, found.times) == (PRICES, None)


def test_a_comma_that_could_be_either_makes_no_thousandfold_jump():
    assert read('price|998|"1,002"').path == [998, 1002]
    assert read('price|1|"1,002"').path == [1, 1.002]


def test_pandas_numpy_lists_and_paths(tmp_path):
    series = pd.Series(PRICES, pd.DatetimeIndex(DAYS))
    frame = pd.DataFrame({"Volume": 5, "Close": series})
    frame.to_csv(path := tmp_path / "gold.csv")
    for each in (
        series,
        series[::-1],
        frame,
        frame.reset_index(),
        path,
        str(path),
        series.to_dict(),
    ):
        found = read_prices(each)
        assert (found.path, found.times) == (PRICES, DAYS)
    for each in (PRICES, iter(PRICES), np.array(PRICES), pd.Series(PRICES, [7, 8, 9])):
        assert read_prices(each).path == PRICES
    assert read_prices(frame, "volume").path == [5, 5, 5]


@pytest.mark.parametrize(
    "text",
    [
        "price|n/a|1|2",
        "price|0.00|1|<nil>|2",
        "date,price|2024-01-11,1|2024-01-12,null|2024-01-13,2",
        "date,price|2024-01-11,1|2024-01-13,2|Total,3",
    ],
)
def test_a_row_without_a_price_is_left_out_with_a_warning(text):
    with pytest.warns(UserWarning, match=r"line \d"):
        assert read(text).path == [1, 2]


@pytest.mark.parametrize(
    ("text", "facts"),
    [
        ("price|#DIV/0!|1|2", ["line 2", "#DIV/0!"]),
        ("price|1|-5|2", ["line 3", "-5"]),
        ("date,price|2024-01-11,1,234.5|2024-01-12,999", ["line 2"]),
        ("date,gold,iron|2024-01-11,1,2|2024-01-12,3,4", ["'gold', 'iron'", "column="]),
        ("date,price|2024-01-11,1|2024-01-11,2", ["line 2", "line 3"]),
        ("date,price|2024-01-11,1|soon,2|2024-01-13,2", ["line 3", "soon"]),
        ("date,price|01/02/2024,1|02/01/2024,2", ["01/02/2024"]),
        ("price|1e-9|1e9", ["1e-09"]),
        ("date,price", ["no rows"]),
    ],
)
def test_what_is_unclear_is_refused_with_its_place(text, facts):
    with pytest.raises(InvalidInput) as refused:
        read(text)
    assert [fact for fact in facts if fact not in f"{refused.value} {refused.value.hint}"] == []


@settings(max_examples=40, derandomize=True, deadline=None)
@given(
    cents=st.lists(st.integers(1, 10**9), min_size=2, max_size=6),
    marks=st.sampled_from([",.", ".,", " ,", "'."]),
    form=st.sampled_from(["%Y-%m-%d", "%d.%m.%Y", "%m/%d/%Y %I:%M %p", "%d %b %Y"]),
    direction=st.sampled_from([1, -1]),
)
@pytest.mark.filterwarnings("ignore:.*jumps over fivefold")
def test_any_prices_survive_any_locale(cents, marks, form, direction):
    lines = [
        f"{DAYS[2] + timedelta(at):{form}};"
        + f"{n / 100:,.2f}".translate(str.maketrans(",.", marks))
        for at, n in enumerate(cents)
    ]
    assert read("|".join(["date;close", *lines[::direction]])).path == [n / 100 for n in cents]


def test_a_walk_has_its_volatility_its_drift_and_its_seed():
    walk = random_walk(10_000, volatility=0.01, drift=0.001, seed=3)
    returns = [b / a for a, b in pairwise(walk)]
    assert (walk[0], len(walk)) == (1, 10_001)
    assert statistics.pstdev(map(math.log, returns)) == pytest.approx(0.01, rel=0.03)
    assert statistics.fmean(returns) == pytest.approx(1.001, abs=0.0004)
    assert random_walk(5, seed=1) == random_walk(5, seed=1) != random_walk(5, seed=2)


@pytest.mark.parametrize(
    "given", [{"steps": 0}, {"steps": 1.5}, {"volatility": 5}, {"volatility": 0.8}, {"drift": "1%"}]
)
def test_a_walk_that_no_exchange_could_follow_is_refused(given):
    with pytest.raises(InvalidInput):
        random_walk(**given)
