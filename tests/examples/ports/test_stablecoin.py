"""A stablecoin on zkBTC, with one action that adjusts a loan, and a stability pool that liquidates."""

from scenarios.ports import funded, run, with_and_without_proofs

import grail
from grail import I64, U64, Guarded, OracleKey, Owner, PooledApp, Price, Token, action


class Stable(PooledApp):
    btc: Token
    oracle: OracleKey

    class Loan(Guarded):
        owner: Owner
        debt: U64

    def _is_safe(self, loan, price):
        price.require_signed(self.oracle, within=6)
        return price.of(loan.holds(self.btc)) * 100 >= loan.debt * 110

    @action
    def open(self, tx):
        tx.open(self.Loan(owner=tx.sender, debt=0))

    @action
    def adjust(self, tx, loan: Loan, collateral: I64, debt: I64, price: Price):
        tx.require(tx.sender == loan.owner, "only its owner may")
        if collateral > 0:
            tx.pay_in(self.btc, collateral, to=loan)
        elif collateral < 0:
            tx.pay_out(self.btc, -collateral, out_of=loan)
        if debt > 0:
            tx.mint(debt)
        elif debt < 0:
            tx.burn(-debt)
        loan.debt += debt
        tx.require(self._is_safe(loan, price), "too little collateral")

    @action
    def liquidate(self, tx, loan: Loan, price: Price):
        tx.require(not self._is_safe(loan, price), "the loan is safe")
        tx.burn(loan.debt)
        tx.close(loan)


class StabilityPool(PooledApp):
    btc: Token
    stable: Stable

    @action
    def provide(self, tx, amount: U64):
        tx.pay_in(self.stable.token, amount)
        tx.mint(amount)

    @action
    def absorb(self, tx, loan: Stable.Loan, price: Price):
        tx.call(self.stable.liquidate(loan, price))


def story(net):
    alice, bob = funded(net)
    for wallet in (alice, bob):
        deposit = wallet.deposit(2 * 10**7)
        net.mine(6)
        wallet.peg_in(deposit)
    oracle = grail.Oracle()
    stable = alice.deploy(Stable(btc=net.zkbtc, oracle=oracle), name="USD")
    pool = alice.deploy(StabilityPool(btc=net.zkbtc, stable=stable), name="POOL")
    for wallet, sats in ((alice, 10**7), (bob, 10**6)):
        [loan] = wallet.use(stable.open()).opened
        wallet.use(stable.adjust(loan, sats, 800, oracle.sign(stable, 100_000)))
    alice.use(pool.provide(800))
    alice.use(pool.absorb(loan, oracle.sign(stable, 85_000)))
    assert (pool.state.holds["zkBTC"], stable.state.shares) == (10**6, 800)


@with_and_without_proofs
def test_it_runs_as_its_author_wrote_it(proofs):
    run(story, proofs=proofs)
