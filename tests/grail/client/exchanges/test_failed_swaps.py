"""A failed swap tells an exchange's author what the action did."""

import traceback
import warnings

import pytest

import grail
from grail import U64, Call, Token, action


class Faulty(grail.PooledApp):
    x: Token
    y: Token
    z: Token
    trades = grail.Trades("x", "y", "sell")

    def start(self, tx: Call) -> None:
        tx.pay_in(self.y, 10_000)
        tx.pay_in(self.z, 10_000)

    @action
    def sell(self, tx: Call, units: U64, forth: bool) -> None:
        tx.require(forth, "it only sells y")
        rest = units - 100
        tx.pay_in(self.x, units)
        tx.pay_out(self.x if units < 500 else self.z, rest)


@pytest.fixture(scope="module", params=["simulation", "chain"])
def net(request):
    is_chain = request.param == "chain"
    with grail.local(1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        alice = net.wallet("alice")
        for name in ("GOLD", "IRON", "ZINC"):
            alice.issue(100_000, name)
        with warnings.catch_warnings(action="ignore"):  # the compiler notices the planted bug
            alice.deploy(Faulty(x="GOLD", y="IRON", z="ZINC"), name="SHOP")
        yield net


@pytest.mark.parametrize(("token", "line"), [("GOLD", "units - 100"), ("IRON", "require(forth")])
def test_a_rejected_swap_has_the_apps_line_and_a_trace(net, token, line):
    with pytest.raises(grail.errors.InvalidInput) as failure:
        net.wallet("alice").swap("SHOP", token, 7)
    error = failure.value
    assert type(error) is grail.errors.InvalidInput
    assert line in error.explanation
    assert line in str(net.trace(error))
    [frame] = traceback.extract_tb(error.__cause__.__traceback__)
    assert line in frame.line


@pytest.mark.parametrize(("units", "payout"), [(123, "23 GOLD"), (600, "ZINC")])
def test_the_hint_names_a_wrong_payout(net, units, payout):
    with pytest.raises(grail.errors.InvalidInput) as failure:
        net.wallet("alice").swap("SHOP", "GOLD", units)
    assert payout in failure.value.hint
