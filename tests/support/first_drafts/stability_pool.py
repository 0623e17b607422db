"""Liquity's stability pool: deposits cancel liquidated debt, and share the collateral."""

from typing import NamedTuple

import pytest

from grail import SATS, U64, U128, Call, Map, Owner, PooledApp, Token, action
from grail.errors import Unsatisfied

ONE = 10**18
RESCALE = 10**9


class Deposit(NamedTuple):
    amount: U64
    product: U128
    gains: U128
    epoch: U64
    scale: U64


class StabilityPool(PooledApp):
    lusd: Token
    manager: Owner
    total: U64 = 0
    product: U128 = ONE
    epoch: U64 = 0
    scale: U64 = 0
    gains: Map[U64, Map[U64, U128]] = Map()
    deposits: Map[Owner, Deposit] = Map()

    def compounded(self, who: Owner) -> U64:
        deposit = self.deposits.get(who)
        if deposit is None or deposit.epoch < self.epoch:
            return 0
        match self.scale - deposit.scale:
            case 0:
                return deposit.amount * self.product // deposit.product
            case 1:
                return deposit.amount * self.product // deposit.product // RESCALE
            case _:
                return 0

    def gain(self, who: Owner) -> U64:
        deposit = self.deposits.get(who)
        if deposit is None:
            return 0
        sums = self.gains[deposit.epoch]
        earned = sums[deposit.scale] - deposit.gains + sums[deposit.scale + 1] // RESCALE
        return deposit.amount * earned // deposit.product // RESCALE

    def _restart(self, tx, amount):
        if gain := self.gain(tx.sender):
            tx.pay_out(SATS, gain)
        if amount:
            now = self.gains[self.epoch][self.scale]
            self.deposits[tx.sender] = Deposit(amount, self.product, now, self.epoch, self.scale)
        else:
            del self.deposits[tx.sender]

    @action
    def provide(self, tx: Call, amount: U64):
        self._restart(tx, self.compounded(tx.sender) + amount)
        self.total += amount
        tx.pay_in(self.lusd, amount)

    @action
    def withdraw(self, tx: Call, amount: U64 | None = None):
        """Take out an amount, or all, and the gains."""
        has = self.compounded(tx.sender)
        amount = has if amount is None else min(amount, has)
        self._restart(tx, has - amount)
        self.total -= amount
        tx.pay_out(self.lusd, amount, allow_zero=True)

    @action
    def offset(self, tx: Call, debt: U64, collateral: U64):
        assert tx.sender == self.manager, "only the manager may"
        assert 0 < debt <= self.total, f"the pool has only {self.total}"
        self.gains[self.epoch][self.scale] += collateral * RESCALE * self.product // self.total
        left = self.product * (self.total - debt)
        if not left:
            self.epoch, self.scale, self.product = self.epoch + 1, 0, ONE
        elif left // self.total < RESCALE:
            self.scale += 1
            self.product = left * RESCALE // self.total
        else:
            self.product = left // self.total
        assert self.product > 0
        self.total -= debt
        tx.pay_in(SATS, collateral)
        tx.pay_out(self.lusd, debt)


def story(net):
    manager, alice, bob = (net.wallet(name) for name in ("manager", "alice", "bob"))
    lusd = manager.issue(10**12, "LUSD").token
    for each in (alice, bob):
        manager.transfer(lusd, 10**11, each)
    pool = manager.deploy(StabilityPool(lusd=lusd, manager=manager), name="SP")
    alice.use(pool.provide(1_000))
    bob.use(pool.provide(3_000))
    with pytest.raises(Unsatisfied, match="the pool has only 4,?000"):
        manager.use(pool.offset(4_001, 1))
    manager.use(pool.offset(2_000, 40_000))  # each loses half
    assert (pool.compounded(alice), pool.gain(alice), pool.gain(manager)) == (500, 10_000, 0)
    gets = bob.use(pool.withdraw(1_000)).gets
    assert (gets[lusd], gets[SATS]) == (1_000, 30_000)
    manager.use(pool.offset(1_000, 30_000))  # empties the pool
    assert alice.use(pool.withdraw()).gets[SATS] == 25_000
    assert bob.use(pool.provide(10**11 // 2)).gets[SATS] == 15_000
    manager.use(pool.offset(10**11 // 2 - 10, 50_000))  # a new scale
    manager.use(pool.offset(5, 7_000))
    gets = bob.use(pool.withdraw()).gets
    assert (pool.state.scale, gets[lusd], gets[SATS]) == (1, 5, 57_000)
