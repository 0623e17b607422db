"""Apps whose steps give ids, coins and callees' results to the later steps of a block."""

import grail
from grail import U64, Map, Owner, Token, action


class Bank(grail.PooledApp):
    """Anybody can fund any account, so a wrong id would be a gift."""

    gold: Token
    usd: Token
    count: U64 = 0
    owners: Map[U64, Owner] = Map(capacity=3)
    credit: Map[U64, U64] = Map(capacity=3)

    class Box(grail.Guarded):
        size: U64

    @action
    def join(self, tx) -> U64:
        tx.require(self.count < 4, "the bank is full")
        self.count += 1
        self.owners[self.count] = tx.sender
        return self.count

    @action
    def fund(self, tx, account: U64, units: U64):
        tx.pay_in(self.gold, units)
        self.credit[account] += units

    @action
    def give(self, tx, units: U64):
        tx.pay_in(self.gold, units)

    @action
    def stock(self, tx, units: U64):
        tx.pay_in(self.gold, units)
        tx.pay_in(self.usd, units)

    @action
    def buy_gold(self, tx, units: U64):
        tx.pay_in(self.usd, units)
        tx.pay_out(self.gold, units)

    @action
    def sell_gold(self, tx, units: U64):
        tx.pay_in(self.gold, units)
        tx.pay_out(self.usd, units)

    @action
    def make(self, tx):
        tx.open(self.Box(size=7))

    def worth(self, box: Box) -> U64:
        return box.size + self.count


class Router(grail.PooledApp):
    usd: Token
    gold: Token
    exchange: grail.Exchange

    @action
    def buy(self, tx, dollars: U64, minimum: U64) -> U64:
        tx.pay_in(self.usd, dollars)
        bought = tx.swap(self.exchange, self.usd, dollars, get=self.gold, min_out=minimum)
        tx.pay_out(self.gold, bought)
        return bought


class Till(grail.PooledApp):
    usd: Token

    @action
    def sweep(self, tx) -> U64:
        return tx.collect(self.usd)


class Courier(grail.PooledApp):
    usd: Token

    @action
    def send(self, tx, units: U64, to: Owner):
        tx.pay_in(self.usd, units)
        tx.pay_out(self.usd, units, to=to)


def open_bank(net):
    """Deploy these apps and two equal pools. Bob gets a billion units of each token."""
    alice = net.wallet("alice")
    for token in "GOLD", "USD":
        alice.issue(10**12, token)
        alice.transfer(token, 10**9, net.wallet("bob"))
    for name in "ONE", "TWO":
        alice.create_pool("GOLD", 10**9, "USD", 10**9, name=name)
    alice.deploy(Bank(gold="GOLD", usd="USD"), name="BANK")
    alice.deploy(Router(usd="USD", gold="GOLD", exchange=net.app("ONE")), name="ROUTER")
    alice.deploy(Till(usd="USD"), name="TILL")
    alice.deploy(Courier(usd="USD"), name="COURIER")
    net.mine(7)
    return net
