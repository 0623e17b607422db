"""A vault that lends to two strategies and unlocks profit over time, after Yearn v3."""

import grail
from grail import U64, Call, Map, Owner, Token, action, invariant

UNLOCK_BLOCKS = 20


class Strategy(grail.PooledApp):
    asset: Token
    balances: Map[Owner, U64] = Map()
    apps_may_read = True

    @action
    def deposit(self, tx: Call, amount: U64, receiver: Owner | None = None):
        tx.pay_in(self.asset, amount)
        self.balances[receiver or tx.sender] += amount

    @action
    def withdraw(self, tx: Call, amount: U64):
        self.balances[tx.sender] -= amount
        tx.pay_out(self.asset, amount)


class Vault(grail.PooledApp):
    asset: Token
    manager: Owner
    strategies: list[Strategy] = [...] * 2
    debts: list[U64] = [0, 0]
    locked: U64 = 0
    reported: U64 = 0

    def locked_profit(self) -> U64:
        elapsed = min(self.height - self.reported, UNLOCK_BLOCKS)
        return self.locked * (UNLOCK_BLOCKS - elapsed) // UNLOCK_BLOCKS

    def total_assets(self) -> U64:
        return self.holds(self.asset) + sum(self.debts) - self.locked_profit()

    @action
    def deposit(self, tx: Call, amount: U64) -> U64:
        shares = amount * self.shares // self.total_assets() if self.shares else amount
        tx.pay_in(self.asset, amount)
        tx.mint(shares)
        return shares

    @action
    def redeem(self, tx: Call, shares: U64) -> U64:
        amount = shares * self.total_assets() // self.shares
        for i, strategy in enumerate(self.strategies):
            idle = self.holds(self.asset)
            if idle >= amount:
                break
            if pulled := min(amount - idle, self.debts[i]):
                tx.call(strategy.withdraw(pulled))
                self.debts[i] -= pulled
        tx.burn(shares)
        tx.pay_out(self.asset, amount)
        return amount

    @action
    def update_debt(self, tx: Call, index: U64, target: U64):
        tx.require(tx.sender == self.manager, "only the manager")
        strategy, debt = self.strategies[index], self.debts[index]
        if target > debt:
            tx.call(strategy.deposit(target - debt))
        else:
            tx.call(strategy.withdraw(debt - target))
        self.debts[index] = target

    @action
    def process_report(self, tx: Call, index: U64):
        tx.require(tx.sender == self.manager, "only the manager")
        worth = self.strategies[index].balances[self]
        self.locked = self.locked_profit() + worth - self.debts[index]
        self.debts[index], self.reported = worth, tx.height

    @invariant
    def debts_are_backed(self, step) -> bool:
        return all(s.balances[self] >= debt for s, debt in zip(self.strategies, self.debts))

    @invariant
    def only_the_manager_lends(self, step) -> bool:
        return sum(self.debts) <= sum(step.before.debts) or step.sender == self.manager


def story(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    usd = alice.issue(10**9, "USD").token
    alice.transfer(usd, 100_000, bob)
    first, second = (alice.deploy(Strategy(asset=usd)) for _ in range(2))
    app = alice.deploy(Vault(asset=usd, manager=alice, strategies=[first, second]), name="YV")
    bob.use(app.deposit(100_000))
    alice.use(app.update_debt(0, 30_000))
    alice.use(app.update_debt(1, 60_000))
    alice.use(first.deposit(10_000, receiver=app))  # a yield
    begin = net.height
    alice.use(app.process_report(0))
    net.mine_to(begin + 10)
    assert app.total_assets() == 105_000
    assert bob.use(app.redeem(80_000)).gets["USD"] == 84_000
    assert app.state.debts == [0, 26_000]
