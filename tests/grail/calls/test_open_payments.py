"""A call that has returned is finished at once, and one that is interrupted stays open."""

import pytest

import grail
from grail.calls import sync_calls
from grail.payments.outbox import Outbox
from grail.storage.store import UNFINISHED


@pytest.fixture
def net(monkeypatch):
    monkeypatch.setattr(sync_calls, "SETTLING_SECONDS", ())  # as if the process ended at once
    with grail.local(1, 1, proofs=False) as network:
        yield network


def test_a_call_closes_its_record_before_it_returns(net):
    net.wallet("alice").pay(10_000, net.wallet("bob"))
    assert net.session.store.list_names(UNFINISHED) == []


def test_ctrl_c_after_the_record_is_closed_reopens_it(net, monkeypatch):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    before, close = bob.balance().sats, Outbox.close

    def interrupt(outbox, txid):
        close(outbox, txid)
        raise KeyboardInterrupt

    with monkeypatch.context() as patches:
        patches.setattr(Outbox, "close", interrupt)
        with pytest.raises(KeyboardInterrupt):
            alice.pay(10_000, bob)
    assert len(net.session.store.list_names(UNFINISHED)) == 1
    assert [alice.pay(10_000, bob).earlier for _ in range(2)] == [True, False]
    net.mine()
    assert bob.balance().sats - before == 20_000
