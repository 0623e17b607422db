"""A BTC/USD pool is shown and tabulated as people think of it. What programs read stays."""

import pickle
import re
from dataclasses import replace

import pandas as pd
import pytest
from reference_models.shown_amounts import NUMBER, render

import grail
from grail import U64, Map, Owner, action
from grail.errors import InvalidInput


class Desk(grail.PooledApp):
    usd: grail.Token
    paid: Map[Owner, U64] = Map()

    @action
    def put(self, tx, amount: U64):
        tx.pay_in(self.usd, amount)
        self.paid[tx.sender] += amount
        tx.mint(amount)


def open_pool(net, name="USD", decimals=6):
    alice = net.wallet("alice")
    net.mint(net.zkbtc, 10**9, alice)
    alice.issue(100_000 * 10**decimals, name, decimals=decimals)
    alice.create_pool("zkBTC", 5 * 10**7, name, 30_000 * 10**decimals, name="POOL")
    return net


@pytest.fixture(scope="module", params=["simulation", "chain"])
def net(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        yield open_pool(net)


@pytest.mark.parametrize(("name", "decimals"), [("USD", 6), ("USD", 0), ("BTC", 2)])
def test_a_price_in_whole_tokens_does_not_depend_on_decimals(name, decimals):
    sim = open_pool(grail.simulate(), name, decimals)
    pool = sim.pool("POOL")
    assert pool.price_of(sim.zkbtc) == pytest.approx(60_000)
    assert pool.price_of(name) == pytest.approx(1 / 60_000)
    assert pool.price_of("BTC") == pool.price_of("BTC" if name == "BTC" else "zkBTC")
    assert sim.prices("POOL").to_frame(whole_tokens=True).price[0] == pytest.approx(60_000)
    assert sim.prices("POOL").to_frame().price[0] == pytest.approx(60_000 * 10**decimals / 10**8)
    with pytest.raises(InvalidInput):
        pool.price_of("POOL")


def test_frames_count_units_unless_asked(net):
    for whole_tokens, btc, usd in (False, 10**8, 10**6), (True, 1, 1):
        reserves = net.pool("POOL").to_frame(whole_tokens=whole_tokens)
        assert list(reserves.amount[:2]) == [btc / 2, 30_000 * usd]
        history = net.app("POOL").history().to_frame(whole_tokens=whole_tokens)
        assert list(history.loc[0, ["holds zkBTC", "paid USD"]]) == [btc / 2, 30_000 * usd]
        balances = net.balances().to_frame(whole_tokens=whole_tokens)
        assert list(balances.loc["alice", ["zkBTC", "USD"]]) == [9.5 * btc, 70_000 * usd]
        held = net.wallet("alice").balance().to_frame(whole_tokens=whole_tokens)
        label = "BTC of zkBTC" if whole_tokens else "sats of zkBTC"
        assert held.set_index("what").amount[label] == 9.5 * btc


def test_a_comparison_scales_prices_and_values_but_no_ratios():
    sim = open_pool(grail.simulate())
    comparison = grail.compare({"pool": sim.app("POOL")}, prices=[60_000, 61_000])
    table = comparison.to_frame(whole_tokens=True)
    assert list(table.loc[0, ["market", "price", "value"]]) == pytest.approx([60_000] * 3, rel=1e-5)
    assert list(table.result) == list(comparison.to_frame().result)


def test_displays_count_btc_and_parse_back_to_zkbtc(net):
    alice, app, pool = net.wallet("alice"), net.app("POOL"), net.pool("POOL")
    with net.undo():
        results = [pool.quote("zkBTC", 10**6), net.route("zkBTC", "USD", 10**6)]
        results.append(app.preview(alice, app.swap(10**6, True)))
        receipt = alice.swap("POOL", "zkBTC", 10**6)
        # A history's card says "BTC", beside a column of the zkBTC that the app holds.
        for markup in [*render(*results, receipt), str(app.history())]:
            text = re.sub("<[^>]*>", "", markup)
            assert 10**6 in map(net.parse_units, re.findall(f"{NUMBER} BTC of zkBTC", text))
        assert all("zkBTC in BTC" in text for text in render(alice.balance()))
        for text in render(*results, receipt, pool, app.state, net.balances()):
            assert "BTC of zkBTC" in text
            assert "sats of zkBTC" not in text
        with pytest.raises(InvalidInput):
            alice.pay("0.01 BTC of zkBTC", alice)
    assert net.format_units(10**6, "zkBTC") == "1,000,000 sats of zkBTC"
    assert "1,000,000 sats of zkBTC" in receipt.summary
    assert receipt.as_dict()["decimals"] == {"USD": 6}


def test_a_pool_without_decimals_is_shown_in_sats():
    pool = open_pool(grail.simulate(), decimals=0).pool("POOL")
    assert "1,000,000 sats of zkBTC" in str(pool.quote("zkBTC", 10**6))


def test_quotes_and_states_make_a_frame(net):
    quotes = [net.pool("POOL").quote("USD", 10**digits) for digits in (6, 7)]
    quotes += [pickle.loads(pickle.dumps(quotes[0])), replace(quotes[1])]
    assert list(pd.DataFrame(quotes).amount_in) == [10**6, 10**7] * 2
    assert [quote.cost for quote in quotes[2:]] == [quote.cost for quote in quotes[:2]]
    assert list(pd.DataFrame(list(net.app("POOL").history())).action) == ["deploy"]


def test_shares_with_decimals_are_counted_in_whole_tokens(net):
    alice = net.wallet("alice")
    with net.undo():
        desk = alice.deploy(Desk, usd="USD", name="LP", decimals=6)
        alice.use(desk.put(2_500_000))
        for result in desk.state, desk.history(), desk.preview(alice, desk.put(1)):
            assert re.search(r"shares\s+2\.50\s+LP", str(result))
        assert desk.state.as_dict()["shares"] == 2_500_000


def test_a_result_names_the_smallest_units_once():
    sim = open_pool(grail.simulate())
    alice = sim.wallet("alice")
    desks = [alice.deploy(Desk, usd="USD") for _ in range(2)]
    with alice.together() as together:
        for desk in desks:
            together.use(desk.put(5))
    for text in render(together.receipt, desk.history(), desk.preview(alice, desk.put(1))):
        assert text.count("smallest units") == 1
