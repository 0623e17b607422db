"""`compare` counts a fee that is paid in new shares, or says that it could not."""

import pytest

import grail
from grail import U64, Call, Owner, Token, action
from grail.studies.measures.backtest import Backtest

X = 10**10
PRICES = [1, 1.05, 0.97, 1.03]


class Plain(grail.PooledApp):
    a: Token
    b: Token
    admin: Owner
    due: U64 = 0
    trades = grail.Trades("a", "b", "sell", fee="_fee", reserves="_reserves")

    def start(self, tx: Call):
        tx.pay_in(self.a, X)
        tx.pay_in(self.b, X)
        tx.mint(X)

    def _fee(self, amount):
        return amount * 3 // 1_000

    def _reserves(self):
        return self.holds(self.a), self.holds(self.b)

    def _charge(self, _tx, shares):
        self.due += shares

    def _settle(self, _tx):
        return self.shares

    def _redeem(self, tx, shares):
        total = self._settle(tx)
        for token in (self.a, self.b):
            tx.pay_out(token, self.holds(token) * shares // total)
        tx.burn(shares)

    @action
    def sell(self, tx: Call, amount: U64, a_to_b: bool):
        paid, bought = (self.a, self.b) if a_to_b else (self.b, self.a)
        net = amount - self._fee(amount)
        tx.pay_out(bought, self.holds(bought) * net // (self.holds(paid) + net))
        tx.pay_in(paid, amount)
        self._charge(tx, self.shares * amount // (2_000 * self.holds(paid)))

    @action
    def remove(self, tx: Call, shares: U64, minimum: U64, deadline: U64):
        tx.require(shares >= minimum and tx.height <= deadline, "outside your limits")
        self._redeem(tx, shares)

    @action
    def harvest(self, tx: Call):
        tx.mint(self.due, to=self.admin, allow_zero=True)
        self.due = 0


class MintsInTrades(Plain):
    def _charge(self, tx, shares):
        tx.mint(shares, to=self.admin, allow_zero=True)


class MintsInWithdrawals(Plain):
    def _settle(self, tx):
        tx.mint(self.due, to=self.admin, allow_zero=True)
        self.due = 0
        return self.shares


class CountsInAField(Plain):
    def _settle(self, _tx):
        return self.shares + self.due


def deploy(app_class):
    sim = grail.simulate()
    alice = sim.wallet("alice")
    for name in "AB":
        alice.issue(10**15, name)
    return alice, alice.deploy(app_class(a="A", b="B", admin=sim.wallet("bob")))


def compare(app, on_step=None):
    result = grail.compare([app], PRICES, traders=None, on_step=on_step)
    [columns] = result.measured.values()
    return {key: values[-1] for key, values in columns.items()} | {"notes": result.notes}


def withdraw(sim, app, _price):
    sim.wallet("alice").use(app.remove(X // 10, 0, 10**6))


def harvest(sim, app, _price):
    sim.wallet("bob").use(app.harvest())


@pytest.mark.parametrize("app_class", [Plain, MintsInTrades, MintsInWithdrawals])
def test_the_result_is_what_a_diluted_provider_withdraws(app_class, monkeypatch):
    alice, app = deploy(app_class)
    execute = Backtest.execute_trade

    def repeat_in_the_original(self, side, fill):
        alice.use(app.sell(fill.offered, side == 0))
        return execute(self, side, fill)

    monkeypatch.setattr(Backtest, "execute_trade", repeat_in_the_original)
    last = compare(app)
    gets = alice.use(app.remove(X, 0, 10**6)).gets
    price = last["market"]
    withdrawn = (gets["A"] * price + gets["B"]) / (X * price + X) - 1
    assert last["result"] == pytest.approx(withdrawn, abs=1e-9)
    assert last["impermanent loss"] == pytest.approx(2 * price**0.5 / (1 + price) - 1, abs=1e-5)
    assert last["fees"] + last["impermanent loss"] == pytest.approx(last["result"])
    assert bool(last["notes"]) == (app_class is not Plain)


def test_it_does_not_matter_when_the_hook_has_due_shares_minted():
    _, app = deploy(MintsInWithdrawals)
    fees = compare(app)["fees"]
    assert compare(app, withdraw)["fees"] == pytest.approx(fees, rel=0.001)
    assert compare(app, harvest)["fees"] == pytest.approx(fees, rel=0.001)


def test_shares_that_only_the_hook_mints_are_a_fee_or_a_warning():
    _, app = deploy(Plain)
    assert compare(app, harvest)["fees"] < 0.8 * compare(app)["fees"]
    with pytest.warns(UserWarning, match="on_step"):
        compare(app, lambda *step: (harvest(*step), withdraw(*step)))


def test_a_withdrawal_that_contradicts_the_result_is_a_warning_until_reserves_are_declared():
    class Declared(CountsInAField):
        def _reserves(self):
            total = self.shares + self.due
            return [self.holds(token) * self.shares // total for token in (self.a, self.b)]

    with pytest.warns(UserWarning, match=r"remove\(\)"):
        compare(deploy(CountsInAField)[1])
    expected = compare(deploy(MintsInWithdrawals)[1])["result"]
    assert compare(deploy(Declared)[1])["result"] == pytest.approx(expected, abs=1e-7)


def test_new_shares_that_cannot_be_redeemed_are_a_warning():
    class Closed(MintsInTrades):
        remove = None

    with pytest.warns(UserWarning, match="shares"):
        assert compare(deploy(Closed)[1])["notes"]


def test_a_withdrawal_that_stops_working_is_noted():
    class Jammed(Plain):
        def _settle(self, tx):
            tx.require(self.due == 0, "harvest first")
            return self.shares

    assert compare(deploy(Jammed)[1])["notes"]
