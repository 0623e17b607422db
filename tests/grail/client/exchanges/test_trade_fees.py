"""Quotes, receipts and the web UI report the fee that a class states, or say that they estimate."""

import pickle
from dataclasses import replace

import pytest
from scenarios.page_world import Served

import grail
from grail import U64, Call, Token, action

X = 10**9
AMOUNT = 20_000_000
FEE = 120_000


class Surge(grail.PooledApp):
    a: Token
    b: Token
    trades = grail.Trades("a", "b", "sell", fee="_fee", reserves="_reserves")

    def start(self, tx: Call):
        tx.pay_in(self.a, X)
        tx.pay_in(self.b, X)

    def _reserves(self):
        return self.holds(self.a) - 7, self.holds(self.b)

    def _fee(self, amount: U64, token: Token):
        return amount // 1_000 + amount * amount // (4 * self.holds(token))

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        other = self.b if token == self.a else self.a
        net = amount - self._fee(amount, token)
        tx.pay_out(other, self.holds(other) * net // (self.holds(token) + net))
        tx.pay_in(token, amount)


def deploy(net, app=Surge):
    alice = net.wallet("alice")
    for name in "AB":
        alice.issue(10**12, name)
    alice.deploy(app(a="A", b="B"), name="EX")
    return alice


def check_stated_fee(net, alice):
    quote = net.pool("EX").quote("A", AMOUNT)
    second_quote = quote.then.quote("A", AMOUNT)
    receipt = alice.swap("EX", "A", AMOUNT)
    assert alice.swap(second_quote).pool_fee == second_quote.fee == 118_039
    for copy in (lambda result: pickle.loads(pickle.dumps(result)), replace):
        assert (copy(quote).fee, copy(quote).is_fee_estimated) == (FEE, False)
        assert (copy(receipt).pool_fee, copy(receipt).is_pool_fee_estimated) == (FEE, False)
    for result in (quote, receipt):
        assert "120,000 A (0.60 %)" in str(result)


def test_a_simulation_reports_the_stated_fee():
    sim = grail.simulate()
    check_stated_fee(sim, deploy(sim))


def test_a_network_reports_the_stated_fee_only_with_the_class():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = deploy(net)
        with net.connect() as other, Served(other) as served:
            wish = {"give": "A", "get": "B", "amount": str(AMOUNT)}
            quote = other.pool("EX").quote("A", AMOUNT)
            assert (quote.fee, quote.is_fee_estimated) == (20_000, True)
            assert "estimate" in str(quote)
            assert "estimate" in served.get("quote", **wish)["pool_fees"][0]
            assert "(estimate)" in served.http.get("../apps/EX").text
            other.app("EX", Surge)
            assert served.get("quote", **wish)["pool_fees"] == ["120,000 A (0.60 %)"]
            html = served.http.get("../apps/EX").text
            assert "0.125 % to 2.60 %" in html
            assert "999,999,993 A" in html
        check_stated_fee(net, alice)


def test_a_fee_on_the_output_is_shown_in_that_token():
    class OnOutput(Surge):
        trades = grail.Trades("a", "b", "sell", fee=0.01, fee_on="output")

        @action
        def sell(self, tx: Call, token: Token, amount: U64):
            tx.pay_in(token, amount)
            tx.pay_out(self.b, 2 * amount * 99 // 100)

    sim = grail.simulate()
    deploy(sim, OnOutput)
    quote = sim.pool("EX").quote("A", 100_000)
    assert quote.fee == 1_000
    assert "2,000 B" in str(quote)


@pytest.mark.parametrize("fee", [None, "typo", "_reserves"])
def test_without_a_usable_statement_a_swap_has_an_estimate(fee):
    app = type("Surge", (Surge,), {"trades": grail.Trades("a", "b", "sell", fee=fee)})
    receipt = deploy(grail.simulate(), app).swap("EX", "A", AMOUNT)
    assert (receipt.pool_fee, receipt.is_pool_fee_estimated) == (20_000, True)


class OneWay(Surge):
    trades = grail.Trades("a", "b", "sell", fee="_fee")

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        assert token == self.a, "it buys only A"
        net = amount - self._fee(amount, token)
        tx.pay_out(self.b, self.holds(self.b) * net // (self.holds(token) + net))
        tx.pay_in(token, amount)


@pytest.mark.parametrize("amount", [100_000, AMOUNT])
def test_the_cost_includes_the_stated_fee_if_no_round_trip_shows_it(amount):
    sim = grail.simulate()
    deploy(sim, OneWay)
    quote = sim.pool("EX").quote("A", amount)
    assert quote.cost == pytest.approx(1 - quote.amount_out / amount, rel=0.05)
