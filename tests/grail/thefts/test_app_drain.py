"""A theft reaches the proof's check even if each action of the app needs another app."""

import pytest

import grail
from grail import SATS, U64, Call, PooledApp, action


class Counting(grail.Interface):
    @action
    def count(self, tx: Call): ...


class Tally(PooledApp, Counting):
    total: U64 = 0
    apps_may_read = True

    @action
    def count(self, tx: Call):  # noqa: ARG002 -- the interface's signature
        self.total += 1


class Reading(PooledApp):
    tally: Tally

    @action
    def tip(self, tx: Call, sats: U64):
        tx.require(self.tally.total < 100, "closed")
        tx.pay_in(SATS, sats)


class Calling(PooledApp):
    tally: Tally

    @action
    def tip(self, tx: Call, sats: U64):
        tx.call(self.tally.count())
        tx.pay_in(SATS, sats)


class Invoking(PooledApp):
    tally: Counting

    @action
    def tip(self, tx: Call, sats: U64):
        tx.call(self.tally.count())
        tx.pay_in(SATS, sats)


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        net.wallet("alice").deploy(Tally, name="TALLY")
        yield net


@pytest.mark.parametrize("app", [Reading, Calling, Invoking])
def test_the_theft_brings_the_other_app_along(net, app):
    alice = net.wallet("alice")
    jar = alice.deploy(app(tally=net.app("TALLY", Tally)))
    alice.use(jar.tip(50_000))
    assert net.wallet("mallory").steal(jar).rule == "ProofInvalid"
