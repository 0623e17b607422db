"""The pool pays each deposit once, and its transactions show what its docstring says."""

import pytest
from adversaries.public_bytes import Seen, circuits
from sample_apps.map_apps import SIZE, PrivatePool

import grail
from grail.errors import Unsatisfied


@pytest.fixture(scope="module")
def filled():
    with grail.local(operators=1, quorum=1, proofs=False) as net:
        depositors = [*map(net.wallet, ("alice", "bob"))]
        payee = net.wallet("payee")  # it has coins, which a withdrawal must not spend
        pool = depositors[0].deploy(PrivatePool)
        net.mine()
        deposits = {each: each.use(pool.deposit(each.note(pool, 0))) for each in depositors}
        net.mine()
        yield net, pool, deposits, payee


@pytest.fixture
def world(filled):
    with filled[0].undo():
        yield filled


def test_a_note_is_paid_once(world):
    _, pool, (alice, _), payee = world
    note = alice.note(pool, 0)
    assert payee.use(pool.withdraw(note)).gets == {"sats": SIZE}
    for call, why in (
        (pool.withdraw(note), "spent already"),
        (pool.withdraw(alice.note(pool, 1)), "no such deposit"),
        (pool.deposit(note), "is used"),  # it could never be withdrawn
    ):
        with pytest.raises(Unsatisfied, match=why):
            payee.use(call)


def test_withdrawals_of_two_deposits_differ_only_in_the_nullifier(world):
    net, pool, deposits, payee = world
    seen = []
    for depositor, receipt in deposits.items():
        note = depositor.note(pool, 0)
        with net.undo():
            withdrawal = Seen(net, pool, payee.use(pool.withdraw(note)))
        deposit = Seen(net, pool, receipt)
        for link in (grail.hash(note), depositor.script):
            assert (deposit.shows(link), withdrawal.shows(link)) == (True, False)
        nullifier = grail.hash(note, "spent")
        assert (deposit.shows(nullifier), withdrawal.shows(nullifier)) == (False, True)
        assert (deposit.shows(note.secret), withdrawal.shows(note.secret)) == (False, False)
        assert (len(withdrawal.spent), withdrawal.shows(payee.script)) == (1, True)
        seen.append(withdrawal)
    assert seen[0].differences(seen[1]) == {"_spent_root", "_journal_0", "_journal_1"}
    assert circuits(pool, "withdraw") == 1
