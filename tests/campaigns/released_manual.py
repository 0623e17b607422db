"""Runs the Python of the last release's README, manual and notebooks on today's code.

    python tests/campaigns/released_manual.py                        all pages and notebooks
    python tests/campaigns/released_manual.py docs/how-to/orders.md  only these

It takes them from git. A page that no longer runs needs its upgrade step: CHANGELOG.md must name
the page's path above that release's section. Printed output is not compared, since wording changes.

Some pages need more than an empty folder, such as a running server. So a page that fails also runs
on the release's own code, and counts as broken only if it gets further there.
"""

import argparse
import asyncio
import json
import math
import os
import re
import subprocess
import sys
import tempfile
import tomllib
import traceback
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

PATTERNS = ("README.md", "docs/**/*.md", "examples/**/*.md", "notebooks/**/*.ipynb")
NOT_FOR_USERS = ("docs/internals/", "docs/decisions/")


@dataclass(frozen=True)
class Run:
    """The line of a page's code, or the cell of a notebook, that failed. Infinite if none did."""

    reached: float = math.inf
    error: str = ""


def list_pages(folder: Path) -> list[str]:
    paths = (path for pattern in PATTERNS for path in sorted(folder.glob(pattern)))
    with_code = (
        path for path in paths if path.suffix == ".ipynb" or "```python\n" in path.read_text()
    )
    pages = (path.relative_to(folder).as_posix() for path in with_code)
    return [page for page in pages if not page.startswith(NOT_FOR_USERS)]


def has_upgrade_step(page: str, changelog: str, version: str) -> bool:
    """Whether the changelog names a page above the section of the released version."""
    unreleased, _ = changelog.split(f"\n## {version}\n")
    return re.search(rf"(?<![\w/]){re.escape(page)}", unreleased) is not None


def run_markdown(page: str, path: Path) -> Run:
    from page_outputs import run_page

    try:
        with run_page(page, path.read_text()):
            return Run()
    except Exception as error:  # noqa: BLE001 -- any failure of the page is the result
        frames = traceback.extract_tb(error.__traceback__)
        script = f"{path.stem.replace('-', '_')}.py"
        line = next((frame.lineno for frame in frames if frame.filename == script), 0)
        return Run(line, traceback.format_exc())


def run_notebook(path: Path) -> Run:
    from nbclient.exceptions import CellExecutionError
    from notebook_run import executed

    try:
        asyncio.run(executed(path, Path.cwd(), Path("private-files")))
    except CellExecutionError as error:
        cells = ["".join(cell["source"]) for cell in json.loads(path.read_text())["cells"]]
        failed = (at for at, cell in enumerate(cells) if f"-\n{cell}\n-" in error.traceback)
        return Run(next(failed, len(cells)), str(error))
    return Run()


def run_in_new_process(page: str, folder: Path, python: Path, checkout: Path) -> Run:
    """Run a page of `folder` as a new user, with this Python and the runners of `checkout`."""
    with tempfile.TemporaryDirectory() as home:  # short, as a socket's path must be
        env = os.environ | {
            "XDG_STATE_HOME": home,
            "PYTHONPATH": str(checkout / "tests/scripts"),
            "PATH": os.pathsep.join([str(python.parent), os.environ["PATH"]]),
        }
        result = Path(home, "run.json")
        command = [python, __file__, "--worker", folder, result, page]
        subprocess.run(command, cwd=home, env=env, stdout=subprocess.DEVNULL, check=True)
        return Run(**json.loads(result.read_text()))


def check_pages(release: str, folder: Path, pages: list[str], changelog: str) -> list[str]:
    """Run pages of `folder`, and return the broken ones that lack an upgrade step."""
    from drivers.released_install import files_of, install

    checkout = files_of(release)
    version = tomllib.loads((checkout / "pyproject.toml").read_text())["project"]["version"]
    undocumented = []
    for page in pages:
        today = run_in_new_process(page, folder, Path(sys.executable), ROOT)
        if not today.error:
            print(f"{page}: runs", flush=True)
            continue
        with tempfile.TemporaryDirectory() as target:
            python = install(release, Path(target)) / "python"
            released = run_in_new_process(page, folder, python, checkout)
        if today.reached >= released.reached:
            print(f"{page}: runs as far as on {version}: {today.error.splitlines()[-1]}")
        elif has_upgrade_step(page, changelog, version):
            print(f"{page}: no longer runs, and the changelog has its step")
        else:
            print(f"{page}: no longer runs. Fix that, or name the page in an upgrade step")
            print(today.error)
            undocumented.append(page)
    return undocumented


def check_last_release(pages: list[str]) -> list[str]:
    """Check these pages of the last release, or all if there are none."""
    from drivers.released_install import files_of
    from released_ids import RELEASE

    folder = files_of(RELEASE)
    known = list_pages(folder)
    if unknown := [page for page in pages if page not in known]:
        sys.exit(f"got {unknown[0]}, expected a page with Python of {RELEASE}, as README.md")
    return check_pages(RELEASE, folder, pages or known, (ROOT / "CHANGELOG.md").read_text())


def main() -> int:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("pages", nargs="*")
    parser.add_argument("--worker", nargs=2, type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.worker:
        (folder, result), [page] = options.worker, options.pages
        path = folder / page
        run = run_notebook(path) if path.suffix == ".ipynb" else run_markdown(page, path)
        result.write_text(json.dumps(vars(run)))
        return 0
    sys.path.append(str(ROOT / "tests/support"))
    undocumented = check_last_release(options.pages)
    print(f"pages that no longer run, without an upgrade step: {len(undocumented)}")
    return int(bool(undocumented))


if __name__ == "__main__":
    sys.exit(main())
