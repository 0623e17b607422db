"""The apps with `tx.swap`, the adapters and the stages of 0.16.0 open, and keep their rules.

In its record, ROUTER trades on a built-in pool through an adapter. LOTS trades at a kiosk that sells
whole lots for 100 USD each, and has already kept the rest of one purchase: 50 USD.
"""

import importlib
import sys
import warnings
from types import ModuleType

import pytest
from released_networks import RECORDS, open_network
from released_pickles import apps_of

import grail
from grail.contract.app_class.swaps import TAKES_LESS
from grail.contract.execution.plain.edits import RulesWarning
from grail.errors import InvalidInput, Unsatisfied

RELEASE = "6447395"
DUMPS = RECORDS / RELEASE / "dumps"
UPGRADE_STEP = "add partial=True to each tx.swap of Router"


@pytest.fixture(autouse=True)
def _without_cells(monkeypatch):
    monkeypatch.setitem(sys.modules, "__main__", ModuleType("__main__"))


@pytest.fixture
def net():
    with open_network(RELEASE, "adapter and stages") as network:
        yield network


@pytest.fixture
def upgraded_apps(tmp_path, monkeypatch):
    """Replace the record's module with a copy whose `tx.swap` has `partial=True`."""
    name = apps_of(RELEASE).__name__
    source = (RECORDS / RELEASE / "apps.py").read_text("utf-8")
    upgraded = source.replace("min_out=min_out)", "min_out=min_out, partial=True)")
    (tmp_path / f"{name}.py").write_text(upgraded, "utf-8")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delitem(sys.modules, name)
    return importlib.import_module(name)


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


def test_an_app_whose_class_is_imported_warns_of_its_new_rule():
    apps_of(RELEASE)
    with pytest.warns(RulesWarning, match=UPGRADE_STEP):
        _, bob, router, lots = grail.load(DUMPS / "swaps-imported.pickle")
    assert lots.state.holds["USD"] == 50
    assert bob.use(router.buy(1_000, 495)).returned == 498
    with pytest.raises(Unsatisfied, match=TAKES_LESS):
        bob.use(lots.buy(1_030, 500))


@pytest.mark.usefixtures("upgraded_apps")
def test_an_imported_class_with_the_word_loads_as_it_was():
    with warnings.catch_warnings(action="error", category=RulesWarning):
        _, bob, _, lots = grail.load(DUMPS / "swaps-imported.pickle")
    check_partial_swap(bob, lots)


def test_a_deployed_app_opens_with_its_class_after_the_upgrade_step(net, request):
    with pytest.raises(InvalidInput) as error:
        net.app("LOTS", apps_of(RELEASE).Router)
    assert UPGRADE_STEP in error.value.hint

    router_class = request.getfixturevalue("upgraded_apps").Router
    check_partial_swap(net.existing("bob"), net.app("LOTS", router_class))
    fork = grail.simulate(fork=net)
    assert fork.wallet("bob").use(fork.app("LOTS").buy(1_030, 500)).returned == 500


def test_a_dumped_class_deploys_and_trades():
    router_class, kiosk_class = grail.load(DUMPS / "swaps-classes.pickle")
    alice = grail.simulate().wallet("alice")
    tokens = {name: alice.issue(10**9, name.upper()).token for name in ("usd", "gold")}
    kiosk = alice.deploy(kiosk_class(**tokens), stock=10**6)
    router = alice.deploy(router_class(**tokens, exchange=kiosk))
    assert alice.use(router.buy(1_030, 500)).returned == 500  # it keeps its partial swap
