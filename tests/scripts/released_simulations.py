"""Records large simulations of a release: one with long logs, and one for each app of the gallery.

    python released_simulations.py long-log tests/released/records/COMMIT/long-log.pickle.gz
    python released_simulations.py gallery tests/released/records/COMMIT/gallery.pickle.gz

Run each once, in a checkout of that release.
"""

from __future__ import annotations

import gzip
import importlib
import pickle
import sys
import warnings
from contextlib import redirect_stdout
from pathlib import Path

from released_pickles import apps_of, seen

import grail

GALLERY = Path(__file__).resolve().parents[2] / "examples" / "apps"

LONG_LOG_CALLS = 2_100
"""A log packs each 2,048 rows into nested pickles, and loads these only when they are read."""


def record_long_log() -> tuple[object, object]:
    """Return a simulation and its ledger, in which Alice sends 1, 2, 3... sats to two wallets."""
    sim = grail.simulate()
    alice, payees = sim.wallet("alice"), (sim.wallet("bob"), sim.wallet("carol"))
    ledger = alice.deploy(apps_of("cb63ad4").Ledger(), name="LEDGER")
    alice.use(ledger.deposit(5_000_000))
    for amount in range(1, LONG_LOG_CALLS + 1):
        alice.use(ledger.send(payees[amount % 2], amount))
    return sim, ledger


def record_gallery() -> dict[str, dict[str, object]]:
    """Return the gallery's source, and each demo's pickle with what its loaded copy shows.

    The pickles name the gallery's modules. The source is a user's copy, which no release edits.
    """
    sys.path.insert(0, str(GALLERY))
    sources = {file.stem: file.read_text() for file in sorted(GALLERY.glob("*.py"))}
    simulations = {}
    for name in sources:
        sim = grail.simulate()
        empty = sim.snapshot()
        with redirect_stdout(None):
            app = importlib.import_module(name).main(sim)
        pickled = pickle.dumps((sim, app, empty), protocol=5)
        simulations[name] = pickled, read_demo(*pickle.loads(pickled)[:2])
    return {"sources": sources, "simulations": simulations}


def read_demo(sim, app) -> object:
    """Return what a user sees after a demo, as plain values."""
    return seen([sim.height, sim.balances().to_frame(), app.history().to_frame()])


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    record = {"long-log": record_long_log, "gallery": record_gallery}[sys.argv[1]]()
    Path(sys.argv[2]).write_bytes(gzip.compress(pickle.dumps(record, protocol=5), mtime=0))
