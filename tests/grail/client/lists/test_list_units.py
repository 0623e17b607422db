"""A list in another unit, scale or format is read as its author meant it, or says why not."""

import io
import re

import pandas as pd
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import grail
from grail import U64, Amounts, Map, Token, action
from grail.commands.app_arguments import parse_list_reference
from grail.errors import InvalidInput

pytestmark = pytest.mark.filterwarnings("error::UserWarning")

WEI_LIST = "ann,250500000000000000000\nben,42123456789012345678\n"


class Drop(grail.PooledApp):
    token: Token
    winners: Map[str, U64]

    @action
    def claim(self, tx, name: str):
        tx.pay_out(self.token, self.winners[name])


@pytest.fixture(scope="module")
def deploy():
    alice = grail.simulate().wallet("alice")
    for name, decimals in ("USD", 6), ("USDC", 6), ("EUR", 6), ("GOLD", 0):
        alice.issue(10**12, name, decimals=decimals)

    def deploy(winners, token="zkBTC"):
        return dict(alice.deploy(Drop, token=token, winners=winners).state.winners)

    return deploy


def make_list(header):
    return io.StringIO(f"name,{header}\nann,1\nben,2\n")


@pytest.mark.parametrize("load", [lambda file: file, pd.read_csv], ids=["file", "frame"])
@pytest.mark.parametrize(
    "header", ["amount (BTC)", "amount_btc", "amountBTC", "Bitcoin", "prize ₿"]
)
def test_a_column_of_btc_is_not_read_in_sats(deploy, load, header):
    with pytest.raises(InvalidInput) as rejected:
        deploy(load(make_list(header)))
    units = re.findall(r'"(\w+)"', rejected.value.hint)
    results = [deploy(Amounts(load(make_list(header)), unit))["ben"] for unit in units]
    assert results == [2 * 10**8, 2]


@pytest.mark.parametrize("header", ["amount (USD)", "USD", "amount_usd", "USD per person"])
def test_a_column_of_whole_tokens_is_not_read_in_units(deploy, header):
    with pytest.raises(InvalidInput) as rejected:
        deploy(make_list(header), "USD")
    assert rejected.value.error_code == "ambiguous_amount"
    units = re.findall(r'"(\w+)"', rejected.value.hint)
    results = [deploy(Amounts(make_list(header), unit), "USD")["ben"] for unit in units]
    assert results == [2 * 10**6, 2]
    assert deploy(io.StringIO(f"name,{header}\nben,2 USD"), "USD") == {"ben": 2 * 10**6}


def test_the_name_of_a_series_is_its_header(deploy):
    series = pd.Series({"ann": 1, "ben": 2}, name="amount (USD)")
    with pytest.raises(InvalidInput) as rejected:
        deploy(series, "USD")
    units = re.findall(r'"(\w+)"', rejected.value.hint)
    assert [deploy(Amounts(series, unit), "USD")["ben"] for unit in units] == [2 * 10**6, 2]


@pytest.mark.parametrize("columns", [None, [0, 1]])
@pytest.mark.parametrize(("named", "unit"), [("sats", "BTC"), ("mBTC", "BTC"), ("EUR", "USD")])
def test_a_header_that_contradicts_the_given_unit_is_rejected(deploy, named, unit, columns):
    with pytest.raises(InvalidInput, match=named):
        deploy(Amounts(make_list(f"amount ({named})"), unit, columns=columns), "USD")
    assert deploy(Amounts(make_list("amount"), unit, columns=columns), "USD")


def test_a_header_may_name_the_currency_of_a_token(deploy):
    assert deploy(Amounts(make_list("amount (USD)"), "USDC"), "USDC")["ann"] == 10**6


def test_the_header_of_a_price_names_no_unit(deploy):
    for header in "USD per GOLD", "USD per BTC", "USD per share", "votes per USD":
        with pytest.warns(UserWarning, match="no unit"):
            assert deploy(make_list(header), "USD")["ben"] == 2


def test_a_header_that_fits_gives_no_warning(deploy):
    for header in "amount (sats)", "BTC (sats)", "zkBTC", "BTC price", "points per BTC", "WBTC":
        assert deploy(make_list(header))["ann"] == 1
    assert deploy(Amounts(make_list("BTC"), "units"))["ann"] == 1
    assert deploy(io.StringIO("name,BTC\nann,1 BTC\nben,5 sats\n")) == {"ann": 10**8, "ben": 5}


@pytest.mark.parametrize(
    ("token", "amounts"), [("USD", [250_500_000, 42_123_456]), ("GOLD", [250, 42])]
)
def test_the_hint_for_a_list_in_wei_reads_it(deploy, tmp_path, token, amounts):
    path = tmp_path / "list.csv"
    path.write_text(WEI_LIST, encoding="utf-8")
    for source in path, Amounts(path, token), Amounts(path, "units"):
        with pytest.raises(InvalidInput) as caught:
            deploy(source, token)
        [(code, options)] = re.findall(r"(grail\.Amounts\(.*\)).*TOKEN([\w:=]+)", caught.value.hint)
        for winners in (
            eval(code, {"grail": grail, "file": path, "token": token}),
            parse_list_reference(f"@{path}:{token}{options}"),
        ):
            assert list(deploy(winners, token).values()) == amounts


@settings(max_examples=10, derandomize=True, deadline=None)
@given(st.lists(st.integers(0, 10**30), min_size=1, max_size=8))
def test_a_scale_divides_exactly(deploy, numbers):
    wei = {f"user{index}": number for index, number in enumerate(numbers)}
    units = deploy(Amounts(wei, "USD", scale=18, rounding="down"), "USD")
    assert units == {name: number // 10**12 for name, number in wei.items()}


def test_a_scale_rounds_only_on_request(deploy):
    assert deploy(Amounts({"ann": 50 * 10**18}, "GOLD", scale=18), "GOLD") == {"ann": 50}
    with pytest.raises(InvalidInput, match="line 2"):
        deploy(Amounts(io.StringIO(WEI_LIST), "USD", scale=18), "USD")


@pytest.mark.parametrize("cell", ["12.5", "5 USD", "2.505E+20", 2.505e20, "1_000"])
def test_a_scale_takes_only_digits(deploy, cell):
    with pytest.raises(InvalidInput, match="scale"):
        deploy(Amounts({"ann": cell}, "USD", scale=18, rounding="down"), "USD")


def test_a_column_of_written_amounts_has_one_decimal_mark(deploy):
    assert deploy({"ann": "2,5 USD", "ben": "3 USD"}, "USD") == {"ann": 2.5e6, "ben": 3e6}
    with pytest.raises(InvalidInput, match=r"1\.500 USD"):
        deploy({"ann": "2,5 USD", "ben": "1.500 USD"}, "USD")
    assert deploy(Amounts({"ann": "1,500USD", "ben": "1,000.5"}, "USD"), "USD")["ann"] == 15e8


def test_columns_may_be_positions(deploy):
    rows = "ann,7,8,2.5\nben,0,3,4\n"
    table = f"name,nfts,rank,amount\n{rows}"
    files = map(io.StringIO, (rows, table, f"Round 2\n{table}"))
    for source in *files, pd.read_csv(io.StringIO(table)):
        assert deploy(Amounts(source, "USD", columns=[0, 3]), "USD") == {"ann": 2.5e6, "ben": 4e6}
    with pytest.raises(InvalidInput, match="line 3"):
        deploy(Amounts(io.StringIO(f"{rows}cat,1,1,1,500\n"), "USD", columns=[0, 3]), "USD")


@pytest.mark.parametrize(
    ("header", "columns"), [("name;nfts;sum\n", ["name", "sum"]), ("", [0, 2])]
)
def test_a_decimal_comma_is_not_the_delimiter_of_a_wider_table(deploy, header, columns):
    file = io.StringIO(f"{header}ann;7;2,5\nben;8;0,5\n")
    assert deploy(Amounts(file, "USD", columns=columns), "USD") == {"ann": 2.5e6, "ben": 0.5e6}
