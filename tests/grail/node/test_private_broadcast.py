"""A node with Bitcoin Core 31's -privatebroadcast, which only queues what it is sent."""

import pytest

import grail
from grail.errors import Unavailable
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


def test_a_transaction_that_no_peer_sends_back_stays_pending(net, monkeypatch):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    before = bob.balance().sats
    with monkeypatch.context() as patches:
        queue_only(patches, back_after=0)
        patches.setattr(node, "PRIVATE_SECONDS", 0)
        patches.setattr(Calls, "submitpackage", lambda *_: pytest.fail("relayed openly"))
        for _ in range(2):
            with pytest.raises(Unavailable) as caught:
                alice.pay(10_000, bob)
            assert caught.value.error_code == "not_relayed"
            assert "-privatebroadcast=0" in caught.value.hint
    assert str(alice.pay(10_000, bob).txid) == caught.value.details["txid"]
    net.mine()
    assert bob.balance().sats - before == 10_000


def test_a_dropped_transaction_that_is_not_relayed_leaves_the_wallet_usable(net, monkeypatch):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    receipt = alice.pay(10_000, bob)
    queue_only(monkeypatch, back_after=0)
    monkeypatch.setattr(node, "PRIVATE_SECONDS", 0)
    net.network.line.up = False  # a restart empties the mempool
    net.network.line.up = True
    assert net.tx_status(receipt).state == "dropped"
