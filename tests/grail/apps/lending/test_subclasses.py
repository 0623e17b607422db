"""Subclasses of `Bank` that were written before its numbers declared their tokens."""

import pytest

import grail
from grail import U64, Call, MedianPrice, action
from grail.apps.lending.bank import Bank
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput


class SmallestDebt(Bank):
    @action
    def borrow(self, tx: Call, amount: U64, collateral: U64, price: MedianPrice) -> None:
        tx.require(amount >= self.least, "too small a debt")
        self._take(tx, price)
        loan = self.Loan(owner=tx.sender, debt=grail.ceil_div(amount * 10**9, self.index))
        tx.require(amount * 100 <= price.of(collateral) * 75, "too little collateral")
        self.debt += loan.debt
        tx.open(loan, {self.collateral: collateral})
        tx.pay_out(self.asset, amount)


@pytest.fixture
def deploy():
    alice = grail.simulate().wallet("alice")
    for name, decimals in ("USD", 6), ("ETH", 9), ("EUR", 2):
        alice.issue(10**12, name, decimals=decimals)
    terms = {"asset": "USD", "collateral": "ETH", "oracle": alice, "price": "2000 USD per ETH"}
    return lambda app, least: alice.deploy(app, least=least, **terms)


def test_a_subclass_may_count_an_inherited_field_in_the_other_token(deploy):
    with pytest.warns(UserWarning, match="least: U64"):
        bank = deploy(SmallestDebt, "100 USD")
    assert bank.state.least == 100 * 10**6
    assert deploy(SmallestDebt, "1 ETH").state.least == 10**9


def test_the_subclass_has_the_id_that_0_10_0_gave_it():
    vk = describe(SmallestDebt).compiled.vk
    assert vk.hex() == "735b5ad2d995dc1bed98f0d61036505fde12ffbb5c8088fa87ec155e607a20e6"


@pytest.mark.parametrize(("app", "least"), [(Bank, "100 USD"), (SmallestDebt, "100 EUR")])
def test_a_token_that_cannot_be_meant_is_still_rejected(deploy, app, least):
    with pytest.raises(InvalidInput, match="least"):
        deploy(app, least)
