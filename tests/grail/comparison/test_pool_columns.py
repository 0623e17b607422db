"""A v3 pool's ticks and roots are converted to prices, and a market's prices are not."""

import warnings

import pandas as pd
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import grail
from grail.errors import InvalidInput

TICKS = [199_000, 199_500, 198_700]
PRICES = [1.0001**tick for tick in TICKS]


def read(tmp_path, columns, **options):
    """Return the prices of a CSV file with these columns, and its warnings."""
    times = pd.date_range("2024-01-05", periods=len(next(iter(columns.values()))), freq="min")
    file = tmp_path / "pool.csv"
    pd.DataFrame({"timestamp": times, **columns}).to_csv(file, index=False)
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        return list(grail.read_prices(file, **options)), caught


@pytest.mark.parametrize("beside", ["currentLiquidity", "netAmount0"])
def test_ticks_of_a_pool_become_prices(tmp_path, beside):
    prices, caught = read(tmp_path, {beside: [7, 9, 4], "closeTick": TICKS}, column="closeTick")
    assert prices == pytest.approx(PRICES)
    assert caught


@pytest.mark.parametrize(
    ("name", "places"),
    [("sqrtPriceX96", 96), ("sqrt_price_x64", 64), ("sqrtPrice", 96), ("SQRTPRICEX96", 96)],
)
def test_roots_become_prices(tmp_path, name, places):
    roots = [str(int(price**0.5 * 2**places)) for price in PRICES]
    for options in ({}, {"column": name}):
        prices, caught = read(tmp_path, {name: roots}, **options)
        assert prices == pytest.approx(PRICES)
        assert caught


@settings(max_examples=25, derandomize=True, deadline=None)
@given(st.integers(-800_000, 800_000), st.lists(st.integers(-5_000, 5_000), min_size=2, max_size=9))
def test_ticks_and_roots_of_one_pool_agree(start, steps):
    ticks = [start + step for step in steps]
    frame = pd.DataFrame({"tick": ticks, "root": [1.0001 ** (t / 2) * 2**96 for t in ticks]})
    with pytest.warns(UserWarning, match="Uniswap"):
        by_tick, by_root = (grail.read_prices(frame, name, "oldest first") for name in frame)
    assert list(by_tick) == pytest.approx(list(by_root), rel=1e-9, abs=0)


def test_negative_ticks_need_no_other_column_and_zero_is_a_price(tmp_path):
    prices, _ = read(tmp_path, {"tick": [-10, 0, 10]})
    assert prices == pytest.approx([1.0001**-10, 1, 1.0001**10])


@pytest.mark.parametrize(
    ("name", "values"),
    [("last tick", [101, 102, 99]), ("tick", [1.5, 1.6, 1.4]), ("ROOT", [3, 4, 5])],
)
def test_prices_of_a_market_stay(tmp_path, name, values):
    assert read(tmp_path, {name: values}, column=name) == (values, [])


@pytest.mark.parametrize("name", ["tick quote", "tick btc-usd", "tick close"])
def test_a_tick_that_qualifies_a_price_stays_also_beside_liquidity(tmp_path, name):
    columns = {name: [108, 100, 103], "liquidity": [7, 9, 4]}
    assert read(tmp_path, columns, column=name) == ([108, 100, 103], [])


def test_integers_that_could_be_ticks_or_prices_are_rejected(tmp_path):
    with pytest.raises(InvalidInput) as rejected:
        read(tmp_path, {"tick": [101, 102, 99]}, column="tick")
    assert '"price"' in rejected.value.hint
    assert read(tmp_path, {"price": [101, 102, 99]}) == ([101, 102, 99], [])


def test_ticks_with_separated_thousands_are_not_read_as_prices(tmp_path):
    columns = {"tick": [f"{tick:,}".replace(",", ".") for tick in TICKS], "liquidity": [7, 9, 4]}
    with pytest.raises(InvalidInput) as rejected:
        read(tmp_path, columns, column="tick")
    assert 'decimal_mark=","' in rejected.value.hint
    prices, _ = read(tmp_path, columns, column="tick", decimal_mark=",")
    assert prices == pytest.approx(PRICES)


def test_a_cell_that_is_not_a_tick_is_reported_at_its_line(tmp_path):
    with pytest.raises(InvalidInput, match="line 3"):
        read(tmp_path, {"liquidity": [1, 1, 1], "tick": [5, "five", 7]}, column="tick")
