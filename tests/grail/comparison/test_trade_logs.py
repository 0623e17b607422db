"""Logs of trades and swaps: equal times, ids, and times inside objects."""

import json
import random
from datetime import UTC, datetime

import pytest

import grail
from grail.errors import InvalidInput

START = 1_750_000_000


@pytest.fixture
def read(tmp_path):
    def read_text(text, suffix="csv", **options):
        (file := tmp_path / f"trades.{suffix}").write_text(text)
        return grail.read_prices(file, **options)

    return read_text


def format_csv(head, rows):
    return "\n".join([head, *(",".join(map(str, row)) for row in rows)])


@pytest.mark.parametrize("seed", range(20))
def test_trades_of_one_second_keep_the_files_direction(read, seed):
    rng = random.Random(seed)
    seconds = sorted([0, 4, 4, 9, *rng.choices(range(10), k=rng.randrange(9))])
    prices = [1_830 + rng.randrange(3) / 4 for _ in seconds]
    prices[seconds.index(4)] = 1_829.5
    rows = [
        (START + second, "ETH-USD", rng.choice(["buy", "sell"]), price)
        for second, price in zip(seconds, prices, strict=True)
    ]
    series = read(format_csv("time,symbol,side,price", rows[:: (-1) ** seed]))
    assert [*series] == prices
    assert [time.timestamp() - START for time in series.times] == seconds


@pytest.mark.parametrize(
    ("head", "rows"),
    [
        ("time,symbol,price", [(0, "USDC", 1.0), (0, "USDT", 1.01), (1, "USDC", 1.0)]),
        ("time,x,price", [(0, "a", 1.0), (0, "b", 1.01), (1, "a", 1.0), (1, "b", 1.02)]),
        ("time,x,price", [(0, "a", 100), (0, "b", 150), (1, "a", 101)]),
        ("time,x,price", [(0, "a", 100), (1, "a", 101), (2, "a", 102), (1, "b", 103)]),
    ],
)
def test_rows_of_several_tokens_are_not_taken_for_trades(read, head, rows):
    with pytest.raises(InvalidInput, match="same time"):
        read(format_csv(head, [(START + second, *rest) for second, *rest in rows]))


@pytest.mark.parametrize("name", ["id", "tradeId", "sequence", "a"])
def test_ids_order_the_rows_but_do_not_date_them(read, name):
    rows = [(1_200_000_703, 3.5, START + 4), (1_200_000_701, 1.5, START)]
    rows.append((1_200_000_702, 2.5, START + 4))
    series = read(format_csv(f"{name},price,time", rows), order=name)
    assert [*series] == [1.5, 2.5, 3.5]
    assert series.times[0] == datetime.fromtimestamp(START, UTC)


def test_ids_alone_give_no_times(read):
    assert read("id,price\n1200000702,2.5\n1200000701,1.5", order="id").times is None


@pytest.mark.parametrize("order", [None, "transaction.timestamp", "transaction.blockNumber"])
def test_the_times_of_a_subgraph_are_inside_an_object(read, order):
    swaps = [
        {
            "pool": {"createdAtTimestamp": START - 10**6, "token0": {"decimals": 6}},
            "transaction": {"timestamp": str(START + n), "blockNumber": 70 + n, "gasUsed": 9 + n},
            "usdc": 2_000.5 + n,
        }
        for n in (2, 1, 0)
    ]
    series = read(json.dumps({"data": {"swaps": swaps}}), "json", order=order)
    assert [*series] == [2_000.5, 2_001.5, 2_002.5]
    assert series.times[0].timestamp() == START


def test_prices_inside_an_object_can_be_named():
    rows = [{"block": {"number": n}, "quote": {"USD": {"close": n / 2}}} for n in (9, 8)]
    assert [*grail.read_prices(rows, column="quote.USD.close")] == [4, 4.5]
