"""The arguments of `sell`, and what a desk displays."""

import json
import pickle
from fractions import Fraction

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import grail
from grail.errors import InvalidInput


@pytest.fixture(scope="module")
def market():
    net = grail.simulate()
    alice = net.wallet("alice")
    usd = alice.issue("10_000_000 USD", "USD", decimals=6).token
    net.mint(net.zkbtc, "30 BTC", to=alice)
    pool = grail.Pool(asset_a=net.zkbtc, asset_b=usd, fee=30)
    alice.deploy(pool, a="20 BTC", b="1_300_000 USD", name="EX")
    return net, grail.OrderDesk.deploy(net, alice, "EX")


@pytest.mark.filterwarnings("ignore:.*less than its tip")
@settings(max_examples=30, deadline=None, derandomize=True)
@given(
    st.integers(40_000_00, 90_000_00), st.integers(10**5, 10**7), st.sampled_from(["", " per BTC"])
)
def test_a_price_gives_the_smallest_limit_that_is_not_worse(market, cents, units, suffix):
    _, desk = market
    price = f"{cents // 100}.{cents % 100:02} USD{suffix}"
    units_per_sat = Fraction(cents * 10**4, 10**8)
    for token, exact in ("zkBTC", units * units_per_sat), ("USD", units / units_per_sat):
        assert exact <= desk.sell(token, units, price=price).least < exact + 1


def test_a_price_may_be_in_either_token(market):
    assert market[1].sell("USD", "100 USD", price="1_600 sats").least == 160_000


@pytest.mark.parametrize(
    "options",
    [
        *(
            {"price": text}
            for text in (70_000, "0 USD", "-1 USD", "7 EX", "7 units", "7 USD per EX")
        ),
        {"price": "7 USD per USD"},
        {"price": "70_000 USD", "min_out": 1},
        {"min_out": -1},
        {"min_out": "1 BTC"},
        {"blocks": 0},
        {"blocks": 65_000},
        {"blocks": 144, "delay": 144},
        {"delay": 0},
        {"tip": -1},
        {"slippage": 10_001},
    ],
    ids=str,
)
def test_wrong_options_are_rejected(market, options):
    with pytest.raises(InvalidInput):
        market[1].sell("zkBTC", "0.01 BTC", **options)


@pytest.mark.parametrize("options", [{"min_out": 1}, {"price": "700_000 USD"}, {"tip": 0}])
def test_a_likely_mistake_warns(market, options):
    with pytest.warns(UserWarning, match="min_out|tip"):
        market[1].sell("zkBTC", "0.01 BTC", **options)


@pytest.mark.parametrize(
    ("token", "size", "limit", "fact"),
    [
        ("zkBTC", "0.01 BTC", {"price": "60_000 USD"}, "60,000.00 USD per BTC"),
        ("USD", "650 USD", {"price": "72_000 USD"}, "71,999.98 USD per BTC"),
        ("zkBTC", "0.01 BTC", {"min_out": "400 USD"}, "40,000.00 USD per BTC"),
        ("zkBTC", "0.01 BTC", {"price": "7_000 USD"}, "7,000.00 USD per BTC"),
        ("zkBTC", "0.01 BTC", {"min_out": 700}, "0.0007 USD"),
        ("zkBTC", "5 BTC", {}, "5.00 BTC"),
    ],
)
def test_a_crossed_limit_and_a_large_order_are_rejected(market, token, size, limit, fact):
    net, desk = market
    with pytest.raises(grail.GrailError, match=fact):
        net.wallet("alice").place(desk.sell(token, size, **limit))
    assert not desk.orders()


@pytest.mark.parametrize(
    ("token", "size", "fact"), [("zkBTC", 1_499, "1,499 sats"), ("USD", "0.5 USD", "766 sats")]
)
def test_an_order_below_its_tip_warns_once(market, token, size, fact):
    with pytest.warns(UserWarning, match=fact) as caught:
        market[1].sell(token, size)
    assert len(caught) == 1


@pytest.mark.parametrize(
    "limit", [{"price": "63_000 USD"}, {"min_out": "590 USD"}, {"slippage": "20%"}]
)
def test_an_ordinary_tolerance_does_not_warn(market, limit):
    assert market[1].sell("zkBTC", "0.01 BTC", **limit).least < 647_000_000


def test_an_order_for_max_displays_what_is_known(market):
    sell = market[1].sell
    assert "70,000.00 USD per BTC" in repr(sell("zkBTC", "max", price="70_000 USD"))
    assert "700.00 USD" in repr(sell("zkBTC", "max", min_out="700 USD"))
    assert "limit price" not in repr(sell("zkBTC", "max"))


def test_frames_have_numbers_after_their_texts(market):
    net, desk = market
    alice = net.wallet("alice")
    with net.undo(), desk.serve(alice.keep()):
        filled = desk.status(alice.place(desk.sell("zkBTC", "0.01 BTC")))
        alice.place(desk.sell("USD", "600 USD", price="60_000 USD"))
        quote = net.pool("EX").quote("USD", "600 USD").amount_out
        history = pickle.loads(pickle.dumps(desk.history()))
    units, whole = history.to_frame(), history.to_frame(whole_tokens=True)
    assert [*units.columns[:7]] == [
        *("owner", "sells", "minimum out", "limit price", "expires", "tip", "state")
    ]
    assert [*units.amount_out] == [filled.amount_out, 0]
    assert (units.quote[1], whole.amount_in[0]) == (quote, 0.01)
    assert whole.limit_price[1] == pytest.approx(60_000)
    assert whole.price_now[1] == pytest.approx(600 / (quote / 10**8))
    assert [*desk.orders().to_frame().columns] == [*units.columns]


def test_place_takes_a_delay_but_no_second_limit(market):
    net, desk = market
    alice = net.wallet("alice")
    with pytest.raises(InvalidInput):
        alice.place(desk.sell("USD", "65 USD"), least=5)
    with net.undo():
        receipt = alice.place(desk.sell("USD", "65 USD"), delay=300)
        assert desk.status(receipt).order.take_back_at == net.height + 300
        with pytest.warns(RuntimeWarning):
            desk.cancel(receipt)


def test_a_desk_and_its_orders_display_and_pickle(market):
    net, desk = market
    terms = desk.sell("USD", "600 USD", price="60_000 USD")
    with net.undo():
        receipt = net.wallet("alice").place(terms)
        status = desk.status(receipt)
        for result in (terms, status, status.order, desk.orders()):
            for text in (repr(result), result._repr_html_()):
                assert "60,000.00 USD per BTC" in text
                assert "0.01 BTC" in text
        assert "600.00 USD" in repr(desk)
        assert json.loads(json.dumps(status.order.as_dict()))["min_out"] == 10**6
        copy, receipt, status = pickle.loads(pickle.dumps((net, receipt, status)))
    assert grail.OrderDesk(copy, "EX.orders", grail.Pool).status(receipt) == status == ("open", 0)
