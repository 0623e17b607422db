"""The audit plays an app together with the apps that its fields name."""

# ruff: noqa: ARG002 -- every action takes `tx`

from itertools import islice

import pytest
from uniswap_v2 import ONE, Pair

import grail
from grail import U64, U128, Call, Guarded, Owner, PooledApp, Token, action, invariant
from grail.apps.pool.rules import Pool
from grail.auditing import thief
from grail.auditing.sandwich import SandwichThief
from grail.auditing.search import Search


class SpotLender(PooledApp):
    gold: Token
    usd: Token
    pair: Pair

    class Loan(Guarded):
        borrower: Owner
        debt: U64

    def start(self, tx: Call, amount: U64):
        tx.pay_in(self.usd, amount)

    def value(self, pledge: U64):
        return pledge * self.pair.holds(self.usd) // self.pair.holds(self.gold)

    @action
    def borrow(self, tx: Call, amount: U64, pledge: U64):
        tx.require(2 * amount <= self.value(pledge), "too small a pledge")
        tx.open(self.Loan(borrower=tx.sender, debt=amount), {self.gold: pledge})
        tx.pay_out(self.usd, amount)


class LastBlockLender(SpotLender):
    """Its average may be that of a single block."""

    price: U128 = 0
    price_sum: U128 = 0

    def value(self, pledge: U64):
        return pledge * self.price // ONE

    @action
    def update(self, tx: Call):
        tx.require(self.pair.token0 == self.gold, "another pair")
        self.price = self.pair.average_price(self.price_sum, tx.blocks_since_last)
        self.price_sum = self.pair.price_sum0


class SpotFund(PooledApp):
    """Sells its shares at the pool's present price, and redeems them in kind."""

    gold: Token
    usd: Token
    pool: Pool

    def start(self, tx: Call, amount: U64):
        tx.pay_in(self.gold, amount)
        tx.mint(amount)

    @action
    def join(self, tx: Call, amount: U64):
        gold = self.holds(self.gold) * self.pool.holds(self.usd) // self.pool.holds(self.gold)
        tx.buy_shares(self.usd, amount, of=self.holds(self.usd) + gold)

    @action
    def leave(self, tx: Call, shares: U64):
        for token in (self.gold, self.usd):
            tx.leave(token, self.holds(token) - shares * self.holds(token) // (self.shares + 1))
        tx.burn(shares)

    @invariant
    def shares_keep_their_worth(self, step):
        return True


class Buyer(PooledApp):
    """Lets anybody make it buy, at any price."""

    gold: Token
    usd: Token
    pair: Pair

    def start(self, tx: Call, amount: U64):
        tx.pay_in(self.usd, amount)

    @action
    def buy(self, tx: Call, amount: U64):
        tx.call(self.pair.sell(self.usd, amount))


def worth(balance, price):
    return balance.units("USD") + balance.units("GOLD") * price


def robbed(audit, on, monkeypatch):
    """Run the printed theft, and return what zoe has gained in dollars at the old price."""
    honest, theft = audit.theft.split("\n\n")
    names = {"grail": grail, **globals()}
    monkeypatch.setattr(grail, "local", on)
    exec(honest, names)
    with names["net"]:
        held = (names.get("the_pair") or names["the_pool"]).state.holds
        before, price = names["zoe"].balance(), held["USD"] / held["GOLD"]
        exec(theft, names)
        return worth(names["zoe"].balance(), price) - worth(before, price)


def simulated(**_):
    return grail.simulate(automine=False)


@pytest.fixture(scope="module")
def spot():
    return SpotLender.audit(progress=False)


@pytest.mark.filterwarnings("ignore:.*this trade is large")
def test_three_transactions_of_a_block_rob_a_lender_that_reads_the_spot_price(spot, monkeypatch):
    assert spot.promise == thief.INVARIANT_NAME
    calls = [
        line.split()[2].partition("(")[0]
        for line in spot.counterexample
        if line.startswith("zoe calls")
    ]
    assert calls == ["pair.sell", "borrow", "pair.sell"]
    assert robbed(spot, simulated, monkeypatch) > 0


def test_the_thief_tries_calls_in_which_she_neither_pays_nor_gets():
    search = Search(Buyer, seed=1)
    assert not any(islice(search.play(), 3))
    zoe = SandwichThief(search.chain, seed=1)
    states = (moment.state for moment, _ in search.accepted["buy"])
    assert {move.step.action for each in states for move in zoe._find_free_calls(each)} == {"buy"}


@pytest.mark.nightly
@pytest.mark.filterwarnings("ignore::UserWarning")
@pytest.mark.parametrize("app", [SpotLender, LastBlockLender, SpotFund, Buyer])
def test_the_printed_theft_works_with_circuits(app, monkeypatch):
    audit = app.audit(progress=False)
    assert audit.promise == thief.INVARIANT_NAME, str(audit)
    assert robbed(audit, grail.local, monkeypatch) > 0


class Box(PooledApp):
    gold: Token

    class Locker(Guarded):
        owner: Owner

    @action
    def lock(self, tx: Call, amount: U64):
        tx.open(self.Locker(owner=tx.sender), {self.gold: amount})

    @action
    def unlock(self, tx: Call, locker: Locker):
        tx.require(tx.sender == locker.owner, "not yours")
        tx.close(locker)


class Saver(PooledApp):
    gold: Token
    box: Box
    locked: U64 = 0

    def start(self, tx: Call, amount: U64):
        tx.pay_in(self.gold, amount)

    @action
    def lock(self, tx: Call, amount: U64):
        tx.call(self.box.lock(amount))
        self.locked += amount

    @action
    def unlock(self, tx: Call, locker: Box.Locker):
        tx.call(self.box.unlock(locker))  # forgets `locked`

    @invariant
    def nothing_is_lost(self, step):
        """The saver counts what it has locked."""
        was = step.before
        return self.holds(self.gold) + self.locked == was.holds(self.gold) + was.locked


def test_the_audit_passes_a_coin_of_another_app():
    audit = Saver.audit(progress=False)
    assert audit.broken == "The saver counts what it has locked"
    assert "unlock(locker=box's Locker 1)" in audit.counterexample[-1]


class Till(PooledApp):
    usd: Token
    owner: Owner

    @action
    def empty(self, tx: Call):
        tx.pay_out(self.usd, tx.collect(self.usd))


def test_payments_wait_for_an_app_that_collects():
    assert Till.audit(progress=False).promise == "owners_keep_the_pool"


class Meter(PooledApp):
    gold: Token
    is_on: bool = False

    @action
    def switch_on(self, tx: Call):
        self.is_on = True


class Relay(PooledApp):
    gold: Token
    meter: Meter

    @action
    def forward(self, tx: Call) -> bool:
        return self.meter.is_on


class Panel(PooledApp):
    usd: Token
    relay: Relay
    meter: Meter
    has_seen: bool = False

    @action
    def look(self, tx: Call):
        self.has_seen = tx.call(self.relay.forward())

    @invariant
    def meter_stays_off(self, step):
        """The meter stays off."""
        return not self.has_seen


def test_the_audit_reaches_the_app_of_a_callees_field():
    audit = Panel.audit(quick=True, progress=False)
    assert audit.broken == "The meter stays off"
    assert "relay.meter.switch_on(" in audit.counterexample[1]
    assert any(gap.endswith(": Meter") for gap in audit.not_checked)
