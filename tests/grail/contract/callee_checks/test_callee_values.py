"""The values that pass between an app and its callee mean the same in Python and in circuits."""
# ruff: noqa: ARG002, RUF012 -- an action takes `tx`, and a list field has its default

from dataclasses import dataclass
from typing import Annotated

import pytest
from sample_apps.proved_apps import module_of

import grail
from grail import U64, action
from grail.errors import InvalidInput


@dataclass
class Terms:
    size: U64


class Ledger(grail.PooledApp):
    apps_may_read = True
    totals: list[U64] = [100, 200]

    @action
    def report(self, tx, weights: Annotated[list[U64], grail.Length(2)], terms: Terms):
        self.totals[1] += sum(weights) + terms.size

    @action
    def record(self, tx, amount: U64) -> tuple[U64, U64]:
        self.totals[0] += amount
        return amount, amount * 3 // 1_000

    def fee(self, amount: U64) -> U64:
        return amount * 3 // 1_000


class Strategy(grail.PooledApp):
    ledger: Ledger
    weights: list[U64] = [60, 40]

    @action
    def reweigh(self, tx, weight: U64) -> U64:
        before = self.ledger.totals.copy()
        terms = Terms(0)
        report = self.ledger.report(self.weights, terms)
        self.weights[0] = weight
        terms.size = 1_000
        tx.call(report)
        return self.ledger.totals[1] - before[1]


def test_tx_call_reads_its_arguments_when_it_runs_and_a_copy_stays():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    strategy = alice.deploy(Strategy(ledger=alice.deploy(Ledger)))
    assert alice.use(strategy.reweigh(10)).returned == 10 + 40 + 1_000
    sim.check()


ROUTER = """
import grail
class Router(grail.PooledApp):
    ledger: Ledger
    @grail.action
    def record(self, tx, amount: grail.U64):
        _, fee = tx.call(self.ledger.record(amount))
        {}
"""


def deploy_router(statement):
    source = f"from {__name__} import Ledger\n{ROUTER.format(statement)}"
    alice = grail.simulate().wallet("alice")
    return alice, alice.deploy(module_of(source).Router(ledger=alice.deploy(Ledger)))


@pytest.mark.parametrize("result", ["fee", "self.ledger.fee(amount)"])
def test_a_deploy_that_rounds_a_callees_result_up_is_rejected(result):
    with pytest.raises(InvalidInput, match="rounds up") as caught:
        deploy_router(f"tx.pay_in(grail.SATS, {result})")
    assert "U64(result)" in caught.value.hint
    alice, router = deploy_router(f"tx.pay_in(grail.SATS, grail.U64({result}))")
    assert alice.use(router.record(1_250)).gets == {"sats": -3}


def test_a_change_of_a_callees_list_is_explained():
    with pytest.raises(InvalidInput, match="another app"):
        deploy_router("self.ledger.totals.append(fee)")
