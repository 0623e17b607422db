"""Anybody can place an order that pays any script."""

from dataclasses import replace

import pytest

import grail
from grail import U64, Owner, PooledApp, Token, action, invariant
from grail.contract.pipeline.pooled_compiler import describe
from grail.draft import escrow


class Desk(PooledApp):
    gold: Token

    class Order(grail.Escrow):
        price: U64

    @action
    def cancel(self, tx, order: Order):
        sender = tx.sender
        tx.require(order.belongs_to(sender), "another's order")


def shop():
    class Shop(Desk):
        boss: Owner
        price: U64 = 1_000

        @action
        def reprice(self, tx, order: Desk.Order):
            tx.require(order.belongs_to(self.boss), "only the boss may")
            self.price = order.price

        @invariant
        def only_the_boss_sets_the_price(self, step):
            return step.action != "reprice" or step.args.order.placed_by == self.boss

    return Shop


def test_G3_an_order_as_a_proof_of_consent_is_warned_of_and_fails_the_audit():
    describe(Desk)
    with pytest.warns(UserWarning, match="belongs_to"):
        describe(app := shop())
    audit = app.audit(progress=False)
    assert audit.broken == "only the boss sets the price"
    assert "placed by" in " ".join(audit.counterexample)


def test_S25_an_order_that_operators_would_not_pay_out_is_not_listed(monkeypatch):
    with grail.local(1, 1, automine=True, proofs=False) as net:
        mallory = net.wallet("mallory")
        gold = mallory.issue(100, "GOLD").token
        desk, honest = mallory.deploy(Desk(gold=gold)), escrow.Terms.of(mallory.inner.account)
        contracts = desk.contract, gold.contract, net.session.zkbtc
        guarded = [
            net.session.context().get_guarded_address(each).script_pubkey for each in contracts
        ]
        for script in (b"\x6a", b"\x51", b"\x51\x20" + bytes(32), *guarded, mallory.script):
            terms = replace(
                honest, owner_script=script, numbers=(escrow.compute_owner_mark(script), 1)
            )
            monkeypatch.setattr(escrow.Terms, "of", lambda *_, terms=terms, **__: terms)
            mallory.place(desk, {gold: 1}, price=1)
        with monkeypatch.context() as patch:
            patch.setattr(escrow, "CARRIER", 330)
            mallory.place(desk, {gold: 1}, price=1)
        [order] = desk.positions
        assert mallory.use(desk.cancel(order)).gets == {"GOLD": 1}
