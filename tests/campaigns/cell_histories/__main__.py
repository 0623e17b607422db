"""Plays random histories of cells. The last line of the output counts the verdicts, as JSON."""

import argparse
import gc
import json
import os
import pkgutil
import random
import sys
import tempfile
from collections import Counter
from importlib import import_module

from cell_histories.histories import BAD_HINT, SILENT, History, draw_steps, judge, shrink
from cell_histories.kernels import run_in_shell
from cell_histories.notebooks import IMPORTS, NOTEBOOKS


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seed", type=int)
    parser.add_argument("count", type=int)
    parser.add_argument("--jupyter", action="store_true", help="use real kernels")
    parser.add_argument("--chain", action="store_true", help="compile fully, and compare ids")
    parser.add_argument("--apps", nargs="+", default=[each.name for each in NOTEBOOKS])
    return parser.parse_args()


def prepare_forks():
    """Import once what each fork needs. This process itself never sees an app."""
    run_in_shell(IMPORTS)
    for package in ("grail.contract", "grail.simulation"):
        for module in pkgutil.walk_packages(import_module(package).__path__, f"{package}."):
            import_module(module.name)
    gc.disable()  # each fork is short-lived


def run_campaign(options):
    notebooks = [each for each in NOTEBOOKS if each.name in options.apps]
    verdicts = Counter()
    for number in range(options.count):
        rng = random.Random(f"{options.seed}/{number}")
        notebook = notebooks[number % len(notebooks)]
        steps = tuple(draw_steps(notebook, rng))
        history = History(notebook, steps, uses_jupyter=options.jupyter, compares_ids=options.chain)
        verdict, warning = judge(history)
        verdicts[verdict] += 1
        if verdict in {SILENT, BAD_HINT}:
            steps = shrink(history, verdict).steps
        if verdict in {SILENT, BAD_HINT, "false alarm"}:
            print(f"{number}: {verdict}: {notebook.name}, {steps} {warning}", flush=True)
    return verdicts


def main():
    options = parse_options()
    with tempfile.TemporaryDirectory() as folder:
        os.environ |= {"IPYTHONDIR": folder, "RAYON_NUM_THREADS": "1"}
        prepare_forks()
        verdicts = run_campaign(options)
    print(json.dumps(verdicts, sort_keys=True))
    return bool(verdicts[SILENT] or verdicts[BAD_HINT])


if __name__ == "__main__":
    sys.exit(main())
