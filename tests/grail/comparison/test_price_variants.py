"""Prices in the layouts of real exports give the clean result, or a message that names the cause."""

import io
import json
from datetime import UTC, datetime, timedelta

import pandas as pd
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.comparison.prices import read_prices
from grail.errors import InvalidInput

PRICES = [2000.0, 2200.0, 3000.0]
DAYS = [datetime(2025, 3, day, tzinfo=UTC) for day in (14, 15, 16)]
ROWS = [
    {"t": day, "s": int(day.timestamp()), "n": n, "c": c, "o": c - 50, "h": c + 9, "l": c - 60}
    for n, (day, c) in enumerate(zip(DAYS, PRICES, strict=True))
]
SERIES = pd.Series(PRICES, pd.DatetimeIndex(DAYS))
TICKERS = pd.DataFrame(
    {("Close", "BTC-USD"): 5.0, ("Close", "ETH-USD"): SERIES, ("Volume", "ETH-USD"): 7}
)
TICKERS.columns.names = ["Price", "Ticker"]


def lines(head, row, step=-1, rows=ROWS):
    """A file, by default with the newest row first."""
    return "\r\n".join([head] * bool(head) + [row.format(**each) for each in rows[::step]])


def read(source, **options):
    source = io.BytesIO(source.encode()) if isinstance(source, str) else source
    return read_prices(source, **options)


PAIRS = [[row["s"] * 1000, row["c"]] for row in ROWS]
RECORDS = [{"time": row["s"], "open": row["o"], "close": row["c"]} for row in ROWS]
BY_DATE = {f"{row['t']:%F}": row["c"] for row in ROWS}
ROUNDS = "roundId,answer,updatedAt", "11068046444225730970{n},{c},1700000000"

CLEAN = {
    "prices by date beside a title": json.dumps({"title": "ETH", "prices": BY_DATE}),
    "prices by date in a dict": {"data": {"bpi": BY_DATE}, "time": {"updated": "now", "zone": 0}},
    "prices by Unix time": json.dumps({"unit": "USD", "values": dict(PAIRS)}),
    "a close by date": json.dumps({"id": 1, "open": dict.fromkeys(BY_DATE, 5), "close": BY_DATE}),
    "one currency by date": json.dumps(
        {"base": "ETH", "rates": {day: {"USD": price} for day, price in BY_DATE.items()}}
    ),
    **{
        f"Unix times under {name}": lines(f"{name},low,high,open,close", "{s},{l},{h},{o},{c}")
        for name in ("start", "t", "MTS", "periodStartUnix")
    },
    **{
        f"Unix times with {zeros} zeros": lines("", "{s}" + "0" * zeros + ",{c}")
        for zeros in (0, 3, 6, 9)
    },
    **{
        form: lines("when;close", f"{{t:{form}}};{{c}}")
        for form in (
            "%Y-%m-%d %I-%p",
            "%m/%d/%Y %I:%M:%S %p",
            "%Y年%m月%d日",
            "%Y. %m. %d.",
            "%d.%m.%Y %H:%M:%S.000 GMT+0000",
            "%a %b %d %Y 01:00:00 GMT+0100 (CET)",
            "%a, %d %b %Y %H:%M:%S GMT",
            "%A, %B %dth, %Y",
            "%d-%b-%y",
            "%Y/%m/%d %H:%M",
            "%Y-%m-%d %H:%M:%S.000 UTC",
            "%Y%m%d %H%M%S",
        )
    },
    "the only numbers": lines("date,venue,gold", "{t:%F},LBMA,{c}"),
    "compact dates": lines("date,close", "{t:%Y%m%d%H%M},{c}"),
    "Chinese names": lines("日期,收盘,开盘", '{t:%Y年%m月%d日},"{c:,}","{o:,}"'),
    "a terminal's export": lines(
        "<DATE>\t<TIME>\t<OPEN>\t<CLOSE>", "{t:%Y.%m.%d}\t00:00\t{o}\t{c}"
    ),
    "letters": lines("t,o,h,l,c", "{s},{o},{h},{l},{c}"),
    "spaces": lines("date price", "{t:%F} {c}"),
    "a row twice": lines("A title\nunix,date,close", "{s},{t:%F},{c}", rows=[*ROWS, ROWS[1]]),
    "a change beside the price": lines("date,price_change,price", "{t:%F},{n},{c}"),
    "the price of gas": lines("date,gas_price,price", "{t:%F},{n},{c}"),
    "pairs beside volumes": json.dumps({"prices": PAIRS, "total_volumes": PAIRS[:1]}),
    "pairs in Python": {"prices": PAIRS, "total_volumes": PAIRS[:1]},
    "nested records": json.dumps({"Response": "ok", "Data": {"From": 1, "Data": RECORDS}}),
    "JSON Lines": "\n".join(map(json.dumps, RECORDS)),
    "JSON columns": json.dumps(
        {"s": "ok"} | {k: [r[k.replace("t", "s")] for r in ROWS] for k in "tohlc"}
    ),
    "JSON by date": json.dumps(
        {
            "Meta Data": {"Symbol": "ETH"},
            "Daily": {f"{r['t']:%F}": {"1. open": r["o"], "4. close": r["c"]} for r in ROWS},
        }
    ),
    "pandas' JSON": pd.DataFrame({"open": 1, "close": SERIES}).to_json(date_format="iso"),
    "periods": SERIES.tz_localize(None).to_period("D")[::-1],
    "a frame without names": pd.DataFrame(PAIRS[::-1]),
    "an index of Unix times": pd.Series(dict(PAIRS[::-1])),
    "a frame of one ticker": TICKERS.iloc[:, 1:],
}

CHOSEN = {
    "one of two objects": (
        json.dumps({"id": 1, "btc": dict.fromkeys(BY_DATE, 5), "eth": BY_DATE}),
        {"column": "eth"},
    ),
    "a ticker in a file": (TICKERS.to_csv(), {"column": "ETH-USD"}),
    "both rows of a header": (TICKERS.to_csv(), {"column": ("Close", "ETH-USD")}),
    "both in one text": (TICKERS, {"column": "Close ETH-USD"}),
    "as pandas prints it": (TICKERS, {"column": "('Close', 'ETH-USD')"}),
    "the close of one ticker": (TICKERS.iloc[:, 1:], {"column": "Close"}),
    "a position in a frame": (TICKERS, {"column": 1}),
    "a position in a file": (lines("", "{s},{o},{c},{n}"), {"column": 2}),
    "a position from the end": (lines("", "{s},{o},{c}"), {"column": -1}),
    "a column of times": (lines("created,x,close", "2020-01-01,{s},{c}"), {"order": "x"}),
    "a direction": (lines("date,close", "{t:%F},{c}"), {"order": "newest first"}),
}

ORDER_ONLY = {
    "ids above 2^64": (lines(*ROUNDS), {"order": "roundId"}),
    "rounds of one second": (lines(*ROUNDS), {}),
    "nanoseconds": (lines("time,price", "170000000000000000{n},{c}"), {}),
    "ids in hexadecimal": (lines("id,price", "0x6000000000000000{n},{c}"), {"order": "id"}),
    "blocks": (lines("block_number,price", "2200000{n},{c}"), {}),
    "blocks in hexadecimal": (lines("blockNumber,price", "0x14fb18{n},{c}"), {}),
    "events of a block": (lines("evt_block_number,evt_index,price", "9,{n},{c}"), {}),
    "unknown dates": (lines("date,close", "{n} mars 2025,{c}"), {"order": "newest first"}),
    "one time": (lines("date,close", "2025-03-14,{c}", 1), {"order": "oldest first"}),
    **{
        title: (lines(title, "{c}", 1), {})
        for title in (
            "S&P 500",
            "# prices of 2024",
            "n = 3",
            "price in 2024\ngold",
            "Monday 1 Jan 2024",
        )
    },
}

RESERVES = [2_000_000_000, 1_990_000_000, 1_970_000_000]

UNCERTAIN = {
    "open, high, low, close": (lines("", "{s}000,{o},{h},{l},{c},5,{s}999,0"), {"column": 4}),
    "low, high, open, close": (json.dumps([[r[k] for k in "slhoc"] for r in ROWS]), {"column": 4}),
    "open, close, high, low": (lines("", "{s},{o},{c},{h},{l},5"), {"column": 2}),
    "candles that pandas saved": (lines("0,1,2,3,4", "{s},{o},{h},{l},{c}"), {"column": 4}),
    "a root": (lines("time,sqrtPriceX96,eth_usd", "{t:%F},396{n},{c}"), {"column": "eth_usd"}),
    "a kind of price": (lines("date,trades,tick price", "{t:%F},7,{c}"), {"column": "tick price"}),
    "gas beside a token": (lines("date,gasPrice,eth", "{t:%F},7,{c}"), {"column": "eth"}),
    "ids": (lines("date,pool_tx_index,position_id,eth", "{t:%F},7,9,{c}"), {"column": "eth"}),
    "beside row numbers": (lines("id,last tick", "{n},{c}", 1), {"column": "last tick"}),
    "a rate": (lines("date,rate,n", "{t:%F},{c},7"), {"column": "rate"}),
    "an empty close": (lines("Date,Open,Close", "{t:%F},{c},"), {"column": "Open"}),
    "a close without numbers": (lines("Date,Open,Close", "{t:%F},{c},?"), {"column": "Open"}),
    **{
        f"only {name}": (lines(f"Date,{name}", "{t:%F},{c}"), {"column": name})
        for name in (
            "Volume",
            "total_volumes",
            "gasPrice",
            "Market Cap",
            "price_change",
            "TVL",
            "Open Interest",
            "Shares",
            "Transactions",
        )
    },
    "unknown name of times": (lines("x,close", "{s},{c}"), {"order": "x"}),
}

GUESSED = {
    "tickers in the index": (pd.concat({"ETH": pd.Series(PRICES)}), "order="),
    "no times": (lines("jour,close", "{n} mars 2025,{c}", 1), "order="),
    "days before the first trade": (lines("Date,Value\n3/13/2025,0.00", "{t:%D},{c}", 1), "line 2"),
}

REFUSED = {
    "a falling reserve": (pd.DataFrame({"price": PRICES, "reserve": RESERVES}), {}, ["order="]),
    "a reserve without a name": (pd.DataFrame({"price": PRICES, 1: RESERVES}), {}, ["order="]),
    "unsorted short years": ("date,close\n30.01.24,2\n15.02.24,3\n20.01.24,1", {}, ["year"]),
    "dates sorted as texts": ("date,close\n15.02.24,3\n20.01.24,1\n30.01.24,2", {}, ["year"]),
    "short years first": ("date,close\n24-01-30,1\n24-01-31,2\n24-02-01,3", {}, ["year"]),
    "two tickers": (TICKERS.to_csv(), {}, ["'Close BTC-USD', 'Close ETH-USD'", "column="]),
    "the close of two": (TICKERS, {"column": "Close"}, ["'Close BTC-USD', 'Close ETH-USD'"]),
    "a rate that is no price": (lines("btc,eth,hash rate", "{o},{c},7"), {}, ["'btc', 'eth'"]),
    "no header": (lines("", "{s},{o},{c}"), {}, ["column=: 1, 2"]),
    "no such position": (lines("", "{s},{c}"), {"column": 2}, ["0 to 1"]),
    "no such order": (lines("", "{s},{c}"), {"order": "down"}, ["'down'", "newest first"]),
    "unknown dates": (lines("date,close", "{n} mars 2025,{c}"), {}, ["line 2", "order="]),
    "unknown zone": (lines("date,close", "{t:%D} 09:00 XYZ,{c}"), {}, ["line 2", "XYZ"]),
    "one time": (lines("date,close", "2025-03-14,{c}"), {}, ["line", "order="]),
    "mixed dates": ("date,close\n13/03/2025,1\n03/14/2025,2", {}, ["formats"]),
    "two tables": (json.dumps({"btc": PAIRS, "eth": PAIRS}), {}, ["'btc', 'eth'"]),
}


@pytest.mark.parametrize("name", [*CLEAN, *CHOSEN])
def test_an_export_gives_its_prices_and_times(name):
    source, options = CHOSEN.get(name) or (CLEAN[name], {})
    found = read(source, **options)
    assert (found.path, found.times) == (PRICES, DAYS)
    assert "3 prices, 2025-03-14 to 2025-03-16" in found.about


@pytest.mark.parametrize("name", ORDER_ONLY)
def test_an_export_without_usable_times_gives_its_order(name):
    source, options = ORDER_ONLY[name]
    assert read(source, **options).path == PRICES


@pytest.mark.parametrize("name", UNCERTAIN)
def test_no_column_is_guessed_and_the_hint_offers_the_right_one(name):
    source, options = UNCERTAIN[name]
    with pytest.raises(InvalidInput) as rejected:
        read(source)
    [(option, choice)] = options.items()
    assert rejected.value.error_code == "ambiguous_column"
    assert repr(choice) in rejected.value.hint.partition(f"{option}=")[2]
    assert read(source, **options).path == PRICES


@pytest.mark.parametrize("name", GUESSED)
def test_a_guess_is_told_in_a_warning_and_in_the_result(name):
    source, fact = GUESSED[name]
    with pytest.warns(UserWarning, match=fact):
        found = read(source)
    assert found.path == PRICES
    assert fact in found.about


@pytest.mark.parametrize("name", REFUSED)
def test_an_unclear_export_is_refused_with_its_cause(name):
    source, options, facts = REFUSED[name]
    with pytest.raises(InvalidInput) as refused:
        read(source, **options)
    assert [fact for fact in facts if fact not in f"{refused.value} {refused.value.hint}"] == []


def test_a_plain_list_needs_no_words_and_a_plain_file_tells_its_order():
    assert read(PRICES).about == read([1, 2]).about == ""
    assert "order=" in read("price\n1\n2").about


@settings(max_examples=60, derandomize=True, deadline=None)
@given(
    start=st.datetimes(datetime(2009, 1, 3), datetime(2035, 1, 1)),  # noqa: DTZ001
    minutes=st.sampled_from([1, 60, 1_440, 44_640]),
    day=st.sampled_from(["%d/%m/%Y", "%m/%d/%Y", "%d.%m.%y", "%Y/%m/%d", "%b %d, %Y"]),
    hour=st.sampled_from(["%H:%M", "%I:%M %p"]),
    step=st.sampled_from([1, -1]),
)
def test_dates_are_read_rightly_or_not_at_all(start, minutes, day, hour, step):
    start = start.replace(second=0, microsecond=0, tzinfo=UTC)
    rows = [{"t": start + timedelta(minutes=minutes * n), "c": n + 1} for n in range(14)]
    found = read(lines("date;close", f"{{t:{day} {hour}}};{{c}}", step, rows))
    assert found.path == [row["c"] for row in rows]
    assert found.times in (None, [row["t"] for row in rows])


WORDS = [*',,;\n\n\n[]{}:" ', "0", "1.5", "1741910400", "3/4/25", "9:00", "date", "close", "block"]


@pytest.mark.filterwarnings("ignore::UserWarning")
@settings(max_examples=200, derandomize=True, deadline=None)
@given(
    st.lists(st.sampled_from(WORDS), max_size=25).map("".join),
    st.sampled_from([None, 0, "close"]),
    st.sampled_from([None, 0, "newest first"]),
)
def test_any_text_gives_prices_or_a_refusal(text, column, order):
    try:
        found = read(text, column=column, order=order)
    except InvalidInput:
        return
    assert len(found.path) > 1
    assert min(found.path) > 0


@settings(max_examples=150, derandomize=True, deadline=None)
@given(
    day=st.sampled_from(["%Y %m %d", "%d %m %Y", "%m %d %y", "%b %d %Y", "%d %B %Y", "%d %b %y"]),
    hour=st.sampled_from(["", " %H:%M", " %H:%M:%S.%f", " %I:%M%p"]),
    marks=st.lists(st.sampled_from([*" /.,-", ", ", ". "]), min_size=3, max_size=3),
    zone=st.sampled_from(["", " UTC"]),
)
def test_any_marks_may_separate_the_parts_of_a_date(day, hour, marks, zone):
    form = (day + hour).replace(" ", "{}").format(*marks) + zone
    assert read(lines("date;close", f"{{t:{form}}};{{c}}")).times == DAYS


def test_a_count_and_a_price_are_not_joined_into_one_number():
    assert read("1;100,5\n2;101,5\n3;103,5", column=1).path == [100.5, 101.5, 103.5]
    with pytest.raises(InvalidInput, match="2 columns"):
        read("Gold\n1;100.5\n2;101.5")


def test_a_frames_row_is_named_by_its_plain_index():
    with pytest.raises(InvalidInput, match=r"index 2065\)"):
        read(pd.Series([1, -1, 2], [7, 2065, 9]))


@pytest.mark.parametrize("cell", ["error", "inf", "about 101.5"])
@pytest.mark.parametrize("above", ["price", "Report\nClose", "price\n100", "ETH\n100", "100"])
def test_a_faulty_price_at_the_top_of_a_single_column_is_rejected(above, cell):
    with pytest.raises(InvalidInput, match=f"line {len(above.splitlines()) + 1}.*{cell}"):
        read(f"{above}\n{cell}\n102\n103")


@pytest.mark.parametrize("above", ["2024\nprice", "ETH price 2024\nvalue", "Report\nMarch 2025"])
def test_a_title_with_a_number_above_a_single_column_is_skipped(above):
    assert read(f"{above}\n102\n103").path == [102, 103]
