"""Loads and continues recorded simulations, as the first thing that a process does.

    python open_released_pickles.py LOADER SUBJECT RELEASE

LOADER is `grail.load` or `pickle.loads`, and SUBJECT a key of `SUBJECTS`. It prints how many pickles
it has loaded. tests/released/test_fresh_process.py runs it.
"""

from __future__ import annotations

import gzip
import importlib
import pickle
import sys
import tempfile
import warnings
from contextlib import redirect_stdout
from itertools import islice
from pathlib import Path

from released_notebooks import call_apps
from released_pickles import RECORDS, apps_of
from released_simulations import LONG_LOG_CALLS, read_demo

import grail


def read_record(release: str, name: str) -> bytes:
    return gzip.decompress((RECORDS / release / f"{name}.pickle.gz").read_bytes())


def import_recorded_apps() -> None:
    for file in RECORDS.glob("*/apps.py"):
        apps_of(file.parent.name)


def open_results(loads, release: str, folder: Path) -> int:
    """Continue the simulation, also after `grail.dump`. Then print each of the other results."""
    import_recorded_apps()
    results = pickle.loads(read_record(release, "results"))
    sim, alice, curve, _, call, _ = loads(results["simulation: everything"][0])
    grail.dump((sim, alice, curve, call), folder / "again.pickle")
    for each in (sim, alice, curve, call), grail.load(folder / "again.pickle"):
        continue_simulation(*each)
    # Plain `pickle.loads` would create code objects from the bytecode of another Python.
    pickles = [
        data for data, _ in results.values() if loads is not pickle.loads or b"cloudp" not in data
    ]
    assert all(str(loads(data)) for data in pickles)
    return len(pickles)


def continue_simulation(sim, alice, curve, call) -> None:
    held = curve.state.holds["A"]
    alice.use(call)
    assert curve.state.holds["A"] == held + 500
    counter = sim.app("COUNTER")
    assert alice.use(counter.add(2)).returned == 2_102
    assert [each.state.total for each in counter.history()] == [*range(2_101), 2_102]


def open_long_log(loads, release: str, _folder: Path) -> int:
    """Read the events of a packed chunk, which is a nested pickle that loads on first use."""
    apps_of("cb63ad4")
    sim, ledger = loads(read_record(release, "long-log"))
    sim.existing("alice").use(ledger.send(sim.existing("bob"), LONG_LOG_CALLS + 1))
    assert [event.amount for event in ledger.events("Sent")] == [*range(1, LONG_LOG_CALLS + 2)]
    assert len(ledger.history().to_frame()) == LONG_LOG_CALLS + 3
    return 1


def open_notebook(loads, release: str, _folder: Path) -> int:
    sim, cells = loads(pickle.loads(read_record(release, "notebook"))["used"])
    for result, expected in islice(call_apps(sim, cells), 3):
        assert result == expected
    return 1


def open_gallery(loads, release: str, folder: Path) -> int:
    """Compare each demo's end with the record, and run the demo again in its simulation."""
    gallery = pickle.loads(read_record(release, "gallery"))
    for name, source in gallery["sources"].items():
        (folder / f"{name}.py").write_text(source, "utf-8")
    sys.path.insert(0, str(folder))
    for name, (data, recorded) in gallery["simulations"].items():
        sim, app, before_demo = loads(data)
        assert read_demo(sim, app) == recorded, name
        sim.mine()
        assert sim.wallet("newcomer").pay(1_000, sim.wallet("payee")).summary
        sim.revert(before_demo)
        with redirect_stdout(None):
            importlib.import_module(name).main(sim)
    return len(gallery["simulations"])


SUBJECTS = {
    "results": open_results,
    "long-log": open_long_log,
    "notebook": open_notebook,
    "gallery": open_gallery,
}


def main(loader: str, subject: str, release: str) -> None:
    with tempfile.TemporaryDirectory() as name:
        file = Path(name) / "stored.pickle"

        def load_from_file(data: bytes) -> object:
            file.write_bytes(data)
            return grail.load(file)

        loads = {"grail.load": load_from_file, "pickle.loads": pickle.loads}[loader]
        print(SUBJECTS[subject](loads, release, Path(name)))


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    main(*sys.argv[1:])
