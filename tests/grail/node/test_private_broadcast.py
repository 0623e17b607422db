"""A node with Bitcoin Core 31's -privatebroadcast, which only queues what it is sent."""

import pytest

import grail
from grail.node import node
from grail_devnet.local.node.calls import Calls


@pytest.fixture
def net():
    with grail.local(1, 1, proofs=False) as made:
        yield made


def queue_only(monkeypatch, back_after):
    """The mempool gets a sent transaction after this many lookups, when a peer sends it back."""
    send, entry, queue = Calls.sendrawtransaction, Calls.getmempoolentry, {}

    def sendrawtransaction(calls, raw):
        (tried,) = calls.testmempoolaccept([raw])
        if not tried["allowed"]:
            return send(calls, raw)
        queue[tried["txid"]] = [raw] * back_after
        return tried["txid"]

    def getmempoolentry(calls, txid):
        if (left := queue.get(txid)) and (raw := left.pop()) and not left:
            send(calls, raw)
        return entry(calls, txid)

    monkeypatch.setattr(Calls, "sendrawtransaction", sendrawtransaction)
    monkeypatch.setattr(Calls, "getmempoolentry", getmempoolentry)
    monkeypatch.setattr(node, "PRIVATE_PAUSE", 0)


def test_each_receipt_is_a_payment_and_nothing_is_relayed_openly(net, monkeypatch):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    net.faucet(alice, 1_000_000)
    before = bob.balance().sats
    queue_only(monkeypatch, back_after=3)
    monkeypatch.setattr(Calls, "submitpackage", lambda *_: pytest.fail("relayed openly"))
    alice.pay(10_000, bob)
    alice.pay(20_000, bob)
    alice.issue(100, "TOK")
    alice.transfer("TOK", 5, bob)
    net.mine()
    assert bob.balance().sats - before >= 30_000
    assert list(bob.balance().balance.tokens.values()) == [5]


def test_a_transaction_that_no_peer_sends_back_is_relayed_with_a_warning(net, monkeypatch):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    net.faucet(alice, 1_000_000)
    before = bob.balance().sats
    queue_only(monkeypatch, back_after=0)
    monkeypatch.setattr(node, "PRIVATE_SECONDS", 0)
    for sats in (10_000, 20_000):
        with pytest.warns(UserWarning, match="-privatebroadcast"):
            alice.pay(sats, bob)
    net.mine()
    assert bob.balance().sats - before == 30_000
