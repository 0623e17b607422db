"""An action that does something for each order is paid for those that are there."""

from __future__ import annotations

import pytest

import grail
from grail import U64, Call, Escrow, PooledApp, Token, action
from grail.client import app_coins


class Desk(PooledApp):
    """Whoever serves orders has a reward for each."""

    tickets: Token
    usd: Token
    served: U64 = 0

    class Order(Escrow):
        least: U64

    def start(self, tx: Call, stock: U64) -> None:
        tx.pay_in(self.usd, stock)

    @action
    def serve(self, tx: Call, orders: list[Order]) -> None:
        for order in orders:
            got = order.holds(self.tickets)
            tx.require(10 * got >= order.least, "less than the order asks for")
            tx.pay_in(self.tickets, got)
            tx.leave(self.tickets, 0, order)
            tx.leave(self.usd, 10 * got, order)
            tx.leave(self.usd, self.holds(self.usd) - 10 * got)
            self.served += 1
            tx.pay_out(self.usd, 100)


def test_one_reward_for_each_order_that_is_there(monkeypatch: pytest.MonkeyPatch) -> None:
    with grail.local(proofs=False) as net:
        alice, bob, carol = map(net.wallet, ("alice", "bob", "carol"))
        tickets, usd = (alice.issue(50_000, name).token for name in ("TICKET", "USD"))
        net.mine()
        desk = alice.deploy(Desk, tickets=tickets, usd=usd, stock=10_000, name="DESK")
        alice.transfer(tickets, 100, to="bob")
        net.mine()
        for _ in range(3):
            bob.place(desk, {tickets: 5}, least=50)
            net.mine()
        read: list[object] = []
        find = app_coins.map_scripts_to_names
        monkeypatch.setattr(
            app_coins, "map_scripts_to_names", lambda *given: read.append(given) or find(*given)
        )
        assert [order.owner for order in desk.positions] == ["bob"] * 3
        assert len(read) == 1, "the files of all wallets are read once, not for each order"
        assert carol.use(desk.serve, list(desk.positions)[:2]).gets["USD"] == 200
        net.mine()
        assert (desk.state.served, desk.state.holds["USD"]) == (2, 9_700)
