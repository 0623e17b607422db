"""A token of fixed supply, which is issued once.

Transfers need no operator and no guarded address: their only rule is that the number of units stays
the same. Only the transaction that creates the token can issue units.
"""

from __future__ import annotations

from grail.contract.circuits.zkapp import Transaction, ZkApp, action

ISSUE = "issue"


class Token(ZkApp):
    """A token of fixed supply."""

    @action(0, changes="t", args=1, fresh=True)
    def issue(self, tx: Transaction) -> None:
        """Create `arg(0)` units in the transaction that creates the identity."""
        tx.fresh.assert_true("a token is issued where its identity is created, and nowhere else")
        tx.supply_in.assert_equal(0, "there are units before the token is issued")
        tx.arg(0).assert_nonzero("a token of no units")
        tx.supply_out.assert_equal(tx.arg(0), "the units issued are not as stated")
