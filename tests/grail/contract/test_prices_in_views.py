"""A view may read an unchecked price. No action may, by any route."""

from enum import IntEnum

import pytest

import grail
from grail import U64, OracleKey, PooledApp, Price, action
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput


class Loan(PooledApp):
    oracle: OracleKey
    debt: U64 = 30_000

    def health(self, price: Price) -> U64:
        return price.value * 80 // self.debt

    @action
    def liquidate(self, _tx, price: Price):
        price.require_signed(self.oracle, within=6)
        assert self.health(price) < 100
        self.debt = 1


class Stage(IntEnum):
    OPEN = 1
    CLOSED = 2


class LoanWithEnum(Loan):
    stage: Stage = Stage.OPEN


class ThroughOwnView(Loan):
    @action
    def forgive(self, _tx, price: Price):
        self.debt = self.health(price)


class ThroughStart(Loan):
    def start(self, _tx, price: Price):
        self.debt = self.health(price)


class ThroughOtherApp(PooledApp):
    loan: Loan
    seen: U64 = 0

    @action
    def look(self, _tx, price: Price):
        self.seen = self.loan.health(price)


def test_a_view_reads_an_unchecked_price_on_a_chain():
    oracle = grail.Oracle()
    with grail.local(1, 1, proofs=False, automine=True) as net:
        for app in (Loan, LoanWithEnum):
            loan = net.wallet("alice").deploy(app(oracle=oracle))
            assert loan.health(oracle.sign(loan, 60_000)) == 160


@pytest.mark.parametrize("app", [ThroughOwnView, ThroughStart, ThroughOtherApp])
def test_an_action_cannot_use_a_view_to_skip_the_check(app):
    with pytest.raises(InvalidInput, match="price"):
        describe(app)
