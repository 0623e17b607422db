"""A limit has the unit of the amount beside it, and the largest integer reads "no limit"."""

import pickle
from typing import Annotated

import pytest

import grail
from grail import U64, AmountOf, Token, action
from grail.errors import LimitMissed, Unsatisfied
from grail.page.api.formatting import format_app_value
from grail.wallet.amount_formatter import AmountFormatter

LARGEST = 2**64 - 1

Cash = Annotated[U64, AmountOf("cash")]


class Kiosk(grail.PooledApp):
    cash: Token
    stock: U64 = 0
    ceiling: Cash = LARGEST

    @action
    def pay(self, tx, price: Cash, most: Cash = LARGEST):
        tx.require(self.stock > 0, "sold out")
        tx.require(price <= most, "too dear")
        tx.pay_in(self.cash, price)

    @action
    def spend(self, tx, price: Cash, most: Cash = LARGEST):
        tx.require(most <= price, "too generous")
        tx.pay_in(self.cash, price)


def open_market(decimals):
    sim = grail.simulate()
    alice = sim.wallet("alice")
    alice.issue(10**12, "USD", decimals=decimals)
    sim.mint(sim.zkbtc, 10**9, alice)
    return sim, alice, alice.create_pool(sim.zkbtc, 10**8, "USD", 6 * 10**6, name="POOL")


@pytest.mark.parametrize(
    ("decimals", "limit", "unit", "other_unit"),
    [(2, "0.001 BTC", "BTC of zkBTC", "sats"), (0, "100,000 sats", "sats of zkBTC", " BTC")],
)
def test_a_missed_limit_counts_a_token_in_one_unit(decimals, limit, unit, other_unit):
    sim, alice, pool = open_market(decimals)
    for call in (
        lambda: alice.swap(pool, "USD", 500, min_out=100_000),
        lambda: alice.swap(pool, sim.zkbtc, buy=50_000, max_in=100_000),
        lambda: alice.remove_liquidity(pool, 1_000, min_out=(100_000, 0)),
    ):
        with pytest.raises(LimitMissed) as caught:
            call()
        error = caught.value
        assert limit in str(error)
        assert str(error).count(unit) == 2
        assert other_unit not in f"{error} {error.hint}"
        assert error.expected == "100000"


def test_the_largest_integer_reads_no_limit_in_displays_and_keeps_its_value():
    _, alice, _ = open_market(2)
    kiosk = alice.deploy(Kiosk, cash="USD")
    assert "no limit" in str(kiosk.state)
    assert "184,467" not in str(kiosk.state)
    assert kiosk.state.ceiling == LARGEST


@pytest.mark.parametrize("name", ["pay", "spend"])
def test_the_largest_integer_reads_no_limit_in_hints(name):
    _, alice, _ = open_market(2)
    kiosk = alice.deploy(Kiosk, cash="USD")
    with pytest.raises(Unsatisfied) as caught:
        alice.use(kiosk.action(name), 5)
    assert "no limit" in caught.value.hint
    assert "184,467" not in caught.value.hint


@pytest.mark.parametrize(
    ("units", "text"), [(LARGEST, "no limit"), (LARGEST - 1, f"{LARGEST - 1:,} sats")]
)
def test_only_the_largest_integer_reads_no_limit_in_the_web_ui_and_in_pickles(units, text):
    value = AmountFormatter({"buy.most": "sats"}).format_value("buy.most", units)
    copy = pickle.loads(pickle.dumps(value))
    assert (value, copy, format_app_value(value)) == (text, text, text)
    assert copy.units == units
