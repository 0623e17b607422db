"""The audit plays maps, sets, notes and events."""

from __future__ import annotations

import pytest
from sample_apps.map_apps import SIZE, Airdrop, Ledger, PrivatePool

import grail
from grail import SATS, U64, Hash, Note, Owner, action


class PaysItself(Ledger):
    @action
    def send(self, tx, to: Owner, amount: U64):
        mine, theirs = self.balances[tx.sender], self.balances[to]
        self.balances[tx.sender] = mine - amount
        self.balances[to] = theirs + amount
        tx.emit("Sent", by=tx.sender, to=to, amount=amount)


class Boasts(Ledger):
    @action
    def send(self, tx, to: Owner, amount: U64):
        self.balances[tx.sender] -= amount
        self.balances[to] += amount
        tx.emit("Sent", by=tx.sender, to=to, amount=amount + 1)


class Forgets(Airdrop):
    @action
    def claim(self, tx):
        tx.require(tx.height < self.ends_at, "the time is over")
        self.claimed.add(tx.sender)
        tx.pay_out(self.token, self.winners[tx.sender])


class TakesAnyNullifier(PrivatePool):
    @action
    def withdraw(self, tx, note: Note, nullifier: Hash):
        tx.require(grail.hash(note) in self.notes, "no such deposit")
        self.spent.add(nullifier)
        tx.pay_out(SATS, SIZE)


@pytest.mark.parametrize(
    ("app", "promise", "last"),
    [
        (PaysItself, Ledger.balances_add_up, "send"),
        (Boasts, Ledger.events_tell_the_truth, "send"),
        (Forgets, Airdrop.once_each, "claim"),
        (TakesAnyNullifier, PrivatePool.deposits_are_there, "withdraw"),
    ],
)
def test_a_planted_fault_is_found(app, promise, last):
    audit = app.audit(progress=False)
    assert audit.broken == promise.__doc__.rstrip(".")
    assert f"calls {last}(" in audit.counterexample[-1]
    assert not audit.doubt


@pytest.mark.nightly
def test_a_sound_app_keeps_its_promises_and_needs_its_writes():
    audit = Ledger.audit(progress=False)
    assert (audit.broken, audit.unused) == ("", ())
    writes = [each for each in audit.findings if each.rule.text.startswith("self.")]
    assert writes
    assert all(each.counterexample for each in writes)
