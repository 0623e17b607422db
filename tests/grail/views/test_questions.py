"""One call for each question: who gave which share, what a proof shows, who wins of two rivals."""

from __future__ import annotations

from collections.abc import Iterator
from types import SimpleNamespace

import anyio
import pytest

import grail
from grail.course.bank import Bank
from grail.course.loans import PRICE, open_bank
from grail.errors import GrailError, InvalidInput, ProofInvalid
from grail.thefts.double_spend import spend_twice


@pytest.fixture(scope="module")
def world() -> Iterator[SimpleNamespace]:
    """Seven operators of whom five sign, a bank with a book in it, and a lender."""
    with grail.local(7, 5, proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        served, waiting = bob.deposit(2_000_000), bob.deposit(1_000_000)
        net.mine(6)
        peg_in = bob.peg_in(served)
        gold = alice.issue(1_000_000_000, "GOLD").token
        net.mine()
        bank = alice.deploy(Bank, money=gold, name="BANK")
        net.mine()
        alice.use(bank.save, 5_000)
        taken = alice.use(bank.take, bank.positions[0], 400)
        yield SimpleNamespace(**{n: v for n, v in locals().items() if n != "world"})


@pytest.mark.devnet
def test_a_quorum_of_shares_makes_the_signature_and_one_less_does_not(world) -> None:
    for payment in (world.peg_in, world.taken):
        found = world.net.shares(payment)
        assert len(found.shares) == 5
        assert [found.holds(count) for count in range(1, 6)] == [False] * 4 + [True]
        on_chain = world.net.raw(payment).tx.inputs[0].witness[0]
        assert found.sum_of(5).to_bytes(32, "big") == on_chain[32:]
        assert str(found).count(" yes") == 1
    assert "signed for 1 more" in str(world.net.shares(world.taken)), "the bank, and a book"


@pytest.mark.devnet
def test_shares_that_are_not_here_are_asked_for_in_vain(world) -> None:
    with pytest.raises(InvalidInput, match="the keys of the coins' owners were enough"):
        world.net.shares(world.alice.pay(1_000, world.bob))
    store = world.net.session.store
    with world.net.undo():
        for name in store.list_names("asked"):
            store.remove(f"asked/{name}")
        with pytest.raises(InvalidInput, match="not on this machine"):
            world.net.shares(world.peg_in)


@pytest.mark.devnet
def test_a_proof_tells_what_changes_and_holds_for_nothing_else(world) -> None:
    found = world.net.proof(world.taken)
    assert found.facts["signed by"] == (None, "alice")
    assert found.facts["BANK: GOLD"] == (5_000, 4_600)
    assert found.facts["Book: saved"] == (5_000, 5_000), "the line that its author forgot"
    found.verify()
    one, *others = found.publics
    with pytest.raises(ProofInvalid):
        found.verify([one + 1, *others])
    minted = world.net.proof(world.peg_in)
    assert minted.facts["escrow 1: sats of zkBTC"] == (0, minted.facts["sats in the vault"][1])
    with pytest.raises(InvalidInput, match="no proof"):
        world.net.proof(world.alice.pay(1_000, world.bob))


@pytest.mark.devnet
def test_of_two_transactions_for_one_coin_one_is_signed(world) -> None:
    with world.net.undo():
        before = world.bob.balance().units("zkBTC")
        found = world.bob.spend_twice(world.waiting)
        first, second = found.rivals
        assert [sum(each.votes.values()) for each in found.rivals] == [4, 3], "none has five"
        assert found.receipt.txid == first.txid != second.txid
        assert set(found.refusals.values()) == {"OutpointTaken"}
        world.net.mine()
        assert world.bob.balance().units("zkBTC") == before + first.units
        with pytest.raises(InvalidInput, match="this deposit is gone"):
            world.bob.spend_twice(world.waiting)
        early = world.bob.deposit(1_000_000)
        with pytest.raises(InvalidInput, match="the deposit has 0 confirmations, expected 6"):
            world.bob.spend_twice(early)
        with pytest.warns(UserWarning, match=r"of 2,400 sats only 3\d\d would become zkBTC"):
            world.bob.deposit(2_400)


@pytest.mark.devnet
def test_dishonest_operators_vote_for_both_and_a_paused_one_holds_up_nobody(world) -> None:
    """The network has 7 operators, and 5 of them sign."""

    async def soon():
        with anyio.fail_after(60):
            return await spend_twice(world.net.session, world.bob.inner.account, world.waiting)

    with world.net.undo():
        world.net.corrupt(2)
        world.net.network.pause("operator-07")
        found = world.net.portal.call(soon)
        assert "then 4 of 7 operators refused the second" in str(found)
        assert len(found.dishonest) == 2
        world.net.network.resume("operator-07")
    with world.net.undo():
        world.net.corrupt(3)
        found = world.net.portal.call(soon)
        assert [sum(each.votes.values()) for each in found.rivals] == [5, 5]
        assert "both got the votes of a quorum" in str(found)
    world.net.corrupt(0)


@pytest.mark.devnet
def test_a_loan_falls_at_the_price_that_is_drawn_and_not_above(world) -> None:
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        bank, oracles = open_bank(net, alice, bob)
        price = oracles.sign(bank, PRICE)
        bob.use(bank.borrow, 70_000, collateral=1_000_000, price=price)
        net.mine()
        [loan] = net.loans(bank).loans
        [position] = bank.positions

        def liquidate(price: int) -> None:
            bank.preview(alice, bank.liquidate, position, price=oracles.sign(bank, price))

        liquidate(loan.falls_at)
        with pytest.raises(GrailError, match="healthy"):
            liquidate(loan.falls_at + 1)
        assert "no loan can be liquidated" in str(net.loans(bank))
        shown = net.loans(bank, 9_000_000, loan.falls_at)
        assert "1 of 1 loans would be liquidated" in str(shown)
        assert f"Loan 1 (bob) {loan.falls_at:,}" in shown._repr_html_()
    with pytest.raises(InvalidInput, match="is not a bank that lends"):
        world.net.loans(world.bank)
