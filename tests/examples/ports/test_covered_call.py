"""Covered calls. A writer gets two tokens: the option, and shares of what is left at the expiry."""

from scenarios.ports import funded, run, with_and_without_proofs

import grail
from grail import U64, PooledApp, Token, action


class Calls(PooledApp):
    gold: Token
    usd: Token
    strike: U64
    expiry: U64
    option: Token = grail.OwnToken()

    @action
    def write(self, tx, amount: U64):
        tx.require(tx.height < self.expiry, "expired")
        tx.pay_in(self.gold, amount)
        tx.mint(amount)
        tx.mint(amount, token=self.option)

    @action
    def exercise(self, tx, amount: U64):
        tx.require(tx.height < self.expiry, "expired")
        tx.burn(amount, token=self.option)
        tx.pay_in(self.usd, amount * self.strike)
        tx.pay_out(self.gold, amount)

    @action
    def redeem(self, tx, shares: U64):
        tx.require(tx.height > self.expiry, "too early")
        for token in (self.gold, self.usd):
            tx.pay_out(token, self.holds(token) * shares // self.shares, allow_zero=True)
        tx.burn(shares)


def story(net):
    alice, bob, gold, usd = funded(net, "GOLD", "USD")
    calls = alice.deploy(Calls(gold=gold, usd=usd, strike=3, expiry=net.height + 20), name="CALL")
    alice.use(calls.write(1_000))
    alice.transfer(calls.state.option, 1_000, bob)
    assert bob.use(calls.exercise(1_000)).gets["GOLD"] == 1_000
    net.mine(20)
    assert alice.use(calls.redeem(1_000)).gets == {"USD": 3_000, "CALL": -1_000}


@with_and_without_proofs
def test_it_runs_as_its_author_wrote_it(proofs):
    run(story, proofs=proofs)
