"""A rejection gives declared amounts in whole tokens, in a simulation as on a chain."""

import re
from dataclasses import dataclass
from typing import Annotated

import pytest

import grail
from grail import U64, AmountOf, Call, Map, Owner, Token, action
from grail.wallet.rejected_amounts import get_amount_hint

Dollars = Annotated[U64, AmountOf("usd")]
Shares = Annotated[U64, AmountOf("own_token")]
CAP = 500_000_000
SECRET = grail.Secret(123_000_000)


@dataclass
class Terms:
    size: Dollars
    days: U64


class Sale(grail.PooledApp):
    usd: Token
    seal: grail.Seal
    raised: Dollars = 0
    given: Map[Owner, Dollars] = Map(capacity=4)

    class Ticket(grail.Guarded):
        worth: Dollars

    def _check_cap(self, tx, number):
        tx.require(0 < number <= CAP)

    @action
    def buy(self, tx: Call, amount: Dollars):
        tx.require(self.raised + amount <= CAP)
        tx.pay_in(self.usd, amount)
        tx.mint(amount)
        self.raised += amount
        self.given[tx.sender] += amount
        tx.open(self.Ticket(worth=amount))

    @action
    def in_helper(self, tx: Call, amount: Dollars):
        self._check_cap(tx, amount)

    @action
    def scaled(self, tx: Call, amount: Dollars):
        tx.require(amount * 100 <= self.raised * 75)

    @action
    def subtract(self, tx: Call, number: U64):
        self.given[tx.sender] -= number

    @action
    def overdraw(self, tx: Call, number: U64):
        tx.pay_out(self.usd, number)

    @action
    def in_record(self, tx: Call, terms: Terms):
        tx.require(terms.size <= CAP)

    @action
    def in_coin(self, tx: Call, ticket: Ticket):
        tx.require(ticket.worth >= CAP)

    @action
    def of_parameter(self, tx: Call, usd: Token, amount: Dollars):
        tx.require(usd != self.usd)
        tx.require(amount <= 500)

    @action
    def count(self, tx: Call, amount: Dollars, number: U64):
        tx.require(number <= 5)
        amount //= 1_000_000
        tx.require(amount <= 5)

    @action
    def rent(self, tx: Call, blocks: Annotated[U64, AmountOf(None)]):
        tx.require(blocks <= 5)
        tx.pay_in(self.usd, blocks)

    @action
    def redeem(self, tx: Call, shares: Shares):
        tx.require(shares <= CAP)
        tx.burn(shares)
        tx.pay_out(self.usd, shares)

    @action
    def redeem_undeclared(self, tx: Call, number: U64):
        tx.burn(number)
        tx.pay_out(self.usd, number)

    @action
    def guess(self, tx: Call, amount: Dollars, secret: grail.Secret):
        tx.require(secret.opens(self.seal))
        tx.require(amount <= secret.number)


@pytest.fixture(scope="module", params=["simulation", "chain"])
def reject(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        alice = net.wallet("alice")
        usd = alice.issue("1000 USD", "USD", decimals=6).token
        alice.issue("1000 EUR", "EUR", decimals=2)
        sale = alice.deploy(Sale(usd=usd, seal=SECRET.seal), name="SALE", decimals=6)
        alice.use(sale.buy("100 USD"))

        def reject(name, *arguments):
            with pytest.raises(grail.Unsatisfied) as caught:
                alice.use(getattr(sale, name)(*arguments))
            return caught.value

        yield reject


@pytest.mark.parametrize(
    ("call", "amounts"),
    [
        (("buy", "600 USD"), ["700.00 USD", "500.00 USD"]),
        (("in_helper", "600 USD"), ["600.00 USD", "500.00 USD"]),
        (("scaled", "80 USD"), ["80.00 USD", "75.00 USD"]),
        (("subtract", 150_000_000), ["150.00 USD", "100.00 USD"]),
        (("overdraw", 150_000_000), ["150.00 USD", "100.00 USD"]),
        (("in_record", ("600 USD", 3)), ["600.00 USD", "500.00 USD"]),
        (("in_coin", 1), ["100.00 USD", "500.00 USD"]),
        (("of_parameter", "EUR", "6 EUR"), ["6.00 EUR", "5.00 EUR"]),
        (("redeem", "600 SALE"), ["600.00 SALE", "500.00 SALE"]),
        (("redeem_undeclared", 200_000_000), ["200.00 SALE", "100.00 SALE"]),
    ],
)
def test_both_numbers_are_given_once_in_whole_tokens(reject, call, amounts):
    error = reject(*call)
    assert [f"{error} {error.hint}".count(text) for text in amounts] == [1, 1]


@pytest.mark.parametrize(
    "call",
    [
        ("count", 9, 9),
        ("rent", 9),
        ("redeem", "600 SALE"),
        ("redeem_undeclared", 200_000_000),
    ],
)
def test_no_other_number_is_called_dollars(reject, call):
    error = reject(*call)
    assert "USD" not in f"{error} {error.hint}"


def test_a_rule_about_computed_numbers_names_only_the_argument_in_dollars(reject):
    error = reject("count", "9 USD", 1)
    assert re.findall(r"[\d.]+ USD", f"{error} {error.hint}") == ["9.00 USD"]


def test_a_caller_is_not_told_to_rewrite_the_app(reject):
    assert "I64(" not in reject("subtract", 150_000_000).hint


def test_the_message_keeps_its_units(reject):
    assert str(reject("buy", "600 USD")).endswith("700,000,000, expected at most 500,000,000")


def test_a_secret_limit_stays_secret(reject):
    assert not get_amount_hint(reject("guess", "600 USD", SECRET))
