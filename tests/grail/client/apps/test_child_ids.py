"""The id that a preview or a receipt gives to a child never names a rival's app."""

import pytest
from money_campaign import confirm_instead

import grail
from grail import SATS, Owner, PooledApp, Token, action
from grail.client.chain.apps.child_ids import ChildIdWarning
from grail.errors import InvalidInput, LimitMissed


class Safe(PooledApp):
    owner: Owner

    @action
    def put(self, tx):
        tx.pay_in(SATS, 5_000)


class Safes(PooledApp):
    def start(self, tx):
        tx.pay_in(SATS, 100_000)

    @action
    def create(self, tx) -> Safe:
        return tx.deploy(Safe(owner=tx.sender))

    @action
    def sponsor(self, tx, owner: Owner) -> Safe:
        tx.pay_out(SATS, 50_000)
        return tx.deploy(Safe(owner=owner))

    @action
    def announce(self, tx, token: Token):
        tx.emit("New", token=token)


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False) as net:
        yield net


@pytest.fixture
def net(chain):
    with chain.undo():
        yield chain


def started(net):
    alice, bob, mallory = map(net.wallet, ("alice", "bob", "mallory"))
    factories = [alice.deploy(Safes) for _ in range(2)]
    net.mine()
    return bob, mallory, *factories


@pytest.mark.parametrize("simulated", [True, False])
def test_G25_a_faster_rival_does_not_get_the_id_of_a_preview(net, simulated):
    net = grail.simulate() if simulated else net
    bob, mallory, factory, _ = started(net)
    preview = factory.preview(bob, factory.create())
    hers = mallory.use(factory.create()).returned
    assert bob.use(preview, slippage=0).returned == preview.returned != hers
    assert net.app(preview.returned).state.owner == bob
    with bob.together() as block:
        step = block.use(factory.create())
        mallory.use(factory.create())
    assert block.receipt.steps[0].returned == step.returned != preview.returned


def test_G25_after_a_reorganisation_the_id_of_a_receipt_names_no_app(net):
    bob, mallory, factory, _ = started(net)
    with net.undo():
        rival = net.portal.call(net.session.fetch_transaction, mallory.use(factory.create()).txid)
    receipt, height = bob.use(factory.create()), net.mine()
    safe = net.app(receipt.returned)
    confirm_instead(net, rival, height)
    with pytest.raises(InvalidInput):
        bob.use(safe.put())


@pytest.mark.parametrize("same_app", [True, False])
def test_G25_another_call_warns_if_it_takes_the_id_of_a_preview(net, same_app):
    bob, mallory, factory, other = started(net)
    preview = factory.preview(bob, factory.create())
    with pytest.warns(ChildIdWarning):
        assert (
            bob.use(factory.sponsor(mallory) if same_app else other.sponsor(bob)).returned
            == preview.returned
        )


def test_G25_a_sender_without_coins_is_warned_of_the_id(net, monkeypatch):
    bob, _, factory, _ = started(net)
    monkeypatch.setattr(net, "funds", 0)
    with pytest.warns(ChildIdWarning):
        net.wallet("poor").use(factory.sponsor(bob))


def test_a_step_cannot_store_the_id_that_an_earlier_step_has_lost(net):
    bob, mallory, factory, other = started(net)
    block = bob.together()
    block.use(other.announce(block.use(factory.create()).returned))
    block.preview()
    bob.pay(1_000, mallory)
    net.mine()
    with pytest.raises(LimitMissed):
        block.send()
