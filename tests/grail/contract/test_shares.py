"""Shares of a pool: what they cost, and what rounding takes from whoever buys them."""

from __future__ import annotations

import pytest
from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st

from grail import U64, Call, PooledApp, Token, action
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput, StepRejected, StepResult

UNITS = st.integers(1, 10**12)


class Jar(PooledApp):
    """Shares of what lies in it; anybody may put in something for nothing."""

    coin: Token

    @action
    def buy(self, tx: Call, amount: U64) -> None:
        """Buy shares for at most so much."""
        tx.buy_shares(self.coin, amount, of=self.holds(self.coin))

    @action
    def give(self, tx: Call, amount: U64) -> None:
        """Make each share worth more."""
        tx.pay_in(self.coin, amount)

    @action
    def sell(self, tx: Call, shares: U64) -> None:
        """Give shares back."""
        tx.pay_out(self.coin, tx.burn_share(shares, of=self.holds(self.coin)))


def did(
    chain: AuditChain, done: StepResult | None, action: str, by: int = 0, **given: int
) -> StepResult:
    return chain.execute(StepInput(OWNERS[by], action, given), done.state if done else None)


@settings(max_examples=sample_size(200))
@given(first=UNITS, gift=UNITS, amount=UNITS)
def test_L3_nobody_pays_for_a_part_of_a_share(first: int, gift: int, amount: int) -> None:
    """Whoever made a share expensive, by a gift or by rounding, gets nothing out of the next one."""
    chain = AuditChain(Jar)
    jar = did(chain, None, "deploy", coin=chain.tokens[0])
    jar = did(chain, did(chain, jar, "buy", amount=first), "give", amount=gift)
    if amount * (first + 1) < first + gift + 1:
        with pytest.raises(StepRejected, match="too little for a share"):
            did(chain, jar, "buy", by=1, amount=amount)
        return
    bought = did(chain, jar, "buy", by=1, amount=amount)
    shares, paid, _ = bought.gets[OWNERS[1]]
    assert -paid <= amount
    back = did(chain, bought, "sell", by=1, shares=shares).gets[OWNERS[1]][1]
    assert 0 <= -paid - back <= 2, "but for a unit when he comes and one when he leaves"
