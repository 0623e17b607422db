"""The formatter and the parser of amounts are exact, and agree with `decimal`."""

from decimal import Decimal
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.display.amounts import Denomination, PriceScale, format_amount, get_unit_label
from grail.display.key_figures import disambiguate_figure
from grail.errors import InvalidInput
from grail.user_input.amount_parser import parse_number
from grail.user_input.amount_text import AmountText
from grail.user_input.number_formats import has_ambiguous_comma

USD = Denomination("USD", 6)


def test_an_amount_parses_back_to_its_units():
    random = Random(0)
    for _ in range(2_000):
        token = Denomination("TOK", random.randrange(13))
        units = random.getrandbits(random.randrange(65)) * random.choice((1, -1, 1_000))
        number = AmountText.from_text(format_amount(units, token)).number
        assert parse_number(number, token) == units
        assert Decimal(number.replace(",", "")).scaleb(token.decimals) == units
        assert ("." in number) == bool(token.decimals)


@pytest.mark.parametrize(
    "text",
    [
        "1,500",
        "1,500,00",
        "1,5,5",
        "1,00,000.5",
        "1.500.000",
        "1.2.3",
        "0.0000001",
        "1e3",
        "",
        ".",
        "-",
    ],
)
def test_an_ambiguous_or_inexact_number_is_rejected(text):
    with pytest.raises(InvalidInput):
        parse_number(text, USD)


@pytest.mark.parametrize("number", [0, 999, 1_000, -1_500, 1_500.5, 999_999, 1_000_000])
def test_a_figure_gets_decimals_only_if_the_parser_would_reject_it(number):
    text = f"{number:,}"
    figure = disambiguate_figure(text, number)
    assert parse_number(figure, USD) == number * USD.scale
    assert (figure != text) == has_ambiguous_comma(text)


def test_a_plain_name_has_no_decimals():
    assert (format_amount(1_500, "TOK"), get_unit_label("TOK"), get_unit_label(USD)) == (
        "1,500 TOK",
        "TOK",
        "units of USD",
    )


def test_zkbtc_is_priced_in_btc_only_beside_decimals():
    zkbtc = Denomination("zkBTC", 0)
    assert PriceScale.from_pair(zkbtc, USD).convert(650.0) == 65_000
    assert PriceScale.from_pair(zkbtc, Denomination("TOK", 0)).convert(650.0) == 650


@settings(max_examples=200, derandomize=True)
@given(
    integer=st.integers(0, 10**12),
    fraction=st.text("0123456789", min_size=1, max_size=6),
    marks=st.sampled_from([".", ",", ",.", ".,", " ,", " .", "'.", "_,", "\u202f,"]),
)
def test_a_typed_amount_has_its_value_unless_its_comma_may_separate_thousands(
    integer, fraction, marks
):
    number = f"{integer:,}".replace(",", marks[:-1]) + marks[-1] + fraction
    assert AmountText.from_text(f"{number} USD") == AmountText(number, "USD")
    if marks[-1] == "," and 0 < integer < 1_000 and len(fraction) == 3:
        with pytest.raises(InvalidInput):
            parse_number(number, USD)
    else:
        assert parse_number(number, USD) == Decimal(f"{integer}.{fraction}").scaleb(6)


@pytest.mark.parametrize("text", ["5e-05 BTC", "0.00005BTC", "₿0.00005", "0,00005 ₿", ",00005 BTC"])
def test_bitcoin_is_read_as_people_and_python_write_it(text):
    written = AmountText.from_text(text)
    assert (parse_number(written.number, Denomination("BTC", 8)), written.unit) == (5_000, "BTC")


@pytest.mark.parametrize("text", ["20k", "1e6", "1E-6", "0xFF", "1 000", "1.2E+11 USD", "₿"])
def test_a_letter_in_a_number_is_not_a_token(text):
    assert AmountText.from_text(text) is None


def test_a_comma_separates_thousands_of_a_token_without_decimals():
    gold = Denomination("GOLD", 0)
    assert parse_number("1,500", gold) == 1_500
    for text in "1,5", "1,00", "0,500", "1 000,000":
        with pytest.raises(InvalidInput):
            parse_number(text, gold)


@pytest.mark.parametrize("name", ["1INCH", "100USD", "e-5x", "3Crv"])
def test_a_tokens_name_may_start_like_a_number(name):
    for number in "5", "5 000", "0,5":
        assert AmountText.from_text(f"{number} {name}") == AmountText(number, name)
