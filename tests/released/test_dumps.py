"""The files of each release's `grail.dump` open on every Python, with their state, history and rules."""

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

pytestmark = pytest.mark.filterwarnings("error::grail.contract.execution.plain.edits.RulesWarning")


@pytest.fixture(params=["713775d 3.11", "713775d 3.14", "6447395 3.14"])
def load_dump(request):
    """Return a function that loads a dump of one release and one Python. All ran the same cells."""
    release, python = request.param.split()
    return lambda name: grail.load(RECORDS / release / "dumps" / f"{name}-{python}.pickle")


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


def test_a_simulation_continues_without_its_cells(load_dump, tmp_path):
    loaded = load_dump("simulation")
    grail.dump(loaded, tmp_path / "again.pickle")
    check_simulation(loaded)
    check_simulation(grail.load(tmp_path / "again.pickle"))


def test_edited_cells_do_not_change_a_loaded_app(load_dump, main):
    run_cells(main, "amount * FEE //", "amount * 2 * FEE //")
    loaded = load_dump("simulation")
    assert loaded[3].state.phase is main.Phase.OPEN
    check_simulation(loaded)


def test_results_show_their_values(load_dump, main):
    run_cells(main)
    receipt, state, history = load_dump("results")
    assert tuple(receipt.returned) == (30_000, 30_090)
    assert state.phase == main.Phase.OPEN
    assert [each.state.revenue for each in history] == EXPECTED["state"]["revenues"]


def test_a_loaded_class_deploys_and_compiles(load_dump):
    shop_class, _, phase, account, sale = load_dump("classes")
    sim = grail.simulate(invariants=True)
    alice = sim.wallet("alice")
    shop = alice.deploy(shop_class)
    assert alice.use(shop.buy(10_000)).returned == sale(10_000, 10_030)
    assert shop.state.accounts[alice] == account(10_030, 1)
    assert shop.state.phase is phase.OPEN
    sim.check()


def test_a_study_keeps_its_runs_and_its_intervals():
    study, figures = grail.load(RECORDS / "6447395" / "dumps" / "study.pickle")
    estimates = [study.mean(3, "worth"), study.mean(1, "lost"), study.difference(3, 1, "worth")]
    assert [figure for estimate in estimates for figure in estimate] == pytest.approx(figures)
    assert len(study.to_frame()) == 2 * 30
