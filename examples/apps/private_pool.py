"""A private pool, like Tornado Cash: a withdrawal does not show which deposit it takes.

A deposit publishes the hash of a secret note. A withdrawal proves that some deposit has its note,
and publishes a second hash of the note, the nullifier, which can be used only once.

Hidden: which of the earlier deposits a withdrawal takes.
Public: who deposits, which address a withdrawal pays, and when both happen. So a withdrawal hides
only among the deposits before it. Withdraw to a new wallet: it needs no coins, because the fee
comes out of the withdrawal. docs/how-to/privacy.md says what else can give you away.
"""

import grail
from grail import SATS, Call, Hash, Note, Set, Step, action, invariant

SIZE = 100_000
"""Sats in each deposit. Different amounts would link withdrawals to deposits."""


class PrivatePool(grail.PooledApp):
    """Takes deposits of one size, and pays each back to whoever knows its note."""

    notes: Set[Hash] = Set()
    spent: Set[Hash] = Set()

    @action
    def deposit(self, tx: Call, note: Note) -> None:
        """Pay in, with a note that you have not used: `wallet.note(pool, n)`."""
        commitment = grail.hash(note)
        tx.require(commitment not in self.notes, "this note is used: take the next")
        self.notes.add(commitment)  # a write is public
        tx.pay_in(SATS, SIZE)

    @action
    def withdraw(self, tx: Call, note: Note) -> None:
        """Take a deposit, without showing which."""
        tx.require(grail.hash(note) in self.notes, "no such deposit")  # a read is private
        nullifier = grail.hash(note, "spent")
        tx.require(nullifier not in self.spent, "spent already")
        self.spent.add(nullifier)
        tx.pay_out(SATS, SIZE)

    @invariant
    def deposits_are_there(self, _: Step) -> bool:
        """The pool holds every deposit that is not withdrawn."""
        return self.holds(SATS) == SIZE * (len(self.notes) - len(self.spent))

    @invariant
    def only_deposits_leave(self, step: Step) -> bool:
        """Only a note that was deposited is paid."""
        return step.action != "withdraw" or grail.hash(step.args.note) in step.before.notes


def main(net: grail.Connection) -> PrivatePool:
    """Alice and bob deposit. One of them withdraws to a new wallet."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    pool = alice.deploy(PrivatePool(), name="POOL")
    net.mine()
    for wallet in (alice, bob):
        wallet.use(pool.deposit(wallet.note(pool, 0)))
    net.mine()
    print(net.wallet("somebody").use(pool.withdraw(alice.note(pool, 0))))
    net.mine()
    print(pool.history())
    return pool


if __name__ == "__main__":
    with grail.local() as net:
        main(net)
