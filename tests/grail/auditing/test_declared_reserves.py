"""The audit's proposals and advice fit an exchange that keeps fees beside its reserves."""

from textwrap import indent

import pytest
from reference_models.two_meanings import app_of

from grail.auditing import report
from grail.auditing.counterexamples import format_step
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput

POOL = """
    btc: Token
    usd: Token
    owner: Owner
    x: U64 = 10**6
    y: U64 = 10**6
    trades = grail.Trades("btc", "usd", "swap", reserves={reserves!r})
    def _reserves(self):
        return self.x, self.y
    def _reserves_at(self, tx):
        return self._reserves()
    def start(self, tx):
        tx.pay_in(self.btc, self.x)
        tx.pay_in(self.usd, self.y)
        tx.mint(10**6)
    @action
    def swap(self, tx, n: U64, sells: bool):
        net = n - n // 100
        if sells:
            out = self.y * net // (self.x + net)
            self.x, self.y = self.x + net, self.y - out
        else:
            out = self.x * net // (self.y + net)
            self.x, self.y = self.x - out, self.y + net
        tx.pay_in(self.btc if sells else self.usd, n)
        tx.pay_out(self.usd if sells else self.btc, out)
"""

TAKES_RESERVES = """
    @action
    def remove(self, tx, n: U64):
        tx.burn(n)
        self.y -= 2 * n
        self.x -= 2 * n
        tx.pay_out(self.usd, 2 * n)
        tx.pay_out(self.btc, 2 * n)
"""


@pytest.fixture(autouse=True)
def one_seed(monkeypatch):
    monkeypatch.setattr(report, "SEEDS", 1)


def run_audit(reserves, more=""):
    return app_of(POOL.format(reserves=reserves) + more).audit(progress=False, quick=True)


@pytest.mark.parametrize("reserves", ["_reserves", ("x", "y")])
def test_the_proposed_product_holds_beside_fees(reserves):
    [product] = [code for code in run_audit(reserves).proposals if "product" in code]
    assert run_audit(reserves, indent(product, "    ")).all_broken == ()


def test_no_product_is_proposed_if_the_reserves_need_a_call():
    assert "product" not in "".join(run_audit("_reserves_at").proposals)


@pytest.mark.parametrize(("reserves", "advice"), [(None, "reserves="), ("_reserves", "share fell")])
def test_an_exchange_is_advised_about_reserves(reserves, advice):
    audit = run_audit(reserves, TAKES_RESERVES)
    assert advice in str(audit)
    assert advice in str(audit.as_dict())
    assert "worth()" not in str(audit) + str(audit.as_dict())


@pytest.mark.parametrize("value", ["1", "tx.height"])
def test_an_outdated_height_is_displayed_only_if_the_app_reads_it(value):
    source = f"    n: U64 = 0\n    @action\n    def put(self, tx):\n        self.n = {value}\n"
    chain = AuditChain(app_of(source))
    state = chain.execute(StepInput(OWNERS[0], "deploy", {}), None).state
    step = StepInput(OWNERS[0], "put", {}, late=2)
    line = format_step(chain, step, chain.execute(step, state))
    assert ("height" in line) == ("height" in value)
