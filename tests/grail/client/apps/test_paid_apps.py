"""Wallets lose no payment to an app unnoticed, and receipts name the app."""

from types import SimpleNamespace
from typing import Annotated

import pytest

import grail
from grail import SATS, U64, Bytes32, Call, Owner, PooledApp, Token, action
from grail.client.guards.name_clashes import AppWarning
from grail.errors import InvalidInput


class Payer(PooledApp):
    usd: Token
    gold: Token
    heir: Owner

    @action
    def send(self, tx: Call, token: Token, to: Annotated[list[Owner], grail.Length(1, 1)]) -> None:
        tx.pay_in(token, 5)
        tx.pay_out(token, 5, to=to[0])

    @action
    def tip(self, tx: Call, to: Owner) -> None:
        tx.pay_in(SATS, 5_000)
        tx.pay_out(SATS, 5_000, to=to)

    @action
    def name_heir(self, tx: Call, to: Owner) -> None:  # noqa: ARG002 -- every action takes `tx`
        self.heir = to

    @action
    def bequeath(self, tx: Call) -> None:
        tx.pay_in(self.gold, 5)
        tx.pay_out(self.gold, 5, to=self.heir)


class Heir(PooledApp):
    """Collects only dollars. Circuits have its first field in two halves."""

    gold: Token
    will: Bytes32
    usd: Token

    @action
    def collect(self, tx: Call) -> U64:
        return tx.collect(self.usd)


def deployed(net):
    alice = net.wallet("alice")
    for name in ("USD", "GOLD"):
        alice.issue(1_000, name)
    net.mine()
    payer = alice.deploy(Payer(usd="USD", gold="GOLD", heir=alice), name="PAYER")
    heir = alice.deploy(Heir(gold="GOLD", will=bytes(32), usd="USD"), name="HEIR")
    net.mine()
    return SimpleNamespace(net=net, alice=alice, payer=payer, heir=heir)


@pytest.fixture(scope="module")
def worlds():
    with grail.local(1, 1, proofs=False) as net:
        yield {"chain": deployed(net), "simulation": deployed(grail.simulate())}


@pytest.fixture(params=["chain", "simulation"])
def w(worlds, request):
    with worlds[request.param].net.undo():
        yield worlds[request.param]


on_a_chain = pytest.mark.parametrize("w", ["chain"], indirect=True)


def test_a_payment_that_the_named_app_never_collects_is_refused(w):
    with pytest.raises(InvalidInput):
        w.alice.use(w.payer.send("GOLD", [w.heir]))
    with pytest.raises(InvalidInput):
        w.payer.preview(w.alice, w.payer.tip(w.heir))
    with pytest.raises(InvalidInput), w.alice.together() as t:
        t.use(w.payer.tip(w.heir))
    w.alice.use(w.payer.send("USD", [w.heir]))
    assert w.heir.waiting == {"USD": 5}


def test_a_stored_payee_that_never_collects_blocks_no_call(w):
    w.alice.use(w.payer.name_heir(w.heir))
    with pytest.warns(AppWarning):
        w.alice.use(w.payer.bequeath())
    assert w.heir.waiting == {"GOLD": 5}


@on_a_chain
def test_a_plain_payment_to_the_address_of_an_app_must_be_collectable(w):
    w.alice.use(w.payer.name_heir(w.heir))
    address = w.payer.state.heir.address
    with pytest.raises(InvalidInput):
        w.alice.transfer("GOLD", 5, address)
    with pytest.raises(InvalidInput):
        w.alice.pay(5_000, address)
    w.alice.transfer("USD", 5, address)
    w.net.mine()
    assert w.alice.use(w.heir.collect()).returned == 5


@on_a_chain
def test_receipts_name_the_app_at_which_a_payment_waits(w):
    paid = w.alice.use(w.payer.send("USD", [w.heir])).flow
    collected = w.alice.use(w.heir.collect()).flow
    for parts in (paid.made, collected.spent):
        assert [(p.whose, p.charms) for p in parts if p.waiting] == [("HEIR", {"USD": 5})]


@on_a_chain
def test_a_preview_of_several_steps_promises_no_payment_that_the_operators_refuse(w):
    session = w.alice.inner.session
    guarded = SimpleNamespace(
        script=session.context().get_guarded_address(w.payer.contract).script_pubkey
    )
    t = w.alice.together()
    t.use(w.payer.tip(guarded))
    with pytest.raises(grail.errors.SpellIncorrect):
        t.preview()
    t.cancel()


def test_an_app_is_an_owner_from_its_deployment_until_that_is_undone(w):
    with w.net.undo():
        app = w.alice.deploy(Heir(gold="GOLD", will=bytes(32), usd="USD"))
        w.alice.deploy(Payer(usd="USD", gold="GOLD", heir=app))
    with pytest.raises(InvalidInput):
        w.alice.use(w.payer.send("USD", [app]))
