"""Maps, events, notes, return values and escrows in a transaction of several apps."""

from __future__ import annotations

import pytest
from sample_apps.map_apps import SIZE, Ledger, PrivatePool
from scenarios.risks import rejected

from grail import SATS, U64, Escrow, PooledApp, Token, action
from grail.calls.user_warnings import PrivacyWarning

pytestmark = pytest.mark.devnet


class Counter(PooledApp):
    count: U64 = 5_000

    @action
    def tick(self, tx):
        self.count += 1
        tx.pay_in(SATS, 2_000)
        return self.count


def test_a_returned_number_follows_into_a_map_and_each_step_shows_its_own(net, alice, bob):
    counter, ledger = alice.deploy(Counter), alice.deploy(Ledger)
    net.mine()

    def block(rival):
        with bob.together(once="k", at_least={SATS: -7_002}) as t:
            t.use(ledger.deposit(t.use(counter.tick()).returned))
            if rival:
                alice.use(counter.tick())
                alice.use(ledger.deposit(3_000))
        return t.receipt

    for receipt in (block(rival=True), block(rival=False)):
        assert receipt.gets == {"sats": -7_002}
        assert [(step.returned, step.wrote) for step in receipt.steps] == [
            (5_002, {}),
            (None, {"balances[bob]": 5_002}),
        ]
        assert "balances[bob] = 5,002" in str(receipt)
    with net.connect() as other:
        there = other.app(ledger.contract)
        assert (there.state.balances[bob], there.history()[-1].sender) == (5_002, "bob")


@pytest.mark.nightly
def test_a_private_step_warns_if_another_step_names_the_wallet(market, net, alice, bob):
    pool = alice.deploy(PrivatePool)
    net.mine()
    note = alice.note(pool, 1)
    alice.use(pool.deposit(note))
    t = bob.together()
    t.use(pool.withdraw(note))
    t.use(market["AB"].swap(1_000, a_to_b=True))
    with rejected():
        t.send()
    with pytest.warns(PrivacyWarning):
        t.preview()
    with pytest.warns(PrivacyWarning):
        assert t.send().gets == {"A": -1_000, "B": 996, "sats": SIZE}


class Desk(PooledApp):
    wanted: Token
    offered: Token

    class Order(Escrow):
        least: U64

    @action
    def fill(self, tx, order: Order):
        """The caller takes what the order holds, and pays its price."""
        tx.leave(self.offered, 0, order)
        tx.leave(self.wanted, order.least, order)


def test_an_order_is_filled_with_what_it_holds_and_a_repeat_finds_it_again(market, net, bob, zoe):
    desk = bob.deploy(Desk, wanted="B", offered="A")
    net.mine()
    bob.place(desk, {"A": 10_000}, least=9_000)
    net.mine()
    [order] = desk.positions
    for _ in range(2):
        with zoe.together(once="k") as t:
            t.use(market["AB"].swap(t.use(desk.fill(order)).gets["A"], a_to_b=True))
        assert t.receipt.gets == market.holds("zoe") == {"B": 969}
        assert t.receipt.steps[0].gets == {"A": 10_000, "B": -9_000}
    assert market.holds("bob")["B"] == 9_000
