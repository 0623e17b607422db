"""`grail.read_prices` gives a file's own prices, ready for an oracle."""

import io
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Annotated

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import grail
from grail import U64, OracleKey, Price, Token
from grail.errors import InvalidInput

CRASH = "date,close\n2025-03-03,950.5\n2025-03-02,1843.21\n2025-03-01,2000\n"
DAYS = [datetime(2025, 3, day, tzinfo=UTC) for day in (1, 2, 3)]


def read(text, **options):
    return grail.read_prices(io.StringIO(text), **options)


class Desk(grail.PooledApp):
    eth: Token
    usd: Token
    oracle: OracleKey
    worth: U64 = 0

    @grail.action
    def mark(self, _tx, price: Annotated[Price, grail.PriceOf("eth", "usd")]):
        price.require_signed(self.oracle, within=1)
        self.worth = price.of(U64(10**6))


@pytest.fixture
def olga():
    olga = grail.simulate().wallet("olga")
    olga.issue("1000 ETH", "ETH", decimals=6)
    olga.issue("1000000 USD", "USD", decimals=2)
    return olga


def test_an_oracle_replays_a_file(olga):
    desk = olga.deploy(Desk, eth="ETH", usd="USD", oracle=olga)
    cents = []
    for price in read(CRASH).with_unit("USD per ETH"):
        olga.set_price(desk, price)
        olga.use(desk.mark())
        cents.append(desk.state.worth)
    assert cents == [200_000, 184_321, 95_050]


def test_compare_takes_a_part_of_a_series_with_its_times(olga):
    pool = olga.deploy(grail.Pool, asset_a="ETH", asset_b="USD", fee=30, a="10 ETH", b="20000 USD")
    result = grail.compare([pool], read(CRASH)[1:], traders=None)
    first, last = result.to_frame()["market"]
    assert (result.times, last / first) == (DAYS[1:], pytest.approx(950.5 / 1843.21))


def test_a_series_is_a_sequence_and_a_frame():
    prices = read(CRASH)
    assert (list(prices), prices[-1], min(prices)) == ([2000, 1843.21, 950.5], 950.5, 950.5)
    assert prices.to_frame().to_dict("list") == {"time": DAYS, "price": list(prices)}
    assert list(grail.read_prices([3, 2]).to_frame()) == ["price"]


@settings(max_examples=60, derandomize=True, deadline=None)
@given(answer=st.integers(1, 10**14), scale=st.integers(0, 18))
def test_a_scaled_price_keeps_its_digits_and_has_no_exponent(answer, scale):
    [text, _] = read(f"answer\n{answer}\n{answer}", scale=scale).with_unit("USD per ETH")
    number = text.removesuffix(" USD per ETH")
    assert Decimal(number) == Decimal(answer).scaleb(-scale)
    assert number.replace(".", "").isdigit()


@pytest.mark.parametrize(
    ("first", "second", "mark"), [("65.000", "61.750", ","), ("65,000", "61,750", ".")]
)
def test_a_doubtful_decimal_mark_is_rejected_until_it_is_given(first, second, mark, olga):
    text = f"date;close\n2025-03-01;{first}\n2025-03-02;{second}"
    with pytest.raises(InvalidInput) as rejected:
        read(text)
    assert f'decimal_mark="{mark}" for 65000' in rejected.value.hint
    assert list(read(text, decimal_mark=mark)) == [65_000, 61_750]
    pool = olga.deploy(grail.Pool, asset_a="ETH", asset_b="USD", fee=30, a="10 ETH", b="20000 USD")
    assert "decimal_mark" not in grail.compare([pool], io.StringIO(text), traders=None).about


def test_three_decimals_in_a_plain_file_need_no_warning():
    assert list(read("date,close\n2025-03-01,1.002\n2025-03-02,1.001")) == [1.002, 1.001]


@pytest.mark.parametrize("options", [{"scale": -1}, {"scale": "8"}, {"decimal_mark": ";"}])
def test_a_wrong_option_is_named(options):
    with pytest.raises(InvalidInput, match=next(iter(options))):
        read(CRASH, **options)


@pytest.mark.parametrize("unit", ["USD", "per ETH", "USD/ETH", None])
def test_a_unit_needs_both_tokens(unit):
    with pytest.raises(InvalidInput) as rejected:
        read(CRASH).with_unit(unit)
    assert "USD per ETH" in rejected.value.hint


def test_a_long_series_shows_its_ends_and_a_short_crash():
    times = [DAYS[0] + timedelta(minutes=step) for step in range(5_000)]
    prices = [2000.0] * 5_000
    prices[2_501] = 900.0
    series = grail.PriceSeries(prices, times)
    assert len(repr(series).splitlines()) < 20
    assert "lowest 900" in repr(series)
    assert "2025-03-04 11:19" in repr(series)
    html = series._repr_html_()
    assert "<svg" in html  # a flat line gets no chart
    assert len(html) < 30_000


@pytest.mark.parametrize("count", [0, 1])
def test_a_short_slice_is_shown(count):
    prices = read(CRASH)[:count]
    assert str(prices).startswith(f"{count} price")
    assert "cannot be shown" not in prices._repr_html_()
