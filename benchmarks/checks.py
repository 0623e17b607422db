"""CPU seconds until an author knows whether an app deploys, beside another installation.

    python benchmarks/checks.py
    python benchmarks/checks.py --beside ../release/.venv/bin/python --runs 3 my_app.py

Each file has a function `story(net)` or `main(net)` that deploys its app. Each run is a new process
with an empty cache. The table has the shortest time of the runs:

- story: that function in a simulation, with the quick check of each deploy;
- first check, repeated check: `sim.check()`;
- after an edit: `sim.check()` once the file's first action has another `tx.require`;
- limit known: in place of these, the time until the first `DeployWarning` or compile error.
"""

from __future__ import annotations

import argparse
import ast
import importlib
import json
import os
import subprocess
import sys
import time
import warnings
from collections.abc import Callable
from contextlib import redirect_stdout
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import grail
from grail.errors import InvalidInput

GALLERY = Path(__file__).resolve().parents[1] / "examples" / "apps"
DEFAULT_FILES = [GALLERY / f"{name}.py" for name in ("governor", "order_book", "stable_swap")]
TIMEOUT_SECONDS = 900

Times = dict[str, float]


def add_rule(text: str) -> str:
    """Return a module's source with one more rule in its first action."""
    tree = ast.parse(text)
    functions = (node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef))
    for function in functions:
        if {"action", "grail.action"}.intersection(map(ast.unparse, function.decorator_list)):
            tx = function.args.args[1].arg
            last = function.body[-1]
            rule = f"{tx}.require({tx}.height != 123_456, 'edited')\n"
            lines = text.splitlines(keepends=True)
            lines.insert(last.lineno - 1, " " * last.col_offset + rule)
            return "".join(lines)
    sys.exit("the file defines no action to edit")


def import_story(file: Path) -> Callable[[object], object]:
    """Import a file anew, and return the function that deploys its app."""
    sys.path.insert(0, str(file.parent))
    sys.modules.pop(file.stem, None)
    module = importlib.import_module(file.stem)
    story: Callable[[object], object] = getattr(module, "story", None) or module.main
    return story


def measure_edit(file: Path) -> float:
    """Time the check of an edited copy of a file."""
    with TemporaryDirectory() as folder, redirect_stdout(sys.stderr):
        copy = Path(folder, file.name)
        copy.write_text(add_rule(file.read_text(encoding="utf-8")), encoding="utf-8")
        sim = grail.simulate()
        import_story(copy)(sim)
        start = time.process_time()
        sim.check()
        return time.process_time() - start


def measure_here(file: Path) -> Times:
    """Time each stage in this process."""
    sim = grail.simulate()
    warnings.simplefilter("error", grail.DeployWarning)
    stages: dict[str, Callable[[], object]] = {
        "story": partial(import_story(file), sim),
        "first check": sim.check,
        "repeated check": sim.check,
    }
    times: Times = {}
    for stage, run_stage in stages.items():
        start = time.process_time()
        try:
            with redirect_stdout(sys.stderr):
                run_stage()
        except (grail.DeployWarning, InvalidInput):
            return {"limit known": sum(times.values()) + time.process_time() - start}
        times[stage] = time.process_time() - start
    return times | {"after an edit": measure_edit(file)}


def measure_in_new_process(python: str, file: Path) -> Times:
    """Time each stage with the SDK of this interpreter."""
    with TemporaryDirectory() as cache:
        result = subprocess.run(
            [python, __file__, "--here", file],
            env={**os.environ, "XDG_CACHE_HOME": cache},
            capture_output=True,
            encoding="utf-8",
            timeout=TIMEOUT_SECONDS,
            check=False,
        )
    if result.returncode:
        sys.exit(f"{file} fails with {python}:\n{result.stderr}")
    times: Times = json.loads(result.stdout.splitlines()[-1])
    return times


def print_rows(file: Path, pythons: list[str], runs: int) -> None:
    """Print a file's stages. The interpreters take turns, so that they meet the same load."""
    samples: dict[str, list[list[float]]] = {}
    for _ in range(runs):
        for column, python in enumerate(pythons):
            for stage, seconds in measure_in_new_process(python, file).items():
                samples.setdefault(stage, [[] for _ in pythons])[column].append(seconds)
    for stage, columns in samples.items():
        cells = [f"{min(column):7.2f}" if column else f"{'-':>7}" for column in columns]
        if len(columns) == 2 and all(columns):
            cells.append(f"{min(columns[0]) / min(columns[1]):7.0%}")
        print(f"{file.stem:24} {stage:15}", *cells, flush=True)


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("files", nargs="*", type=Path, default=DEFAULT_FILES)
    parser.add_argument("--beside", help="the Python of another installation")
    parser.add_argument("--runs", type=int, default=1)
    parser.add_argument("--here", action="store_true", help="measure one file, and print JSON")
    options = parser.parse_args()
    if options.here:
        print(json.dumps(measure_here(options.files[0])))
        return
    pythons = [sys.executable]
    headings = ["this"]
    if options.beside:
        pythons.append(options.beside)
        headings += ["other", "ratio"]
    print(f"{'app':24} {'stage':15}", *(f"{heading:>7}" for heading in headings))
    for file in options.files:
        print_rows(file, pythons, options.runs)


if __name__ == "__main__":
    main()
