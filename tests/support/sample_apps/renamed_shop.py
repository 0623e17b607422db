"""Two apps and a token, and each kind of call whose intent had a local name in version 0.7.0."""

from dataclasses import dataclass
from typing import Any

from grail import U64, Escrow, PooledApp, Token, action


class Shop(PooledApp):
    token: Token

    class Order(Escrow):
        price: U64

    def start(self, tx):
        tx.pay_in(self.token, 10_000)

    @action
    def take(self, tx, n: U64):
        tx.pay_out(self.token, n)

    @action
    def put(self, tx, n: U64):
        tx.pay_in(self.token, n)
        tx.emit("Put", n=n)

    @action
    def fill(self, tx, order: Order):
        tx.leave(self.token, order.price, order)


@dataclass
class Shops:
    net: Any
    alice: Any
    gold: Any
    east: Any
    west: Any


def open_shops(net):
    alice = net.wallet("alice")
    gold = alice.issue(10**6, "GOLD").token
    east = alice.deploy(Shop(token=gold), name="EAST")
    west = alice.deploy(Shop(token=gold), name="WEST")
    net.wallet("owner")
    net.mine()
    return Shops(net, alice, gold, east, west)


def rename_all(shops):
    """Newer tokens take the names, so that GOLD and EAST become GOLD.1 and EAST.1."""
    for name in ("GOLD", "EAST"):
        shops.net.session.labels.pass_on(name)
        shops.net.wallet("owner").issue(5, name)
    assert shops.east.name == "EAST.1"


def use_action(shops, units, once):
    return shops.alice.use(shops.east.take(units), once=once)


def place_order(shops, units, once):
    return shops.alice.place(shops.east, {shops.gold: units}, price=1, once=once)


def link_steps(shops, units, once):
    with shops.alice.together(once=once) as block:
        taken = block.use(shops.east.take(units))
        block.use(shops.west.put(taken.gets[shops.gold] // 2))
    return block.receipt


CALLS = (use_action, place_order, link_steps)
