"""Each call that sends pays the fee rate that the user gives, or else the node's estimate."""

from __future__ import annotations

from dataclasses import replace
from decimal import Decimal

import pytest

import grail
from grail.apps.batch.rules import Exchange
from grail.errors import InvalidInput
from grail.payments.ancestor_fees import sum_size_and_fees


@pytest.fixture(scope="module")
def started():
    with grail.local(1, 1, proofs=False) as net:
        alice, _ = net.wallet("alice"), net.wallet("bob")
        alice.issue(10**7, "TOK")
        net.faucet(alice, 500_000)  # a second coin, to merge
        yield net


@pytest.fixture
def net(started):
    with started.undo():
        yield started


@pytest.fixture
def alice(net):
    return net.wallet("alice")


@pytest.fixture
def bob(net):
    return net.wallet("bob")


def rate_of(net, txid):
    net.portal.call(net.session.refresh)
    vsize, fee = net.portal.call(sum_size_and_fees, net.session.ledger, [txid])
    return fee // vsize


def test_each_call_pays_its_fee_rate(net, alice, bob):
    deposit = alice.deposit(100_000)
    net.mine(net.session.network.k)
    market = Exchange(asset_a="NEW", asset_b="TOK", fee=30, a=10**5, b=10**5)
    calls = {
        "pay": lambda **o: alice.pay(50_000, bob, **o),
        "faucet": lambda **o: net.faucet(bob, 50_000, **o),
        "deposit": lambda **o: alice.deposit(100_000, **o),
        "peg_in": lambda **o: alice.peg_in(deposit, **o),
        "peg_out": lambda **o: alice.peg_out(50_000, **o),
        "issue": lambda **o: alice.issue(10**6, "NEW", **o),
        "transfer": lambda **o: alice.transfer("NEW", 5, bob, **o),
        "create_pool": lambda **o: alice.create_pool("NEW", 10**5, "TOK", 10**5, name="P", **o),
        "swap": lambda **o: alice.swap("P", "NEW", 1_000, **o),
        "add_liquidity": lambda **o: alice.add_liquidity("P", 1_000, 1_000, **o),
        "remove_liquidity": lambda **o: alice.remove_liquidity("P", 500, **o),
        "a path": lambda **o: alice.swap("P", "NEW", buy=1_000, **o),
        "merge": lambda **o: alice.merge(**o)[0],
        "deploy": lambda **o: (alice.deploy(market, name="X", **o), net.receipts[-1])[1],
        "use": lambda **o: alice.use(net.app("X").swap, 1_000, True, **o),
        "a preview": lambda **o: alice.use(
            net.app("X").preview(alice, net.app("X").swap, 900, True, **o)
        ),
        "place": lambda **o: alice.place(net.app("X"), {"NEW": 900}, least=700, delay=144, **o),
        "take_back": lambda **o: (
            net.mine(144),
            alice.take_back(net.app("X"), net.app("X").positions[0], **o),
        )[1],
    }
    paid = {}
    for name, call in calls.items():
        paid[name] = rate_of(net, call(fee_rate=5).txid)
        net.mine()
    assert paid == dict.fromkeys(calls, 5)


@pytest.mark.parametrize("rate", [0, 4, 1_001, 7.5, "fast"])
def test_a_rate_that_cannot_be_paid_is_refused_first(net, alice, bob, monkeypatch, rate):
    info = net.portal.call(net.session.node.getmempoolinfo)

    async def dear():
        return replace(info, least=5_000)

    monkeypatch.setattr(net.session.node, "getmempoolinfo", dear)
    with pytest.raises(InvalidInput):
        alice.pay(50_000, bob, fee_rate=rate)
    assert not list(net.session.unfinished)
    assert rate_of(net, alice.pay(50_000, bob, fee_rate=5).txid) == 5


def test_a_repeat_with_another_rate_pays_nothing_more(alice, bob):
    first = alice.pay(50_000, bob, once="rent")
    again = alice.pay(50_000, bob, once="rent", fee_rate=20)
    assert (again.txid, again.earlier) == (first.txid, True)


def test_the_default_is_the_estimate_of_the_users_node(net, alice, bob, monkeypatch):
    call, asked = net.session.node.call, []

    async def estimating(method, *params, **more):
        if method != "estimatesmartfee":
            return await call(method, *params, **more)
        asked.append(params)
        return {"feerate": Decimal("0.00012400"), "blocks": 6}

    monkeypatch.setattr(net.session.node, "call", estimating)
    assert rate_of(net, alice.pay(50_000, bob).txid) == 2, "a devnet's own node is not asked"
    monkeypatch.setattr(net.session.ledger, "shared", True)
    monkeypatch.setattr(net.session, "_estimate", net.session._estimate)
    assert rate_of(net, alice.pay(50_001, bob).txid) == 13
    assert asked == [(6,)], "once for each block"


class Market(grail.PooledApp):
    goods: grail.Token
    fee_rate: grail.U64

    class Bid(grail.Escrow):
        fee_rate: grail.U64

    @grail.action
    def set(self, tx, fee_rate: grail.U64):
        tx.require(fee_rate < 100)
        self.fee_rate = fee_rate

    @grail.action
    def cancel(self, tx, bid: Bid):
        tx.require(bid.belongs_to(tx.sender))


class Fixed(grail.PooledApp):
    fee_rate: grail.U64 = 30

    @grail.action
    def lower(self, tx):
        tx.require(self.fee_rate > 1)
        self.fee_rate -= 1


def test_an_apps_own_fee_rate_wins(net, alice):
    app = alice.deploy(Market, goods="TOK", fee_rate=30)
    net.mine()
    assert (app.state.fee_rate, rate_of(net, net.receipts[-1].txid)) == (30, 2)
    assert app.preview(alice, app.set, fee_rate=35).state.fee_rate == 35
    assert (rate_of(net, alice.use(app.set, fee_rate=40).txid), app.state.fee_rate) == (2, 40)
    net.mine()
    assert (rate_of(net, alice.use(app.set(50), fee_rate=5).txid), app.state.fee_rate) == (5, 50)
    assert rate_of(net, alice.place(app, {"TOK": 5}, fee_rate=60).txid) == 2
    assert app.positions[0].fee_rate == 60
    with pytest.raises(InvalidInput):  # it must not become the miners' rate without a word
        alice.deploy(Fixed, fee_rate=50)
