"""Positions and quotes as text, cards, frames and JSON, and terms that come back from a browser."""

import json
import math
import pickle
import re
from contextlib import suppress

import pytest
import uniswap_v2
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.client.liquidity.terms import LiquidityTerms
from grail.errors import GrailError, InvalidInput

RANGE = "60_000 USD", "70_000 USD"


def test_displays_have_prices_and_amounts_but_no_ticks(alice, v3):
    quote = alice.quote_add_liquidity(v3, "1 BTC", prices=RANGE)
    alice.add_liquidity(quote)
    positions = alice.liquidity(v3)
    for result in quote, positions, positions[0]:
        for text in str(result), result._repr_html_(), repr(pickle.loads(pickle.dumps(result))):
            assert "59,925.08 to 70,041.46 USD per BTC" in text
            assert "65,000" in text
            assert "0.99999999" in text
            assert f"{quote.size:,}" not in text
            assert "cannot be shown" not in text


@pytest.mark.parametrize("pool", ["V3", "RANGES"])
def test_receipts_show_amounts_but_no_ticks(mallory, pool):
    added = mallory.add_liquidity(pool, "1 BTC", prices=RANGE)
    for receipt in added, mallory.remove_liquidity(pool, "max"):
        assert receipt.wrote
        for text in str(receipt), receipt._repr_html_():
            assert "70,620.35599" in text
            assert not re.search(r"\b(ticks?|root|lower|sats of)\b", re.sub("<[^>]*>", " ", text))


def test_frames_have_a_row_for_each_position(alice, v3):
    assert alice.liquidity(v3).to_frame().empty
    assert "cannot be shown" not in alice.liquidity(v3)._repr_html_()
    for prices in RANGE, "full":
        alice.add_liquidity(v3, "1 BTC", prices=prices)
    positions = alice.liquidity(v3)
    frame = positions.to_frame()
    assert list(frame["amount USD"]) == [position.amounts["USD"] for position in positions]
    assert list(frame["high"]) == [positions[0].prices[1], math.inf]
    quote = alice.quote_add_liquidity("V2", "1 BTC")
    assert list(quote.to_frame()["gets USD"]) == [quote.gets["USD"]]


def test_prices_are_in_the_direction_that_people_use_and_can_be_flipped(alice, v3):
    app = uniswap_v2.Pair(token0="USD", token1="zkBTC", keeper=alice)
    pool = alice.deploy(app, amount0="65_000 USD", amount1="1 BTC")
    [shares] = alice.liquidity(pool)
    assert (shares.price, shares.price_unit) == (pytest.approx(65_000), "USD per BTC")
    [flipped] = alice.liquidity(pool).flip()
    assert (flipped.price, flipped.price_unit) == (pytest.approx(1 / 65_000), "BTC per USD")

    quote = alice.quote_add_liquidity(v3, "1 BTC", prices=RANGE)
    prices = [f"{price} {quote.flip().price_unit}" for price in quote.flip().prices]
    typed_flipped = alice.quote_add_liquidity(v3, "1 BTC", prices=prices)
    assert typed_flipped.price_unit == "BTC per USD"
    assert typed_flipped.flip().prices == quote.prices


def test_terms_come_back_from_json_and_hold_the_call(alice, v3):
    quote = alice.quote_add_liquidity(v3, "1 BTC", prices=("60_000 USD", None))
    data = json.loads(json.dumps(quote.as_dict(), allow_nan=False))
    assert data["prices"] == [quote.prices[0], None]
    terms = LiquidityTerms.decode(data["terms"])
    assert terms == quote.terms
    assert alice.add_liquidity(terms, once="web").gets == quote.gets
    assert alice.add_liquidity(quote, once="web").earlier
    assert json.dumps(alice.liquidity(v3)[0].as_dict(), allow_nan=False)


@pytest.mark.parametrize("text", ["", "null", "{}", "[" * 3_000, " " * 5_000, "\ud800", None])
def test_corrupt_terms_are_rejected(text):
    with pytest.raises(InvalidInput):
        LiquidityTerms.decode(text)


def test_edited_terms_give_a_call_or_an_error_of_ours(sim, mallory, v3):
    quotes = (
        mallory.quote_add_liquidity(v3, "1 BTC", prices=RANGE),
        mallory.quote_add_liquidity("V2", "1 BTC"),
        mallory.quote_remove_liquidity(v3, "50%"),
        mallory.quote_remove_liquidity("V2", "50%"),
    )
    numbers = st.sampled_from([None, 0, 1, -1, 2**64, -(2**64), 2**127, 10**400, 1e-320, 1e308])
    values = numbers | st.lists(numbers, max_size=3) | st.booleans() | st.text(max_size=3)

    @settings(max_examples=150, deadline=None)
    @given(st.sampled_from(quotes), st.sampled_from(LiquidityTerms.__struct_fields__), values)
    def check(quote, field, value):
        text = json.dumps(json.loads(quote.terms.encode()) | {field: value})
        is_deposit = quote.what == "liquidity added"
        send = mallory.add_liquidity if is_deposit else mallory.remove_liquidity
        with sim.undo(), suppress(GrailError):
            gets = send(LiquidityTerms.decode(text)).gets
            assert gets.get("zkBTC", 0) >= -1.005 * 10**8 or field == "gets"

    check()
