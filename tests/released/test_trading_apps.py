"""The apps with `tx.swap`, the adapters and the stages of 0.16.0 open, and keep their rules.

In its record, ROUTER trades on a built-in pool through an adapter. LOTS trades at a kiosk that sells
whole lots for 100 USD each, and has already kept the rest of one purchase: 50 USD.
"""

import sys
import warnings
from types import ModuleType

import pytest
from released_networks import RECORDS, open_network
from released_pickles import apps_of

import grail
from grail.contract.execution.plain.edits import RulesWarning

RELEASE = "6447395"
DUMPS = RECORDS / RELEASE / "dumps"


@pytest.fixture(autouse=True)
def _without_cells(monkeypatch):
    monkeypatch.setitem(sys.modules, "__main__", ModuleType("__main__"))


@pytest.fixture
def net():
    with open_network(RELEASE, "adapter and stages") as network:
        yield network


def check_partial_swap(bob, lots):
    assert bob.use(lots.buy(1_030, 500)).returned == 500
    assert lots.state.holds["USD"] == 50 + 30


def test_a_deployed_app_trades_through_its_adapter(net):
    bob = net.existing("bob")
    assert bob.use(net.app("ROUTER").buy(1_000, 495)).gets["GOLD"] == 498
    assert net.app("ROUTER").state.exchange == net.app("POOL")


def test_a_deployed_app_still_sells_a_part_of_its_amount(net):
    check_partial_swap(net.existing("bob"), net.app("LOTS"))


def test_an_exchange_that_has_an_adapter_gets_no_second_one(net):
    net.existing("carol").adapt(net.app("POOL"))
    assert not net.snapshot().moment.bitcoin.mempool.entries


def test_a_staged_transaction_has_a_row_for_each_stage(net):
    *_, swap, deposit = net.app("POOL").history()
    assert swap.txid == deposit.txid
    assert (swap.stage, deposit.stage) == (0, 1)
    assert len(net.existing("bob").liquidity(net.app("POOL"))) == 1


def test_an_app_whose_class_is_in_the_dump_keeps_its_rules(tmp_path):
    loaded = grail.load(DUMPS / "swaps-in-cells.pickle")
    grail.dump(loaded, tmp_path / "again.pickle")
    for _, bob, router, lots in (loaded, grail.load(tmp_path / "again.pickle")):
        assert bob.use(router.buy(1_000, 495)).returned == 498
        check_partial_swap(bob, lots)


def test_an_app_whose_class_is_imported_keeps_its_state_and_trades():
    apps_of(RELEASE)
    # The rules come from the module as today's SDK reads it, and loading may say so.
    with warnings.catch_warnings(action="ignore", category=RulesWarning):
        _, bob, router, lots = grail.load(DUMPS / "swaps-imported.pickle")
        assert lots.state.holds["USD"] == 50
        assert bob.use(router.buy(1_000, 495)).returned == 498


def test_a_dumped_class_deploys_and_trades():
    router_class, kiosk_class = grail.load(DUMPS / "swaps-classes.pickle")
    alice = grail.simulate().wallet("alice")
    tokens = {name: alice.issue(10**9, name.upper()).token for name in ("usd", "gold")}
    kiosk = alice.deploy(kiosk_class(**tokens), stock=10**6)
    router = alice.deploy(router_class(**tokens, exchange=kiosk))
    assert alice.use(router.buy(1_000, 500)).returned == 500
