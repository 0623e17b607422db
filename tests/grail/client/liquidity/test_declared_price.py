"""A pool that declares its price has that one price in all results."""

import copy
import pickle
from dataclasses import replace

import pytest
from sample_apps.liquidity_apps import HONEST, Shelf

import grail
from grail.errors import InvalidInput


@pytest.fixture
def sold_out(sim, mallory):
    """A sale has gone through the v3 pool's only active range. Another lies far below."""
    for prices in ("64_000 USD", "66_000 USD"), ("50_000 USD", "51_000 USD"):
        mallory.add_liquidity(mallory.quote_add_liquidity("V3", "10_000 USD", prices=prices))
    pool = sim.app("V3")
    mallory.use(pool.sell("zkBTC", "0.2 BTC", pool.state.root * 96 // 100))
    return pool


def test_views_quotes_and_histories_have_the_declared_price(sim, mallory, sold_out):
    price = 100 * (sold_out.state.root / 2**96) ** 2
    snapshot = sim.pool(sold_out)
    prices = [
        sold_out.price_of("zkBTC"),
        pickle.loads(pickle.dumps(snapshot)).price_of("zkBTC"),
        copy.deepcopy(snapshot).price_of("zkBTC"),
        100 * sim.prices(sold_out)[-1].price,
        mallory.liquidity(sold_out)[0].price,
        sim.liquidity_chart(sold_out).price,
    ]
    assert prices == pytest.approx([price] * len(prices), rel=1e-12)
    assert "estimated" not in str(sim.prices(sold_out))


def test_a_quote_has_the_declared_price_after_its_trade(sim, mallory, sold_out):
    quote = sold_out.quote("USD", "1_000 USD")
    mallory.swap(sold_out, "USD", "1_000 USD", min_out=1)
    assert quote.then.price == sim.pool(sold_out).price == (sold_out.state.root / 2**96) ** 2


class BrokenShelf(Shelf):
    liquidity_actions = replace(Shelf.liquidity_actions, price=lambda _: 1 / 0)


def test_a_faulty_price_function_fails_only_liquidity_calls():
    alice = grail.simulate().wallet("alice")
    gold, cash = (alice.issue(10**12, name).token for name in ("GOLD", "CASH"))
    shelf = alice.deploy(BrokenShelf(gold=gold, cash=cash, trick=HONEST), slots={})
    alice.use(shelf.put(90, 110, 10**7))
    assert shelf.price_of(gold) == pytest.approx(100, rel=1e-3)
    with pytest.raises(InvalidInput):
        alice.liquidity(shelf)


def test_a_pools_empty_positions_name_the_call_that_lists_liquidity(sim, mallory):
    pool = sim.app("POOL")
    assert pool.positions == []
    assert "wallet.liquidity(pool)" in str(pool.positions)
    assert mallory.liquidity(pool)
