"""A list in whole tokens is read exactly, in one format, and rounded only on request."""

import csv
import decimal
import io
import re
import warnings
from decimal import Decimal
from fractions import Fraction
from typing import NamedTuple

import pandas as pd
import pytest
from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st

import grail
from grail import U64, Amounts, Map, Token, action
from grail.commands.app_arguments import is_file_reference, parse_list_reference
from grail.errors import InvalidInput

pytestmark = pytest.mark.filterwarnings("error::UserWarning")
examples = settings(max_examples=sample_size(240), derandomize=True, deadline=None)


class Terms(NamedTuple):
    amount: U64
    cliff: U64 = 3


class Grant(NamedTuple):
    is_open: bool
    terms: Terms


class Drop(grail.PooledApp):
    usd: Token
    gold: Token
    winners: Map[str, U64] = Map()
    grants: Map[str, Grant] = Map()

    @action
    def claim(self, tx, name: str):
        tx.pay_out(self.usd, self.winners[name])
        tx.pay_out(self.gold, self.grants[name].terms.amount)


@pytest.fixture(scope="module")
def sim():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    alice.issue(10**12, "USD", decimals=6)
    alice.issue(10**12, "EUR", decimals=6)
    alice.issue(10**12, "GOLD")
    alice.deploy(Drop, usd="USD", gold="GOLD", name="DROP")
    return sim


def read(sim, source, token="USD", into="winners", **options):
    if isinstance(source, str):
        source = io.StringIO(source)
    with sim.undo():
        drop = sim.app("DROP")
        sim.set(drop, **{into: Amounts(source, token, **options)})
        return dict(getattr(drop.state, into))


def read_cells(sim, cells, delimiter=",", **options):
    file = io.StringIO()
    rows = [(f"user{index}", cell) for index, cell in enumerate(cells)]
    csv.writer(file, delimiter=delimiter).writerows([("name", "amount"), *rows])
    winners = read(sim, file.getvalue(), **options)
    return [winners.get(name, 0) for name, _ in rows]


def write_number(units, decimals, separator, mark):
    integer, fraction = divmod(units, 10**decimals)
    text = f"{integer:,}.{fraction:0{decimals}}".rstrip("0").rstrip(".")
    return text.translate({ord(","): separator, ord("."): mark})


formats = st.sampled_from([("", "."), ("", ","), ",.", ".,", " ,", " .", "\u202f,", "'."])
units = st.builds(lambda n, zeros: n * 10**zeros, st.integers(1, 10**6), st.integers(0, 12))


@examples
@given(st.lists(units, min_size=1, max_size=4), formats, st.sampled_from(",;\t"), st.booleans())
def test_a_column_is_exact_or_asks_for_its_decimal_mark(sim, amounts, format_, delimiter, has_sign):
    cells = ["$" * has_sign + write_number(amount, 6, *format_) for amount in amounts]
    assert read_cells(sim, cells, delimiter, decimal_mark=format_[1]) == amounts
    marked = [cell for cell in cells if re.search("[.,]", cell)]
    if marked and all(re.fullmatch(r"\$?[1-9]\d{0,2}[.,]\d{3}", cell) for cell in marked):
        with pytest.raises((InvalidInput, UserWarning)):
            read_cells(sim, cells, delimiter)
    else:
        with warnings.catch_warnings():
            warnings.filterwarnings("ignore", ".*decimal_mark=")
            assert read_cells(sim, cells, delimiter) == amounts


@examples
@given(st.lists(st.integers(0, 10**31), min_size=1, max_size=4), formats)
def test_rounding_agrees_with_fractions(sim, amounts, format_):
    cells = [write_number(amount, 18, *format_) for amount in amounts]
    for rounding, reference in ("down", int), ("nearest", round):
        rounded = read_cells(sim, cells, rounding=rounding, decimal_mark=format_[1])
        assert rounded == [reference(Fraction(amount, 10**12)) for amount in amounts]


@examples
@given(st.text("0159.,' -+eE$", max_size=9))
def test_a_cell_that_the_amount_parser_reads_keeps_its_value(sim, cell):
    def attempt(function):
        try:
            return function()
        except InvalidInput:
            return -1

    actual = attempt(lambda: read_cells(sim, [cell, "1,000.5"])[0])
    expected = attempt(lambda: sim.parse_units(f"{cell} USD"))
    # A decimal comma contradicts the point in the other row, so the column is rejected.
    has_decimal_comma = re.fullmatch(r"[^.,]*,[^.,]*", cell) and actual < 0
    assert actual == expected or expected < 0 or has_decimal_comma


def test_rounding_reports_the_exact_remainder(sim, capsys):
    with decimal.localcontext(prec=3):
        amounts = read_cells(sim, ["60003326.841326389689188986", "2", "4e-7"], rounding="down")
    assert amounts == [60_003_326_841_326, 2_000_000, 0]
    assert re.search(r"\b2 .* 0\.000000789689188986 USD.*; 1 ", capsys.readouterr().err)


@pytest.mark.parametrize(
    ("cells", "options", "remedy"),
    [
        (["1,500", "2"], {}, "decimal_mark="),
        (["1,000 USD"], {}, "decimal_mark="),
        (["1.500"], {"token": "GOLD", "rounding": "down"}, "decimal_mark="),
        (["1.5", "2,5"], {}, "line 2"),
        (["2,5", "1.5"], {}, "line 2"),
        (["0.1234567"], {}, "rounding="),
        (["1.5"], {"token": "GOLD"}, "rounding="),
        (["€5"], {}, "columns="),
        (["$5", "€5"], {"columns": ["name", "amount"]}, "name"),
        (["€5"], {"columns": ["name", "amount"]}, "convert"),
        (["0.5", "$6"], {"token": "BTC", "columns": ["name", "amount"]}, "convert"),
        (["1,000 USD", "2.5 USD"], {}, "decimal_mark="),
        (["1,500 sats", "0,5"], {"token": "BTC", "rounding": "down"}, "decimal_mark="),
        (["5"], {"token": "zkBTC"}, '"BTC of zkBTC"'),
        (["EUR 5"], {}, "token"),
        (["1.2E+11"], {"rounding": "down"}, "spreadsheet"),
        (["20000000000000"], {}, "fewer decimals"),
        *(([cell], {}, "delete the row") for cell in ("NaN", "#DIV/0!", "10²", "1e999999")),
    ],
)
def test_a_doubtful_cell_is_rejected_with_its_remedy(sim, cells, options, remedy):
    with pytest.raises(InvalidInput) as error:
        read_cells(sim, cells, **options)
    assert remedy in error.value.hint


def test_a_number_with_two_commas_needs_no_decimal_mark(sim):
    assert read_cells(sim, ["1,000,000 USD", "2.5 USD"]) == [10**12, 2_500_000]


def test_a_reading_that_no_row_proves_gets_a_warning(sim):
    for cells in ["1.125", "1,5"], ["1,125", "1.5"]:
        with pytest.warns(UserWarning, match="1125"):
            read_cells(sim, cells)
    with pytest.warns(UserWarning, match=r"\$1"):
        read_cells(sim, ["$5"], token="GOLD", columns=["name", "amount"])


@pytest.mark.parametrize("unit", ["BTC", "BTC of zkBTC"])
def test_the_total_of_a_list_in_btc_is_in_btc(sim, capsys, unit):
    read_cells(sim, ["0.5", "2"], token=unit, rounding="down")
    assert f"2.50 {unit} in all" in capsys.readouterr().err


def test_exact_numbers_of_other_programs_are_read(sim):
    cells = ["1.25075E+03", "USD 2", "0.0₅5", "$3"]
    assert read_cells(sim, cells, token=sim.token("USD")) == [1_250_750_000, 2e6, 5, 3e6]
    assert read(sim, {"ann": Decimal(100).normalize()}) == {"ann": 10**8}
    assert read_cells(sim, ["0.5"], token="BTC of zkBTC") == [5 * 10**7]
    assert read_cells(sim, ["1,500"], token="GOLD") == [1_500]
    assert read(sim, '{"a": 1.234, "b": "2,5"}') == {"a": 1_234_000, "b": 2_500_000}


def test_a_float_is_rounded_only_if_it_has_all_digits_that_count(sim):
    assert read(sim, {"ann": 0.1 + 0.2}, rounding="nearest") == {"ann": 300_000}
    with pytest.raises(InvalidInput):
        read(sim, {"ann": 1234567890123.456789}, rounding="down")


EXPORT = "rank,airdrop,name,value\n1,2.5,ann,70\n2,4,ben,80\n"


def test_chosen_columns_win_over_all_guesses(sim):
    frame = pd.read_csv(io.StringIO(EXPORT))
    for source in EXPORT, f"Round 2\n{EXPORT}", frame, frame.to_json(orient="records"):
        assert read(sim, source, columns=["Name", "airdrop"]) == {"ann": 2.5e6, "ben": 4e6}
    with pytest.raises(InvalidInput, match="line 1"):
        read(sim, f"0,1,cat,9\n{EXPORT}", columns=["name", "airdrop"])


@pytest.mark.parametrize(
    ("source", "columns"),
    [
        (EXPORT, ["name"]),
        (EXPORT, "airdrop"),
        (EXPORT, ["name", "airdorp"]),
        ("name,a,a\nann,1,2\n", ["name", "a"]),
        ("name,a\nann,1,500\n", ["name", "a"]),
        ("name,a,note\nann,1,000.50\n", ["name", "a"]),
        ({"ann": 1}, ["name", "a"]),
    ],
)
def test_columns_that_do_not_fit_are_rejected(sim, source, columns):
    with pytest.raises(InvalidInput):
        read(sim, source, columns=columns)


def test_the_amounts_inside_records_share_one_format(sim):
    table = "who;sum;open\nann;1.500;yes\nben;1.002,5;no\n"
    grants = read(sim, table, into="grants", field="amount", columns=["who", "open", "sum"])
    assert [grant.terms.amount for grant in grants.values()] == [1_500e6, 1_002.5e6]


def test_a_command_takes_the_same_options(tmp_path):
    file = tmp_path / "list.csv"
    file.touch()
    text = f"@{file}:USD:amount:columns=a,b:rounding=down:decimal_mark=,"
    assert is_file_reference(text)
    options = {"columns": ["a", "b"], "rounding": "down", "decimal_mark": ","}
    assert parse_list_reference(text) == Amounts(file, "USD", "amount", **options)
    for wrong in "rounding=down", "USD:round=down", "USD:rounding=up", "USD:decimal_mark=6":
        with pytest.raises(InvalidInput):
            parse_list_reference(f"@{file}:{wrong}")
