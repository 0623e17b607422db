"""Quotes, routes, prompts and receipts state what a swap leaves with its sender."""

import pickle

import pytest
from scenarios.page_world import Served

import grail
from grail import U64, Token, action

UNSOLD, LEFT_OVER = "keep 23.45 USD", "also get 6.00 USD"


class Kiosk(grail.PooledApp):
    """Takes at most 10,000 units, and pays two for one."""

    a: Token
    b: Token
    trades = grail.Trades("a", "b", "sell")

    def start(self, tx):
        tx.pay_in(self.b, 10**6)

    @action
    def sell(self, tx, token: Token, amount: U64):
        tx.require(token == self.a, "one way only")
        units = grail.where(amount < 10_000, amount, 10_000)
        tx.pay_in(self.a, units)
        tx.pay_out(self.b, 2 * units)


def set_up(net):
    alice = net.wallet("alice")
    for name in ("EUR", "USD", "GOLD"):
        alice.issue(10**9, name, decimals=2)
    alice.deploy(Kiosk(a="EUR", b="USD"), name="FX")
    alice.deploy(Kiosk(a="USD", b="GOLD"), name="SHOP")
    return net


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield set_up(net)


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    is_chain = request.param == "chain"
    return request.getfixturevalue("chain") if is_chain else set_up(grail.simulate())


def render(*results):
    for result in results:
        yield result._repr_html_()
        for each in result, pickle.loads(pickle.dumps(result)):
            yield " ".join(str(each).split())


def test_a_partial_sale_is_stated(net):
    quote, route = net.app("SHOP").quote("USD", 12_345), net.route("USD", "GOLD", 12_345)
    swap = net.wallet("alice").swap
    for text in render(quote, route, swap(quote), swap(route), swap("SHOP", "USD", 12_345)):
        assert UNSOLD in text


def test_a_token_that_is_left_over_on_the_way_is_stated(net):
    route = net.route("EUR", "GOLD", 5_300)
    receipt = net.wallet("alice").swap(route)
    assert receipt.gets["USD"] == 600
    for text in render(route, receipt):
        assert LEFT_OVER in text
        assert "you keep" not in text


def test_a_whole_sale_and_an_exact_output_have_no_note(net):
    for route in net.route("EUR", "GOLD", 5_000), net.route("EUR", "GOLD", buy=16_000):
        for text in render(route, net.wallet("alice").swap(route)):
            assert "you keep" not in text
            assert "you also get" not in text


def test_the_part_of_an_offer_that_would_buy_nothing_is_stated(net):
    alice = net.wallet("alice")
    alice.issue(1_000, "SEAT")
    alice.create_pool("USD", 10**7, "SEAT", 1_000)
    route = net.route("USD", "SEAT", 25_000)
    assert f"keep {(25_000 - route.amount_in) / 100:.2f} USD" in route.warning


def test_a_signer_reads_the_notes_before_signing(chain):
    generator = "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"
    carol = chain.import_wallet("carol", generator)
    chain.faucet(carol, 500_000)
    for token in "EUR", "USD":
        chain.wallet("alice").transfer(token, 20_000, carol)
    assert UNSOLD in dict(carol.prepare.swap("SHOP", "USD", 12_345).rows)["warning"]
    assert LEFT_OVER in carol.prepare.swap(["FX", "SHOP"], "EUR", 5_300).summary
    assert "warning" not in dict(carol.prepare.swap("SHOP", "USD", 100).rows)


def test_the_web_ui_gets_the_notes(chain):
    with Served(chain) as served:
        quote = served.http.get("quote?give=EUR&get=GOLD&amount=5300").json()
        receipt = served.post("swap", wallet="alice", pools=["SHOP"], give="USD", amount="12345")
    assert LEFT_OVER in quote["warning"]
    assert UNSOLD in receipt["warnings"][0]
