"""A frame of prices is read alike in each layout that pandas saves."""

import io
from itertools import permutations

import pandas as pd
import pytest

from grail.comparison.prices import read_prices

CLOSE = [100.5, 103.5, 101.5]
DATES = pd.date_range("2024-01-01", periods=3)
NEWEST_FIRST = pd.DataFrame({"date": DATES, "open": [99, 100, 103], "close": CLOSE})[::-1]


@pytest.mark.parametrize("orient", ["split", "table", "index", "columns"])
def test_json_keeps_the_names_and_the_dates(orient):
    frames = [NEWEST_FIRST[list(names)] for names in permutations(NEWEST_FIRST)]
    by_date = NEWEST_FIRST.set_index("date")
    for frame in [*frames, by_date, by_date[["close"]], by_date["close"]]:
        text = frame.to_json(orient=orient, date_format="iso")
        assert read_prices(io.StringIO(text)).path == CLOSE, text


@pytest.mark.parametrize("orient", ["dict", "series", "split", "tight", "index"])
def test_a_dict_keeps_the_names_and_the_dates(orient):
    assert read_prices(NEWEST_FIRST.set_index("date").to_dict(orient)).path == CLOSE


def test_a_position_does_not_count_the_index():
    assert read_prices(NEWEST_FIRST.set_index("date").to_dict("split"), column=1).path == CLOSE


@pytest.mark.parametrize("names", [["close"], ["date", "close"], ["close", "date"]])
def test_a_price_that_became_the_header_warns(names):
    text = NEWEST_FIRST[::-1][names].to_csv(header=False, index=False)
    with pytest.warns(UserWarning, match="header=None"):
        read_prices(pd.read_csv(io.StringIO(text)))
    assert read_prices(pd.read_csv(io.StringIO(text), header=None)).path == CLOSE


@pytest.mark.parametrize("name", ["7203", "DAX 100"])
def test_a_ticker_with_a_number_is_a_name(name):
    assert read_prices(pd.DataFrame({name: CLOSE})).path == CLOSE
