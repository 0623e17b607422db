"""Apps whose reads depend on the order of calls."""
# ruff: noqa: ARG002 -- every action takes `tx`

from grail import SATS, U64, Guarded, Map, Owner, PooledApp, Token, action


class Register(PooledApp):
    keeper: Owner
    debts: Map[Owner, U64] = Map(capacity=7)
    apps_may_read = True

    @action
    def hand_over(self, tx, to: Owner):
        tx.require(tx.sender == self.keeper, "only the keeper may")
        self.keeper = to

    @action
    def add(self, tx, who: Owner, sats: U64):
        tx.require(tx.sender == self.keeper, "only the keeper may")
        self.debts[who] += sats


class Pledges(PooledApp):
    register: Register
    pledges: Map[Owner, U64] = Map(capacity=7)
    apps_may_read = True

    @action
    def pledge(self, tx, sats: U64):
        tx.pay_in(SATS, sats)
        self.pledges[tx.sender] += sats

    @action
    def withdraw(self, tx, sats: U64):
        tx.require(self.register.debts[tx.sender] == 0, "repay first")
        self.pledges[tx.sender] -= sats
        tx.pay_out(SATS, sats)


class Lender(PooledApp):
    register: Register
    vault: Pledges

    def start(self, tx):
        tx.pay_in(SATS, 500_000)

    @action
    def borrow(self, tx, sats: U64):
        tx.call(self.register.add(tx.sender, sats))
        tx.require(2 * self.register.debts[tx.sender] <= self.vault.pledges[tx.sender], "no pledge")
        tx.pay_out(SATS, sats)


class Robber(PooledApp):
    """A thief's app, which takes a loan and its pledge in one action."""

    lender: Lender
    vault: Pledges

    @action
    def pledge(self, tx):
        tx.pay_in(SATS, 1_000_000)
        tx.call(self.vault.pledge(1_000_000))

    @action
    def rob(self, tx):
        tx.call(self.lender.borrow(500_000))
        tx.call(self.vault.withdraw(1_000_000))
        tx.pay_out(SATS, 1_500_000)


def lending(net):
    """Deploy a lender at which bob has pledged. Returns the register, the vault and the lender."""
    alice = net.wallet("alice")
    register = alice.deploy(Register(keeper=alice), name="REGISTER")
    vault = alice.deploy(Pledges(register=register), name="VAULT")
    lender = alice.deploy(Lender(register=register, vault=vault), name="LENDER")
    net.mine()
    alice.use(register.hand_over(lender))
    net.wallet("bob").use(vault.pledge(1_000_000))
    net.mine()
    return register, vault, lender


class Bank(PooledApp):
    token: Token
    debt: U64 = 0
    fee: U64 = 3
    rates: list[U64] = [0, 0]  # noqa: RUF012
    drawn: Map[U64, U64] = Map(capacity=7)
    apps_may_read = True

    class Loan(Guarded):
        debt: U64
        rate: U64

    def start(self, tx):
        tx.pay_in(self.token, 1_000)
        tx.open(self.Loan(debt=0, rate=5))

    def owed(self):
        return self.debt + self.fee

    @action
    def add(self, tx, sats: U64):
        self.debt += sats
        self.rates[0] += sats
        self.drawn[1] += sats

    @action
    def renew(self, tx, rate: U64):
        self.rates = [rate, rate]

    @action
    def lend(self, tx, loan: Loan, sats: U64):
        loan.debt += sats


class Middle(PooledApp):
    bank: Bank

    @action
    def add(self, tx, sats: U64):
        tx.call(self.bank.add(sats))

    @action
    def check(self, tx):
        tx.require(self.bank.debt <= 10, "too much debt")

    @action
    def drawn(self, tx, key: U64):
        return self.bank.drawn[key] + 1

    @action
    def fee(self, tx):
        return self.bank.fee + 1


class CallsThenChecks(PooledApp):
    bank: Bank
    middle: Middle

    @action
    def go(self, tx, sats: U64):
        tx.call(self.bank.add(sats))
        tx.call(self.middle.check())

    @action
    def other_key(self, tx, key: U64):
        tx.call(self.bank.add(500))
        return tx.call(self.middle.drawn(key))


class ReadsAfterMiddle(PooledApp):
    bank: Bank
    middle: Middle

    @action
    def go(self, tx, sats: U64):
        tx.call(self.middle.add(sats))
        return self.bank.debt + 1

    @action
    def asks(self, tx, sats: U64):
        tx.call(self.middle.add(sats))
        return self.bank.owed() + self.bank.drawn[1]


class HoldsAMap(PooledApp):
    bank: Bank

    @action
    def go(self, tx, sats: U64):
        drawn = self.bank.drawn
        tx.call(self.bank.add(sats))
        return drawn[1] + 1


class HoldsAList(PooledApp):
    bank: Bank

    @action
    def go(self, tx, sats: U64):
        rates = self.bank.rates
        tx.call(self.bank.add(sats))
        return rates[0] + 1

    @action
    def replaced(self, tx, rate: U64):
        rates = self.bank.rates
        tx.call(self.bank.renew(rate))
        return 1_000 * self.bank.rates[0] + sum(rates)


class PassesACoin(PooledApp):
    bank: Bank

    @action
    def go(self, tx, loan: Bank.Loan, sats: U64):
        tx.call(self.bank.lend(loan, sats))
        return loan.debt + 1


class CountsTheToken(PooledApp):
    bank: Bank

    @action
    def go(self, tx):
        return self.bank.holds(self.bank.token) + 1


class Harmless(PooledApp):
    """Reads, after its calls, only what they leave as it was."""

    bank: Bank
    middle: Middle

    @action
    def fee(self, tx):
        tx.call(self.bank.add(500))
        return tx.call(self.middle.fee())

    @action
    def own_fee(self, tx):
        tx.call(self.middle.add(500))
        return self.bank.fee + 1

    @action
    def coin(self, tx, loan: Bank.Loan):
        debt, drawn, rates = loan.debt, self.bank.drawn, self.bank.rates
        tx.call(self.bank.lend(loan, 500))
        return debt + loan.rate + drawn[1] + rates[0]
