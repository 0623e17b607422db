"""A class follows docs/how-to/teaching.md at once, with a process for each student.

    python tests/campaigns/class_crowd.py --students 30

The command and the cells come from the page, and all timeouts are the defaults. Unlike on the page,
the devnet is shared only on 127.0.0.1. Students have their own wallets' folders. They share this
machine's caches, since they also share its processors; `--cold` gives each an empty cache.
"""

from __future__ import annotations

import argparse
import json
import multiprocessing
import os
import re
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from unittest.mock import patch

import grail
from grail.payments import steps

PAGE = Path(__file__).resolve().parents[2] / "docs/how-to/teaching.md"
GRAIL = str(Path(sys.executable).with_name("grail"))
MAX_PROOFS_PER_SWAP = 1.1

NOTEBOOK = {"grail": grail}
"""The variables of this process's user."""


@dataclass(frozen=True)
class CellResult:
    error: str
    proofs: int


def run_cell(code: str) -> CellResult:
    with patch.object(steps, "prove_transaction", wraps=steps.prove_transaction) as prove:
        try:
            exec(code, NOTEBOOK)
        except grail.GrailError as exc:
            return CellResult(f"{type(exc).__name__}: {exc}", prove.call_count)
    return CellResult("", prove.call_count)


def set_environment(variables: dict[str, str]) -> None:
    os.environ.update(variables)


@contextmanager
def start_notebook(**variables: str) -> Iterator[ProcessPoolExecutor]:
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as notebook:
        notebook.submit(set_environment, variables).result()
        yield notebook


@contextmanager
def share_devnet(page: str) -> Iterator[str]:
    """Run the page's command, and yield the URL that students join."""
    from grail_devnet.backend.bitcoind_process import reserve_free_ports

    [up] = re.findall(r"^    grail (devnet up .*) --share$", page, re.MULTILINE)
    with ExitStack() as stack:
        subprocess.run([GRAIL, *shlex.split(up)], check=True, stdout=subprocess.DEVNULL)
        stack.callback(subprocess.run, [GRAIL, "devnet", "down"], stdout=subprocess.DEVNULL)
        [port] = stack.enter_context(reserve_free_ports(1))
        share = [GRAIL, "devnet", "share", "--json", "--address=127.0.0.1", f"--port={port}"]
        server = stack.enter_context(subprocess.Popen(share, stdout=subprocess.PIPE, text=True))
        stack.callback(server.terminate)
        yield next(match[0] for line in server.stdout if (match := re.search(r'http[^"]+', line)))


def run_at_once(
    title: str, notebooks: dict[str, ProcessPoolExecutor], cell: str
) -> dict[str, CellResult]:
    start = time.monotonic()
    futures = {
        name: notebook.submit(run_cell, cell.replace('"ann"', repr(name)))
        for name, notebook in notebooks.items()
    }
    results = {name: future.result() for name, future in futures.items()}
    print(f"{title}: {time.monotonic() - start:.0f} s", flush=True)
    for name, result in results.items():
        if result.error:
            print(f"  {name}: {result.error}", flush=True)
    return results


def play(size: int, *, cold: bool = False) -> bool:
    """Print the class's figures, and return whether they meet the aims."""
    page = PAGE.read_text()
    join_cell, teacher_cell, swap_cell = re.findall(r"```text\n(.*?)```", page, re.DOTALL)
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        stack.enter_context(patch.dict(os.environ, XDG_STATE_HOME=folder))
        url = stack.enter_context(share_devnet(page))
        students = {}
        for number in range(size):
            home = tempfile.mkdtemp(dir=folder)
            cache = {"XDG_CACHE_HOME": tempfile.mkdtemp(dir=folder)} if cold else {}
            notebook = start_notebook(XDG_STATE_HOME=home, **cache)
            students[f"ann{number}"] = stack.enter_context(notebook)

        joins = run_at_once("joins", students, re.sub(r'http://[^"]+', url, join_cell))
        joined = {name: students[name] for name, result in joins.items() if not result.error}
        teacher = stack.enter_context(start_notebook())
        teacher_cell = teacher_cell.replace('["ann", "ben"]', json.dumps([*joined]))
        assert not run_at_once("pool", {"teacher": teacher}, teacher_cell)["teacher"].error
        swaps = run_at_once("swaps", joined, swap_cell).values()
        completed = sum(not result.error for result in swaps)
        check = f"net.mine(); assert len(net.app('POOL').history()) >= 1 + {completed}"
        assert not teacher.submit(run_cell, check).result().error

    proofs_per_swap = sum(result.proofs for result in swaps) / max(1, completed)
    print(
        f"{size} students: {size - len(joined)} failed joins, "
        f"{len(joined) - completed} failed swaps, {proofs_per_swap:.2f} proofs per swap"
    )
    return completed == size and 1 <= proofs_per_swap <= MAX_PROOFS_PER_SWAP


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--students", type=int, default=30)
    parser.add_argument("--cold", action="store_true")
    options = parser.parse_args()
    sys.exit(not play(options.students, cold=options.cold))
