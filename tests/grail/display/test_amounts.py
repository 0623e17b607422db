"""The formatter and the parser of amounts are exact, and agree with `decimal`."""

from decimal import Decimal
from random import Random

import pytest

from grail.display.amounts import AmountText, Denomination, PriceScale, amount, unit
from grail.errors import InvalidInput

USD = Denomination("USD", 6)


def test_an_amount_parses_back_to_its_units():
    random = Random(0)
    for _ in range(2_000):
        token = Denomination("TOK", random.randrange(13))
        units = random.getrandbits(random.randrange(65)) * random.choice((1, -1, 1_000))
        number = AmountText.from_text(amount(units, token)).number
        assert token.parse_number(number) == units
        assert Decimal(number.replace(",", "")).scaleb(token.decimals) == units
        assert ("." in number) == bool(token.decimals)


@pytest.mark.parametrize(
    "text", ["1,500", "1,500,000", "1,5", "1.500,25", "1.2.3", "0.0000001", "1e3", "", ".", "-"]
)
def test_an_ambiguous_or_inexact_number_is_rejected(text):
    with pytest.raises(InvalidInput):
        USD.parse_number(text)


def test_a_plain_name_has_no_decimals():
    assert (amount(1_500, "TOK"), unit("TOK"), unit(USD)) == ("1,500 TOK", "TOK", "units of USD")


def test_zkbtc_is_priced_in_btc_only_beside_decimals():
    zkbtc = Denomination("zkBTC", 0)
    assert PriceScale.from_pair(zkbtc, USD).convert(650.0) == 65_000
    assert PriceScale.from_pair(zkbtc, Denomination("TOK", 0)).convert(650.0) == 650
