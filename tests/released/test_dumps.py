"""The files of 0.15.0's `grail.dump` open on every Python, with their state, history and rules."""

import json
import linecache
import runpy
import sys
from types import ModuleType, SimpleNamespace

import pytest
from released_notebooks import RECORDS

import grail

FOLDER = RECORDS / "713775d" / "dumps"
DUMPED = SimpleNamespace(**runpy.run_path(str(FOLDER / "dumped.py")))
EXPECTED = json.loads((FOLDER / "expected.json").read_text("utf-8"))

pytestmark = [
    pytest.mark.parametrize("python", ["3.11", "3.14"]),
    pytest.mark.filterwarnings("error::grail.contract.execution.plain.edits.RulesWarning"),
]


@pytest.fixture(autouse=True)
def main(monkeypatch):
    module = ModuleType("__main__")
    monkeypatch.setitem(sys.modules, "__main__", module)
    return module


def run_cells(main, old="", new=""):
    for number, cell in enumerate(DUMPED.read_cells()):
        text = cell.replace(old, new)
        file = f"ipykernel/dumps-{number}-{hash(text)}.py"
        linecache.cache[file] = len(text), None, text.splitlines(keepends=True), file
        exec(compile(text, file, "exec", dont_inherit=True), vars(main))


def check_simulation(loaded):
    sim, alice, bob, shop, counter, snapshot = loaded
    assert DUMPED.read_state(sim, shop, counter) == EXPECTED["state"]
    assert DUMPED.call_functions(alice, bob, shop, counter) == EXPECTED["calls"]
    sim.revert(snapshot)
    assert shop.state.revenue == 10_030


def test_a_simulation_continues_without_its_cells(python, tmp_path):
    loaded = grail.load(FOLDER / f"simulation-{python}.pickle")
    grail.dump(loaded, tmp_path / "again.pickle")
    check_simulation(loaded)
    check_simulation(grail.load(tmp_path / "again.pickle"))


def test_edited_cells_do_not_change_a_loaded_app(python, main):
    run_cells(main, "amount * FEE //", "amount * 2 * FEE //")
    loaded = grail.load(FOLDER / f"simulation-{python}.pickle")
    assert loaded[3].state.phase is main.Phase.OPEN
    check_simulation(loaded)


def test_results_show_their_values(python, main):
    run_cells(main)
    receipt, state, history = grail.load(FOLDER / f"results-{python}.pickle")
    assert tuple(receipt.returned) == (30_000, 30_090)
    assert state.phase == main.Phase.OPEN
    assert [each.state.revenue for each in history] == EXPECTED["state"]["revenues"]


def test_a_loaded_class_deploys_and_compiles(python):
    shop_class, _, phase, account, sale = grail.load(FOLDER / f"classes-{python}.pickle")
    sim = grail.simulate(invariants=True)
    alice = sim.wallet("alice")
    shop = alice.deploy(shop_class)
    assert alice.use(shop.buy(10_000)).returned == sale(10_000, 10_030)
    assert shop.state.accounts[alice] == account(10_030, 1)
    assert shop.state.phase is phase.OPEN
    sim.check()
