"""Calls of a simulated app do not count as edits of its class."""

import grail
from grail import U64, Owner, PooledApp, Token, action


class Basket(PooledApp):
    tokens: list[Token] = [...] * 2
    owners: list[Owner] = [...] * 2

    @action
    def add(self, tx, amount: U64):
        tx.require(tx.sender == self.owners[0])
        tx.pay_in(self.tokens[1], amount)


def test_an_app_opens_with_its_class_after_a_call_has_read_its_lists():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    tokens = [alice.issue(100, name).token for name in "AB"]
    basket = alice.deploy(Basket(tokens=tokens, owners=[alice, sim.wallet("bob")]), name="BASKET")
    alice.use(basket.add(5))
    assert sim.app("BASKET", Basket).contract == basket.contract
