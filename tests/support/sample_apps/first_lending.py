"""The bank as released versions deployed it: such banks go on by these rules.

Nothing here may change, not even a message: a deployed app is known by the hash of its rules. New
banks are made of `grail.apps.lending.bank`, which mends what let their users lose money.
"""

import grail
from grail import U64, AgreedPrice, Call, OracleKey, Owner, Token, action, ceil_div, where

ONE = 10**9
INTEREST = 2_000
"""What a debt of `ONE` grows by in a block: about 10 % a year."""


class Lending(grail.PooledApp):
    """Lend one token against another; prices come from an oracle that signs them."""

    asset: Token
    collateral: Token
    oracle: OracleKey
    debt: U64 = 0
    index: U64 = ONE

    class Loan(grail.Guarded):
        """One loan: its debt counts in parts of the index, so that interest needs no update."""

        owner: Owner
        debt: U64

    def before(self, tx: Call) -> None:
        """Let the interest run."""
        self.index += self.index * INTEREST * tx.blocks_since_last // ONE

    def owed(self, loan: Loan) -> U64:
        """What it takes to repay a loan now."""
        return ceil_div(loan.debt * self.index, ONE)

    def worth(self) -> U64:
        """What all suppliers have together: what lies here, and what is owed."""
        return self.holds(self.asset) + self.debt * self.index // ONE

    @action
    def supply(self, tx: Call, amount: U64) -> None:
        """Lend units of the asset for shares of the pool."""
        tx.mint_share(amount, of=self.worth())
        tx.pay_in(self.asset, amount)

    @action
    def withdraw(self, tx: Call, shares: U64) -> None:
        """Give shares back for what they are worth."""
        tx.pay_out(self.asset, tx.burn_share(shares, of=self.worth()))

    @action
    def borrow(self, tx: Call, amount: U64, collateral: U64, price: AgreedPrice) -> None:
        """Take a loan against collateral."""
        price.require_signed(self.oracle, within=6)
        tx.require(amount * 100 <= price.of(collateral) * 75, "too little collateral for this loan")
        debt = ceil_div(amount * ONE, self.index)
        self.debt += debt
        tx.open(self.Loan(owner=tx.sender, debt=debt), {self.collateral: collateral})
        tx.pay_out(self.asset, amount)

    @action
    def repay(self, tx: Call, loan: Loan) -> None:
        """Pay a loan back, and take the collateral."""
        tx.require(tx.sender == loan.owner, "only the owner may take the collateral back")
        tx.pay_in(self.asset, self.owed(loan))
        self.debt -= loan.debt
        tx.close(loan)

    @action
    def liquidate(self, tx: Call, loan: Loan, price: AgreedPrice) -> None:
        """Repay a loan that has become too large, and buy collateral for it at 95 %."""
        price.require_signed(self.oracle, within=6)
        held, owed = loan.holds(self.collateral), self.owed(loan)
        worth = price.of(held)
        tx.require(owed * 100 >= worth * 80, "this loan is healthy")
        bad = owed * 100 >= worth * 95  # a bad debt brings what it can
        paid = where(bad, ceil_div(worth * 95, 100), owed)
        bought = where(bad, held, price.buys(paid * 100 // 95))
        tx.pay_in(self.asset, paid)
        tx.pay_out(self.collateral, bought, out_of=loan)
        tx.pay_out(self.collateral, held - bought, to=loan.owner, out_of=loan)
        self.debt -= loan.debt
        tx.close(loan)
