"""What users type into forms, as the server reads it."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from grail.display.amounts import Denomination
from grail.errors import InvalidInput
from grail.user_input.amount_parser import parse_number
from grail.web.typed_fields import resolve_typed_fields


def read(text, **meaning):
    return resolve_typed_fields({"field": [{"$typed": text, **meaning}]})["field"][0]


@given(st.integers(0, 2**64 - 1), st.integers(0, 18), st.booleans())
def test_a_printed_amount_can_be_typed_back_in(units, decimals, has_unit):
    token = Denomination("USD", decimals)
    text = token.format_number(units) + " USD" * has_unit
    number, unit = read(text, unit="USD", decimals=decimals).split()
    assert (parse_number(number, token), unit) == (units, "USD")


@pytest.mark.parametrize(
    ("text", "meaning", "value"),
    [
        ("1,880", {"unit": "USD", "decimals": 2}, "1880 USD"),
        ("0,5", {"unit": "USD", "decimals": 2}, "0.5 USD"),
        ("1,1250", {"unit": "GOLD", "decimals": 4}, "1.1250 GOLD"),
        ("60,000", {"unit": "USD per BTC"}, "60000 USD per BTC"),
        ("60,000 USD", {"unit": "USD per BTC"}, "60000 USD per BTC"),
        ("5000 sats", {"unit": "BTC of zkBTC", "decimals": 8}, "5000 sats"),
        ("$10", {"unit": "USD", "decimals": 2}, "10 USD"),
        ("$60,000", {"unit": "USD per BTC"}, "60000 USD per BTC"),
        ("10.", {"unit": "USD", "decimals": 2}, "10 USD"),
        ("10,", {"unit": "GOLD", "decimals": 4}, "10 GOLD"),
        ("Max", {"unit": "USD"}, "max"),
        ("1 000", {}, "1000"),
        ("no limit", {}, str(2**64 - 1)),
        ("0", {"unit": None}, "0"),
    ],
)
def test_a_bare_number_gets_the_fields_unit_and_a_typed_unit_wins(text, meaning, value):
    assert read(text, **meaning) == value


@pytest.mark.parametrize(
    "meaning", [{"unit": "GOLD", "decimals": 4}, {"unit": "USD per EUR"}, {"unit": None}]
)
def test_a_number_with_two_meanings_is_rejected(meaning):
    with pytest.raises(InvalidInput, match="1,125"):
        read("1,125", **meaning)


@pytest.mark.parametrize(
    ("line", "amount"),
    [
        ("bob: 2,000", "2000"),
        ("bob,2000", "2000"),
        ("bob 2 000", "2000"),
        ("bob 2,000", "2000"),
        ("bob 0,5 USD", "0,5 USD"),
    ],
)
def test_a_lines_separator_is_told_from_its_numbers_comma(line, amount):
    assert read(f"\n{line}\n", kinds=["owner", "number"]) == [["bob", amount]]


@pytest.mark.parametrize("text", ["$10", "abc", "10%", "1.2.3", "."])
def test_text_that_is_not_a_number_of_the_fields_token_gets_an_example_that_works(text):
    meaning = {"unit": "BTC of zkBTC", "decimals": 8}
    with pytest.raises(InvalidInput) as rejection:
        read(text, **meaning)
    assert read(rejection.value.hint.split()[-1], **meaning) == "10.5 BTC of zkBTC"


def test_a_decimal_comma_does_not_split_a_lists_line():
    lines = read("bob: 0,5 USD\nuser1,5", kinds=["owner", "number"])
    assert lines == [["bob", "0,5 USD"], ["user1", "5"]]
    with pytest.raises(InvalidInput, match="0,5 USD"):
        read("rent 0,5 USD", kinds=["text", "number"])
