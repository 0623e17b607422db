"""What the apps of examples/apps cost: one row for each file, or for those that are named.

    python benchmarks/gallery.py
    python benchmarks/gallery.py uniswap_v2 multisig

Lines are those of the whole file, with its invariants and its story. Constraints are those of the
app's largest circuit. Vbytes are those of the largest action in the story. Proofs are simulated,
which changes no size.
"""

from __future__ import annotations

import importlib
import io
import sys
from contextlib import redirect_stdout
from pathlib import Path
from typing import NamedTuple

import grail

FOLDER = Path(__file__).resolve().parents[1] / "examples" / "apps"
NAMES = sorted(path.stem for path in FOLDER.glob("*.py"))


class Row(NamedTuple):
    """The figures of one app. `action` is the one with the most constraints."""

    app: str
    lines: int
    action: str
    constraints: int
    vbytes: int


def app_in(name: str) -> type[grail.PooledApp]:
    """Return the app's class in a file of the gallery: the last one that the file defines."""
    *_, app = [
        each
        for each in vars(importlib.import_module(name)).values()
        if isinstance(each, type) and issubclass(each, grail.PooledApp) and each.__module__ == name
    ]
    return app


def told(name: str, net: grail.Connection) -> Row:
    """Run the story of a file without its output, and measure the app."""
    with redirect_stdout(io.StringIO()):
        app = importlib.import_module(name).main(net)
    circuits = app.inner.description.compiled.circuits
    largest = max(circuits, key=lambda each: circuits[each].constraints)
    net.mine()
    actions = {entry.txid for entry in app.history() if entry.action != "deploy"}
    vbytes = max(each.vsize for each in net.receipts if each.txid in actions)
    lines = len((FOLDER / f"{name}.py").read_text().splitlines())
    return Row(name, lines, largest.partition(".")[0], circuits[largest].constraints, vbytes)


def main(names: list[str]) -> None:
    """Print the table, each row as soon as it is measured."""
    if unknown := sorted(set(names) - set(NAMES)):
        sys.exit(f"no such app: {', '.join(unknown)}; choose among {', '.join(NAMES)}")
    sys.path.insert(0, str(FOLDER))
    print(f"{'app':24} lines  {'largest action':15} constraints  vbytes")
    for name in names or NAMES:
        with grail.local(operators=1, quorum=1, proofs=False) as net:
            _, lines, action, constraints, vbytes = told(name, net)
        print(f"{name:24} {lines:5}  {action:15} {constraints:11,} {vbytes:7,}", flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
