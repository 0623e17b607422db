"""Runs cells.txt in a Jupyter kernel of this Python, and stores its work with `grail.dump`.

    python dumped.py     with 713775d3 only, once for each Python

Tests import the functions, which need none of the cells' names.
"""

import json
import sys
from pathlib import Path

from grail.contract.pipeline.pooled_compiler import describe

HERE = Path(__file__).resolve().parent

WORK = """
grail.dump((Shop, Counter, Phase, Account, Sale), "classes-{python}.pickle")

sim = grail.simulate(invariants=True)
alice, bob = sim.wallet("alice"), sim.wallet("bob")
shop, counter = alice.deploy(Shop, name="SHOP"), alice.deploy(Counter, name="COUNTER")
alice.use(counter.add(5))
alice.use(shop.buy(10_000), once="first")
snapshot = sim.snapshot()
bob.use(shop.buy(20_000))
alice.use(shop.enter(Phase.CLOSED))
alice.use(shop.enter(Phase.OPEN))
receipt = alice.use(shop.buy(30_000))

grail.dump((sim, alice, bob, shop, counter, snapshot), "simulation-{python}.pickle")
grail.dump((receipt, shop.state, shop.history()), "results-{python}.pickle")
"""

CHECK = """
import dumped
dumped.write_or_check_expected(sim, alice, bob, shop, counter, (Shop, Counter))
"""


def read_cells() -> list[str]:
    cells = (HERE / "cells.txt").read_text("utf-8").split("# %%\n")
    return [cell.strip() + "\n" for cell in cells[1:]]


def read_state(sim, shop, counter) -> dict:
    """Return the state and the history as plain values. This runs no function of the cells."""
    state = shop.state
    return {
        "height": sim.height,
        "sats": {name: sim.existing(name).balance().sats for name in ("alice", "bob")},
        "count": counter.state.count,
        "phase": state.phase.name,
        "revenue": state.revenue,
        "last": [state.last.amount, state.last.price],
        "accounts": {str(who): [each.spent, each.purchases] for who, each in state.accounts.items()},
        "visits": {phase.name: count for phase, count in state.visits.items()},
        "revenues": [each.state.revenue for each in shop.history()],
        "prices": [event.sale.price for event in shop.events("Bought")],
        "phases": [event.phase.name for event in shop.events("Entered")],
    }


def call_functions(alice, bob, shop, counter) -> dict:
    """Call the metric, the property, the actions, and with them the helper and the invariant."""
    return {
        "share": shop.share(bob),
        "average": shop.state.accounts[alice].average,
        "is_repeat": alice.use(shop.buy(10_000), once="first").earlier,
        "sale": list(bob.use(shop.buy(40_000)).returned),
        "phase": bob.use(shop.enter("CLOSED")).returned.name,
        "count": bob.use(counter.add(2)).returned,
    }


def compute_ids(classes) -> dict:
    return {app.__name__: describe(app).compiled.vk.hex() for app in classes}


def write_or_check_expected(sim, alice, bob, shop, counter, classes) -> None:
    """The first Python writes expected.json, and the others must agree."""
    values = {"state": read_state(sim, shop, counter)}
    values["calls"] = call_functions(alice, bob, shop, counter)
    values["ids"] = compute_ids(classes)
    file = HERE / "expected.json"
    if not file.exists():
        file.write_text(json.dumps(values, indent=1) + "\n", "utf-8")
    assert values == json.loads(file.read_text("utf-8"))


if __name__ == "__main__":
    import nbclient
    import nbformat

    work = WORK.format(python="{}.{}".format(*sys.version_info))
    cells = [nbformat.v4.new_code_cell(source) for source in (*read_cells(), work, CHECK)]
    nbclient.execute(nbformat.v4.new_notebook(cells=cells), cwd=str(HERE))
