"""An order stores a rounded minimum, and is listed at the price that its owner has typed."""

import math
from fractions import Fraction

import pytest

from grail.client.orders.views import Direction
from grail.display.amounts import BTC, Denomination

USD = Denomination("USD", 2)


@pytest.mark.parametrize("price", [55_000, 55_500, 61_234])
@pytest.mark.parametrize("cents", [3_300, 10_000, 123_456])
def test_a_purchase_has_its_typed_price(price, cents):
    least = math.ceil(Fraction(cents * 10**6, price))
    text = Direction(None, 1, USD, BTC).format_limit_price(cents, least)
    assert text == f"{price:,}.00 USD per BTC"


def test_a_sale_has_its_typed_price():
    least = math.ceil(Fraction(33_333 * 55_000, 10**6))
    assert Direction(None, 0, BTC, USD).format_limit_price(33_333, least).startswith("55,000.00")


def test_a_coarse_order_has_its_exact_price():
    assert Direction(None, 1, USD, BTC).format_limit_price(1, 19).startswith("52,631.58")
