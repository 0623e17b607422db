"""Runs two notebooks in Jupyter kernels of this Python, and stores their work with `grail.dump`.

    PYTHONPATH=../../../../scripts python dumped.py     with 6447395a only

The first notebook is that of 0.15.0's record, and must give that record's expected.json. The second
has apps.py as a cell, and also imports it.
"""

import runpy
import sys
from pathlib import Path

import nbclient
import nbformat

HERE = Path(__file__).resolve().parent
EARLIER = HERE.parents[1] / "713775d" / "dumps"

TRADING = """
import grail
from released_pickles import apps_of


def trade(router_class, kiosk_class):
    sim = grail.simulate()
    alice, bob = sim.wallet("alice"), sim.wallet("bob")
    for token in ("GOLD", "USD"):
        alice.issue(10**12, token)
    alice.transfer("USD", 10**9, bob)
    alice.create_pool("GOLD", 10**9, "USD", 2 * 10**9, name="POOL")
    kiosk = alice.deploy(kiosk_class(usd="USD", gold="GOLD"), stock=10**6, name="KIOSK")
    router = alice.deploy(router_class(usd="USD", gold="GOLD", exchange=sim.app("POOL")), name="ROUTER")
    lots = alice.deploy(router_class(usd="USD", gold="GOLD", exchange=kiosk), name="LOTS")
    assert bob.use(router.buy(1_000, 495)).returned == 498
    assert bob.use(lots.buy(1_050, 500)).returned == 500
    return sim, bob, router, lots


imported = apps_of("6447395")
grail.dump(trade(imported.Router, imported.Kiosk), "swaps-imported.pickle")
grail.dump(trade(Router, Kiosk), "swaps-in-cells.pickle")
grail.dump((Router, Kiosk), "swaps-classes.pickle")
"""

STUDY = """
import joblib


def play(sim, prices, rng, size):
    worth = size * prices[-1] / prices[0]
    return {"worth": worth, "lost": worth < size}


with joblib.parallel_config(n_jobs=1):
    study = grail.study(play, grail.random_walk(4), vary={"size": [1, 3]}, runs=30, progress=False)
figures = [*study.mean(3, "worth"), *study.mean(1, "lost"), *study.difference(3, 1, "worth")]
grail.dump((study, [*map(float, figures)]), "study.pickle")
"""


def run_notebook(*sources: str) -> None:
    cells = [nbformat.v4.new_code_cell(source) for source in sources]
    nbclient.execute(nbformat.v4.new_notebook(cells=cells), cwd=str(HERE))


if __name__ == "__main__":
    earlier = runpy.run_path(str(EARLIER / "dumped.py"))
    work = earlier["WORK"].format(python="{}.{}".format(*sys.version_info))
    check = f"import sys; sys.path.insert(0, {str(EARLIER)!r})" + earlier["CHECK"]
    run_notebook(*earlier["read_cells"](), work, check)
    run_notebook((HERE.parent / "apps.py").read_text("utf-8"), TRADING, STUDY)
