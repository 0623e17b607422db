"""CPU seconds until an author knows whether an app deploys, beside another installation.

    python benchmarks/checks.py
    python benchmarks/checks.py --beside ../release/.venv/bin/python --runs 3 my_app.py

Each file has a function `story(net)` or `main(net)` that deploys its app. Each run is a new process
with an empty cache. The table has the shortest time of the runs:

- story: that function in a simulation, with the quick check of each deploy;
- first check, repeated check: `sim.check()`;
- limit known: in place of these, the time until the first `DeployWarning` or compile error.
"""

from __future__ import annotations

import argparse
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


def measure_here(file: Path) -> Times:
    """Time each stage in this process."""
    sys.path.insert(0, str(file.parent))
    module = importlib.import_module(file.stem)
    story = getattr(module, "story", None) or module.main
    sim = grail.simulate()
    warnings.simplefilter("error", grail.DeployWarning)
    stages: dict[str, Callable[[], object]] = {
        "story": partial(story, sim),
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
    return times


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
