"""Votes by locked tokens direct rewards to gauges."""

from typing import NamedTuple

from scenarios.ports import funded, run, with_and_without_proofs

from grail import U64, U128, Guarded, Map, Owner, PooledApp, Token, action

LONGEST, RATE, ONE = 200_000, 1_000, 10**18


class Controller(PooledApp):
    gov: Token
    total: U64 = 0
    weights: Map[Owner, U64] = Map()
    paid_at: Map[Owner, U64] = Map()

    class Lock(Guarded):
        owner: Owner
        gauge: Owner
        power: U64
        end: U64

    def start(self, tx):
        tx.pay_in(self.gov, 10**9)

    @action
    def lock(self, tx, amount: U64, blocks: U64, gauge: Owner):
        power = amount * min(blocks, LONGEST) // LONGEST
        lock = self.Lock(owner=tx.sender, gauge=gauge, power=power, end=tx.height + blocks)
        tx.open(lock, {self.gov: amount})
        self.weights[gauge] += power
        self.total += power

    @action
    def unlock(self, tx, lock: Lock):
        tx.require(tx.sender == lock.owner and tx.height >= lock.end, "not yours, or too early")
        self.weights[lock.gauge] -= lock.power
        self.total -= lock.power
        tx.close(lock)

    @action
    def pull(self, tx) -> U64:
        blocks = tx.height - self.paid_at.get(tx.sender, tx.height)
        due = blocks * RATE * self.weights[tx.sender] // max(self.total, 1)
        self.paid_at[tx.sender] = tx.height
        if due > 0:
            tx.pay_out(self.gov, due)
        return due


class Stake(NamedTuple):
    amount: U64
    paid: U128


class Gauge(PooledApp):
    lp: Token
    gov: Token
    controller: Controller
    per_unit: U128 = 0
    stakes: Map[Owner, Stake] = Map()

    def _settle(self, tx):
        reward = tx.call(self.controller.pull())
        if self.holds(self.lp) > 0:
            self.per_unit += reward * ONE // self.holds(self.lp)
        stake = self.stakes[tx.sender]
        if (due := stake.amount * (self.per_unit - stake.paid) // ONE) > 0:
            tx.pay_out(self.gov, due)
        return stake.amount

    @action
    def deposit(self, tx, amount: U64):
        self.stakes[tx.sender] = Stake(self._settle(tx) + amount, self.per_unit)
        tx.pay_in(self.lp, amount)

    @action
    def withdraw(self, tx, amount: U64):
        self.stakes[tx.sender] = Stake(self._settle(tx) - amount, self.per_unit)
        tx.pay_out(self.lp, amount)


def story(net):
    alice, bob, gov, lp = funded(net, "GOV", "LP")
    controller = alice.deploy(Controller(gov=gov), name="VOTES")
    gauge = alice.deploy(Gauge(lp=lp, gov=gov, controller=controller), name="GAUGE")
    alice.use(controller.lock(10**9, 100_000, gauge))
    bob.use(gauge.deposit(1_000))
    net.mine(9)
    assert bob.use(gauge.withdraw(1_000)).gets == {"GOV": 10_000, "LP": 1_000}


@with_and_without_proofs
def test_it_runs_as_its_author_wrote_it(proofs):
    run(story, proofs=proofs)
