"""A wallet waits for enclaves that have restarted, and do not know their own group key yet."""

import pytest

import grail
from grail.errors import Incorrect, QuorumNotReached
from grail.payments import signing
from grail_enclave.rules import history


@pytest.fixture
def alice():
    """A wallet whose swap with the pool POOL is not confirmed."""
    with grail.local(proofs=False) as net:
        alice = net.wallet("alice")
        for name in ("GOLD", "SILVER"):
            alice.issue(10**6, name)
            net.mine()
        alice.create_pool("GOLD", 10**5, "SILVER", 10**5, name="POOL")
        net.mine()
        alice.swap("POOL", "GOLD", 1_000)
        yield alice


@pytest.fixture
def requests(alice, monkeypatch):  # noqa: ARG001 -- starts after alice's first swap
    """The requests that wallets send from now on."""
    sent, collect = [], signing.collect

    async def noted(job, *given, **named):
        sent.append(job)
        return await collect(job, *given, **named)

    monkeypatch.setattr(signing, "collect", noted)
    return sent


def test_a_refused_parent_that_the_quorum_has_signed_is_shown_again(alice, requests, monkeypatch):
    check = history.check_anchor

    def knows_no_roster_at_first(*given):
        if len(requests) < 3:
            raise Incorrect("anchor: no input is spent by the group key")
        check(*given)

    monkeypatch.setattr(history, "check_anchor", knows_no_roster_at_first)
    before = alice.balance().units("GOLD")
    alice.swap("POOL", "GOLD", 2_000)
    assert (len(requests), alice.balance().units("GOLD")) == (3, before - 2_000)


def test_a_refused_parent_that_no_quorum_has_signed_ends_the_call(alice, requests, monkeypatch):
    def refuses_an_unsigned_ancestor(self, _):
        unsigned = next(txid for txid, item in self._items.items() if item.prevouts is None)
        raise history._unsafe_parent_error(unsigned, "no quorum has signed it")

    monkeypatch.setattr(history.History, "unconfirmed", refuses_an_unsigned_ancestor)
    with pytest.raises(QuorumNotReached) as refused:
        alice.swap("POOL", "GOLD", 2_000)
    assert (refused.value.rule, len(requests)) == ("ParentUnsafe", 1)
