"""What a dishonest prover, and a stranger's callee, can do through an interface."""

from dataclasses import replace

import pytest
from sample_apps import open_apps
from sample_apps.open_apps import FlatFee, Hook

import grail
from grail import U64, Interface, PooledApp, Token, action
from grail.contract.circuits import work
from grail.draft import interfaces
from grail.draft.app_call import draft_app_calls
from grail.draft.draft import Purse
from grail.errors import InvalidInput, Unsatisfied
from grail.zk.r1cs import MODULUS


class Source(Interface):
    @action
    def harvest(self, tx): ...


class Taker(PooledApp, Source):
    usd: Token

    @action
    def harvest(self, tx):
        tx.pay_in(self.usd, 1_000)


class Fund(PooledApp):
    """Anybody may harvest anywhere, since the fund pays nothing."""

    usd: Token

    def start(self, tx):
        tx.pay_in(self.usd, 1_000)

    @action
    def harvest(self, tx, source: Source, least: U64):
        tx.call(source.harvest(), get={self.usd: least})


class Relay(PooledApp, Hook):
    to: Hook

    @action
    def on_swap(self, tx, move: U64) -> U64:
        return tx.call(self.to.on_swap(move))


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, automine=True, proofs=False) as found:
        yield found


def test_Z2_a_prover_cannot_turn_a_demand_into_a_payment(net, monkeypatch):
    alice, bob, usd = open_apps.funded(net, "USD")
    fund, taker = alice.deploy(Fund(usd=usd)), bob.deploy(Taker(usd=usd))
    reader = type(fund.inner.reader)

    def negative(*given, read=reader.read, **named):
        honest = read(*given, **named)
        return replace(honest, private={**honest.private, "least": MODULUS - 1_000})

    monkeypatch.setattr(reader, "read", negative)
    with pytest.raises(Unsatisfied):
        bob.use(fund.harvest(taker, 0))


@pytest.fixture(scope="module")
def relays(net):
    """Hooks, each of which calls the one before it."""
    mallory = net.wallet("mallory")
    found = [mallory.deploy(FlatFee())]
    for _ in range(8):
        found.append(mallory.deploy(Relay(to=found[-1])))
    return found


def test_the_work_of_a_call_does_not_double_with_each_callee(relays):
    def work_of(hook):
        app, allowance = hook.inner, work.Allowance(10**12)
        method = app.description.get_method("on_swap")
        call = app.prepared(method, app.reader.read(method, (5,), {}))
        with work.charge_runs_to(allowance):
            assert call.app.compute_outcome(call.asked).result == 30
        return 10**12 - allowance.left

    assert work_of(relays[8]) < 5 * work_of(relays[4])


def test_a_wallet_runs_no_more_callees_than_a_transaction_can_have(net, relays, monkeypatch):
    monkeypatch.setattr(interfaces, "MAX_CONTRACTS", 4)
    carol = net.wallet("carol")
    assert carol.use(relays[3].on_swap(5)).returned == 30
    with pytest.raises(InvalidInput):
        carol.use(relays[4].on_swap(5))


def test_each_callee_gets_a_salt_of_its_own(net, relays):
    app = relays[2].inner
    method = app.description.get_method("on_swap")
    call = app.prepared(method, app.reader.read(method, (5,), {}))
    [planned] = draft_app_calls([call], Purse((), net.wallet("carol").script, 1), on_credit=True)
    assert len({each.asked.private[interfaces.SALT] for each in planned.called}) == 2
