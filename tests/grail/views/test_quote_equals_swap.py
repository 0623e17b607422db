"""A quote, a route and their swap have the same amounts, under the same names."""

import json
import pickle
from random import Random

import pytest

import grail


def open_pool(net):
    """A seat has no decimals, and costs 100 USD."""
    alice = net.wallet("alice")
    alice.issue("1_000_000 USD", "USD", decimals=6)
    alice.issue(10_000, "SEAT")
    alice.create_pool("SEAT", 500, "USD", "50_000 USD", name="POOL", fee="0.3%")
    return alice


@pytest.fixture
def sim():
    sim = grail.simulate()
    open_pool(sim)
    return sim


def test_a_quote_and_a_route_show_what_the_swap_pays(sim):
    random = Random(0)
    offers = [{"amount": random.randrange(150 * 10**6, 600 * 10**6)} for _ in range(20)]
    for size in [*offers, {"buy": 3}]:
        quote = sim.pool("POOL").quote("USD", **size)
        route = sim.route("USD", "SEAT", **size)
        receipt = sim.wallet("alice").swap("POOL", "USD", **size)
        assert quote.amount_in == route.amount_in == receipt.amount_in == -receipt.gets["USD"]
        assert quote.amount_out == route.amount_out == receipt.amount_out == receipt.gets["SEAT"]
        assert (quote.price_impact, quote.min_out) == (route.price_impact, route.min_out)
        assert quote.fee == receipt.pool_fee
        assert quote.then.reserves == sim.pool("POOL").reserves


def test_a_repeated_cell_with_a_new_quote_pays_once(sim):
    for _ in range(2):
        sim.wallet("alice").swap(sim.pool("POOL").quote("USD", "250 USD"), once="seats")
    assert sim.wallet("alice").balance()["SEAT"] == 9_502


def test_a_quote_shows_what_rounding_loses(sim):
    assert "18.592564 USD" in str(sim.pool("POOL").quote("USD", "220 USD"))
    assert "rounding" not in str(sim.pool("POOL").quote("USD", buy=2))


def test_a_quote_its_route_and_its_receipt_have_the_same_amounts(sim):
    quote = pickle.loads(pickle.dumps(sim.pool("POOL").quote("SEAT", 3)))
    values = quote.as_dict()
    assert quote.min_out == quote.route.min_out == values["min_out"]
    for result in (quote, quote.route, sim.wallet("alice").swap(quote)):
        assert (result.amount_in, result.amount_out) == (values["amount_in"], values["amount_out"])
    assert json.loads(json.dumps(quote.as_dict()))["decimals"] == {"USD": 6}


def test_a_swap_on_a_chain_pays_its_quote():
    with grail.local(1, 1, automine=True) as net:
        alice = open_pool(net)
        quote = net.pool("POOL").quote("USD", "250,5 USD")
        receipt = alice.swap(quote, slippage="0%")
        assert (receipt.amount_in, receipt.amount_out) == (quote.amount_in, 2)
        quote = net.pool("POOL").quote("USD", "250 USD")
        assert alice.swap("POOL", "USD", "250 USD").amount_in == quote.amount_in < 250 * 10**6
