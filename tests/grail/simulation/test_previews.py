"""Sending a preview compares quotes only if the call's effects have changed."""

import pytest

import grail
from grail import SATS, U64, Map, Owner, action
from grail.client.guards.trade_limits import Quoted
from grail.errors import LimitMissed


class Shop(grail.PooledApp):
    """Each action depends on the height in one effect only."""

    points: Map[Owner, U64] = Map(capacity=7)

    class Ticket(grail.Guarded):
        price: U64

    @action
    def pay(self, tx):
        tx.pay_in(SATS, 10 * tx.height)

    @action
    def mint(self, tx):
        tx.mint(10**12 // tx.height)

    @action
    def open(self, tx):
        tx.open(self.Ticket(price=10 * tx.height))

    @action
    def write(self, tx):
        self.points[tx.sender] = 10 * tx.height


ACTIONS = ["pay", "mint", "open", "write"]


@pytest.mark.parametrize("name", ACTIONS)
def test_an_unchanged_preview_is_sent_without_comparing_quotes(name, monkeypatch):
    alice = grail.simulate().wallet("alice")
    shop = alice.deploy(Shop)
    preview = shop.preview(alice, shop.action(name))
    monkeypatch.delattr(Quoted, "check_all")
    assert alice.use(preview).gets == preview.gets


@pytest.mark.parametrize("name", ACTIONS)
def test_a_preview_whose_effect_has_changed_is_rejected(name):
    sim = grail.simulate()
    alice = sim.wallet("alice")
    shop = alice.deploy(Shop)
    preview = shop.preview(alice, shop.action(name))
    sim.travel(100)
    with pytest.raises(LimitMissed):
        alice.use(preview)
