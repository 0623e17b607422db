"""What an order holds is its owner's, whatever an app says and whoever wrote the wallet."""

from __future__ import annotations

import pytest

import grail
from grail import U64, Call, Escrow, Owner, PooledApp, Token, action
from grail.draft import escrow
from grail.draft.app_call import AppOnChain
from grail.errors import QuorumNotReached


class Desk(PooledApp):
    """Its keeper's tickets are worth 10 USD each, everybody else's 1."""

    keeper: Owner
    tickets: Token
    usd: Token

    class Order(Escrow):
        least: U64

    def start(self, tx: Call, stock: U64) -> None:
        tx.pay_in(self.usd, stock)
        tx.mint(stock)

    @action
    def serve(self, tx: Call, order: Order) -> None:
        got = order.holds(self.tickets)
        paid = got * grail.where(order.belongs_to(self.keeper), 10, 1)
        tx.leave(self.tickets, self.holds(self.tickets) + got)
        tx.leave(self.usd, self.holds(self.usd) - paid)
        tx.leave(self.tickets, 0, order)
        tx.leave(self.usd, paid, order)


pytestmark = pytest.mark.filterwarnings("ignore:.*belongs_to tells")  # the payee sets the rate


@pytest.fixture
def desk():
    with grail.local(proofs=False) as net:
        alice, mallory = net.wallet("alice"), net.wallet("mallory")
        tickets, usd = (alice.issue(10_000, name).token for name in ("TICKET", "USD"))
        net.mine()
        app = alice.deploy(Desk, keeper=alice, tickets=tickets, usd=usd, stock=5_000, name="DESK")
        alice.transfer(tickets, 20, to="mallory")
        net.mine()
        yield net, app, alice, mallory


def test_G3_nobody_passes_for_another_owner(desk, monkeypatch: pytest.MonkeyPatch) -> None:
    net, app, alice, mallory = desk
    honest = escrow.compute_owner_mark
    monkeypatch.setattr(escrow, "compute_owner_mark", lambda _: honest(alice.script))
    mallory.place(app, {"TICKET": 5}, least=1)
    net.mine()
    with pytest.raises(
        QuorumNotReached, match="RowPayee: the order in input 1 does not have its owner's mark"
    ):
        mallory.use(app.serve, app.positions[-1])
    monkeypatch.undo()
    mallory.place(app, {"TICKET": 5}, least=1)
    net.mine()
    mallory.use(app.serve, app.positions[-1])
    assert app.state.holds["USD"] == 4_995


def test_G7_shares_in_an_order_go_to_nobody_else(desk, monkeypatch: pytest.MonkeyPatch) -> None:
    net, app, alice, mallory = desk
    known = AppOnChain.find_known_tokens
    monkeypatch.setattr(
        AppOnChain, "find_known_tokens", lambda self: known(self) | {self.contract.token}
    )
    alice.place(app, {"TICKET": 5, "DESK": 400}, least=1)
    net.mine()
    with pytest.raises(QuorumNotReached, match="RowCharm: input 1 has shares of the app itself"):
        mallory.use(app.serve, app.positions[-1])
