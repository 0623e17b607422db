"""A deploy with `once=` pays once, whatever its name."""

import grail
from grail import U64, PooledApp, Token, action


class Box(PooledApp):
    token: Token

    def start(self, tx, stock: U64):
        tx.pay_in(self.token, stock)

    @action
    def take(self, tx, n: U64):
        tx.pay_out(self.token, n)


def test_a_deploy_that_is_named_like_its_class_can_be_repeated():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        gold = alice.issue(1_000, "GOLD").token
        first = alice.deploy(Box(token=gold), stock=100, name="BOX", once="box")
        again = alice.deploy(Box(token=gold), stock=100, name="BOX", once="box")
        assert again.contract == first.contract
        assert alice.balance().units(gold) == 900
