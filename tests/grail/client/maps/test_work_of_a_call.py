"""A wallet runs an action's circuit once before the proof, and still warns and refuses."""

from __future__ import annotations

import warnings

import pytest

import grail
from grail import U64, Call, Map, Owner, Token, action, native
from grail.errors import Unsatisfied

pytestmark = pytest.mark.devnet

RESERVE = 10**9


class Stall(grail.PooledApp):
    """Trades a token for sats. Its branch depends on a map."""

    token: Token
    sold: Map[Owner, U64] = Map(capacity=15)

    def start(self, tx: Call) -> None:
        tx.pay_in(self.token, RESERVE)
        tx.pay_in(grail.SATS, 2_000_000)

    @action
    def sell(self, tx: Call, amount: U64) -> None:
        tx.require(amount >= 10**7, "too little")
        gets = amount * self.holds(grail.SATS) // (self.holds(self.token) + amount)
        if self.sold[tx.sender] > 0:
            gets += 1
        self.sold[tx.sender] += amount
        tx.pay_in(self.token, amount)
        tx.pay_out(grail.SATS, gets)


@pytest.fixture(scope="module")
def _deployed():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        yield net, alice, alice.deploy(Stall(token=alice.issue(10**12, "T").token), name="STALL")


@pytest.fixture
def market(_deployed):
    with _deployed[0].undo():
        yield _deployed[1:]


def test_a_trade_runs_its_circuit_once_on_either_branch(market, monkeypatch):
    alice, stall = market
    runs, real = [], native.Circuit.run
    monkeypatch.setattr(native.Circuit, "run", lambda c, given: runs.append(c) or real(c, given))
    for _ in range(2):
        alice.use(stall.sell(10**7))
    assert runs[::2] == runs[1::2]  # each second run is that of the simulated proof
    assert len(runs[::2]) == len(set(runs)) == 2
    assert stall.state.sold[alice] == 2 * 10**7


def test_a_large_trade_warns(market):
    alice, stall = market
    with pytest.warns(UserWarning, match="large for this app"):
        alice.use(stall.sell(RESERVE))


def test_no_price_is_quoted_from_a_small_trade_that_the_app_refuses(market):
    alice, stall = market
    with pytest.raises(Unsatisfied):
        alice.use(stall.sell(RESERVE // 200))
    with warnings.catch_warnings(action="error"):
        alice.use(stall.sell(RESERVE // 2))
