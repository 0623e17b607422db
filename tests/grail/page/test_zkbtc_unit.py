"""Pending calls, an action's card and its errors count zkBTC in the unit of their view."""

import re
from typing import Annotated

import pytest
from scenarios.page_world import Served

import grail
from grail import U64, AmountOf, Guarded, Owner, PooledApp, Token, action

Bitcoin = Annotated[U64, AmountOf("btc")]


class Safe(PooledApp):
    usd: Token
    btc: Token

    class Box(Guarded):
        owner: Owner

    @action
    def store(self, tx, amount: Bitcoin):
        tx.require(amount <= 50_000_000, "too much")
        tx.pay_in(self.btc, amount)
        tx.open(self.Box(owner=tx.sender), {self.btc: 2_000_000})


@pytest.fixture(scope="module")
def network():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        alice.issue("200_000 USD", "USD", decimals=2)
        net.mint(net.zkbtc, "3 BTC", to=alice)
        alice.create_pool("zkBTC", "1 BTC", "USD", "60_000 USD", name="POOL")
        alice.deploy(Safe, usd="USD", btc="zkBTC", name="SAFE")
        yield net


@pytest.fixture(params=["BTC", "BTC of zkBTC"], ids=["BTC", "a token is called BTC"])
def unit(request):
    return request.param


@pytest.fixture
def served(network, unit):
    with network.undo(), Served(network) as server:
        if unit != "BTC":
            network.wallet("alice").issue(1_000, "BTC")
        server.http.headers["Grail-Display"] = "BTC"
        yield server


def test_a_pending_call_counts_zkbtc_as_each_view_does(served, unit):
    transfer = served.net.wallet("alice").transfer("zkBTC", 5_000, served.net.wallet("bob"))
    served.post("operators/operator-01/stop")
    try:
        served.post("peg-out", 503, "out", wallet="alice", sats="60000")
    finally:
        served.post("operators/operator-01/start")
    in_btc, in_sats = f"pays 0.0006 {unit};", "pays 60,000 sats of zkBTC;"
    texts = dict.fromkeys(["", "operators", "wallets/alice", "apps/POOL"], in_btc)
    texts |= dict.fromkeys(["apps/zkBTC", f"transactions/{transfer.txid}"], in_sats)
    for path, text in texts.items():
        assert text in served.http.get(served.url + path).text, path
    assert in_btc in served.get("wallets/alice/pending")[0]["summary"]
    assert in_btc in served.get("outcome", wallet="alice", key="out")["summary"]


def request_card(served, amount, status=200):
    body = {"wallet": "alice", "arguments": {"amount": amount}, "in_btc": True}
    return served.post("card/apps/SAFE/use/store", status, **body)


def test_an_actions_card_counts_zkbtc_in_one_unit(served, unit):
    card = request_card(served, "max")
    rows = dict(card["rows"])
    assert rows["app holds zkBTC"] == f"0.00 {unit} → 0.50 {unit}"
    assert rows["Box 1"].endswith(f"holds 0.02 {unit}")
    assert card["max"]["text"] == f"0.50 {unit}"


def test_a_rejection_counts_zkbtc_as_its_card_does(served, unit):
    error = request_card(served, "60000000 units", 409)
    assert error["max"]["text"] == f"0.50 {unit}"
    assert set(re.findall(r"BTC(?: of zkBTC)?", error["display"]["hint"])) == {unit}
