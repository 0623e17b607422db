"""Runs the tests, pages and notebooks of the last three releases on today's code, as Rust's crater does.

    python tests/campaigns/released_tests.py RELEASE [--excused] [PYTEST'S OPTIONS]

It takes them from git, so it needs a clone with its history. It prints each failure that
tests/released/differences.toml does not explain, and each entry there that explains none.
With `-k "not with_a_node"`, it leaves out the tests that start a Bitcoin node.
With `--excused`, it runs only the tests that the file lists.
In the release's own pytest, this module is a plugin.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections import Counter
from collections.abc import Callable, Collection
from pathlib import Path

import pytest
from excuses import Outcome, find_surprises, read_excuses
from old_internals import adapt_source
from public_tests import Reader, definitions

ROOT = Path(__file__).resolve().parents[2]

RELEASES = ("5033c4a", "1c82faf", "3244796")
"""The newest first. A test that several have unchanged runs only with the first."""

PACKAGES = ("sdk", "enclave", "devnet")

PAGES = {"test_readme.py", "test_notebooks.py", "test_pages.py", "test_page.py"}
"""These run the code of pages and notebooks, which is public however they get at it."""

WITH_A_NODE = ("tests/e2e/processes", "tests/examples/test_")
"""These start a Bitcoin node, as do the fixtures `devnet` and `shown`. They run last."""

INTERNALS = ROOT / "tests/released/internals.toml"

CHOSEN = Path("chosen.json")
OUTCOMES = Path("outcomes.jsonl")


def checked_out(release: str, folder: Path) -> Path:
    """The files of a release, with today's packages in place of its own."""
    (root := folder / release).mkdir()
    archive = subprocess.run(["git", "archive", release], cwd=ROOT, stdout=-1, check=True).stdout
    subprocess.run(["tar", "x"], input=archive, cwd=root, check=True)
    for name in PACKAGES:
        shutil.rmtree(root / name)
        shutil.copytree(ROOT / name, root / name, ignore=shutil.ignore_patterns("target"))
    return root


def read_offered(release: str) -> dict[str, dict]:
    surface = ROOT / "tests/released/records" / release / "surface.json"
    return json.loads(surface.read_text())["python"]


def public_tests(release: str, root: Path) -> dict[str, str]:
    """The release's public tests as `FILE::FUNCTION`, with hashes of their code."""
    reader = Reader(root, read_offered(release))
    found = {}
    for path in sorted(root.glob("tests/**/test_*.py")):
        file = path.relative_to(root).as_posix()
        if path.name in PAGES and not file.startswith("tests/e2e"):
            found[file] = release + file
        elif file.startswith(("tests/grail", "tests/e2e", "tests/examples")):
            # Tests that read pages or the gallery may differ though their own code is the same.
            own = release * (file.startswith("tests/examples") or ".md" in path.read_text())
            found |= {f"{file}::{name}": own + code for name, code in reader.public(path)}
    return found


def read_todays_helper(file: str, root: Path) -> str:
    """Return today's version of a release's helper, with imports that fit the release in `root`.

    Until 0.9.0, `tests/support` had no folders by subject.
    """
    support = ROOT / "tests/support"
    path = ROOT / file
    if not path.exists():
        [path] = support.glob(f"*/{path.name}")
    source = path.read_text()
    for folder in support.iterdir():
        if not (root / "tests/support" / folder.name).exists():
            source = source.replace(f"from {folder.name} import ", "import ")
            source = source.replace(f"from {folder.name}.", "from ")
    return source


def adapt_tests(root: Path, offered: Collection[str], chosen: Collection[str]) -> None:
    """Edit the chosen tests' files and all helpers, as far as they use internals that are gone."""
    internals = tomllib.loads(INTERNALS.read_text())
    chosen_files = {name.partition("::")[0] for name in chosen}
    for path in [*root.glob("tests/**/*.py"), *root.glob("benchmarks/*.py")]:
        file = path.relative_to(root).as_posix()
        is_needed = file in chosen_files or not path.name.startswith("test_")
        if file.startswith(tuple(internals["replaced"])):
            path.write_text(read_todays_helper(file, root))
        elif is_needed and not file.startswith("tests/released"):
            source = path.read_text()
            for old, new in internals["renamed"].get(file, {}).items():
                source = re.sub(rf"\b{re.escape(old)}\b", new, source)
            private_tests = [
                name
                for name in definitions(path)
                if name.startswith("test_") and {file, f"{file}::{name}"}.isdisjoint(chosen)
            ]
            path.write_text(adapt_source(source, offered, private_tests))


def install_plugin(root: Path) -> None:
    for module in ("released_tests.py", "public_tests.py", "old_internals.py", "excuses.py"):
        shutil.copy(Path(__file__).with_name(module), root)
        (root / "tests/campaigns" / module).unlink(missing_ok=True)  # it would be imported first
    # Some tests start a process that has only the helpers on its path.
    shutil.copy(root / "old_internals.py", root / "tests/support")


def is_chosen(test: str, chosen: Collection[str]) -> bool:
    """Whether `chosen` has this case, its function or its file."""
    return any(name in chosen for name in (test, test.partition("[")[0], test.partition("::")[0]))


def run(
    release: str,
    folder: Path,
    *options: str,
    only_excused: bool = False,
    sample: Callable[[list[str]], list[str]] = list,
) -> list[Outcome]:
    """Run a release's public tests, or those of them that `sample` returns."""
    newer = {
        code
        for each in RELEASES[: RELEASES.index(release)]
        for code in public_tests(each, checked_out(each, folder)).values()
    }
    root = checked_out(release, folder)
    chosen = [name for name, code in public_tests(release, root).items() if code not in newer]
    adapt_tests(root, read_offered(release), chosen)
    chosen = sample(chosen)
    install_plugin(root)
    if only_excused:
        excused = {excuse.test for excuse in read_excuses(release)}
        chosen = [test for test in sorted(excused) if is_chosen(test, chosen)]
        if not chosen:
            return []
    return run_chosen(root, chosen, *options)


def run_chosen(root: Path, chosen: list[str], *options: str) -> list[Outcome]:
    (root / CHOSEN).write_text(json.dumps(chosen))
    (root / OUTCOMES).write_text("")
    command = [
        *(sys.executable, "-m", "pytest", "-q", "-p", "released_tests", "--tb=short"),
        *("-m", "not nightly and not ext and not containers", "--continue-on-collection-errors"),
        *("-W", "ignore::DeprecationWarning", *options),
        *sorted({name.partition("::")[0] for name in chosen}),
    ]
    env = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    env["PATH"] = os.pathsep.join([str(Path(sys.executable).parent), env["PATH"]])
    for name in ("CI", "REQUIRE"):  # the published vectors do not lie beside this folder
        env.pop(name, None)
    code = subprocess.run(command, cwd=root, env=env, check=False).returncode
    assert code in {0, 1}, f"pytest ended with {code}"
    outcomes = [Outcome(*json.loads(line)) for line in (root / OUTCOMES).read_text().splitlines()]
    assert outcomes, "the plugin has recorded no test"
    return outcomes


@pytest.hookimpl(tryfirst=True)  # before `-k` chooses
def pytest_collection_modifyitems(items: list) -> None:
    chosen = set(json.loads(CHOSEN.read_text()))
    items[:] = [item for item in items if is_chosen(item.nodeid, chosen)]
    for item in items:
        if item.nodeid.startswith(WITH_A_NODE) or {"devnet", "shown"} & set(item.fixturenames):
            item.extra_keyword_matches.add("with_a_node")
    items.sort(key=lambda item: "with_a_node" in item.extra_keyword_matches)


@pytest.fixture(autouse=True, scope="module")
def forget_apps_of_commands(tmp_path_factory):
    """Tests run commands in their own process, where a loaded app would affect the next file."""
    yield
    folders = {each for each in sys.path if each.startswith(str(tmp_path_factory.getbasetemp()))}
    sys.path[:] = [each for each in sys.path if each not in folders]
    for folder in folders:
        for file in Path(folder).glob("*.py"):
            if getattr(sys.modules.get(file.stem), "__file__", None) == str(file):
                del sys.modules[file.stem]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    """Add a failure's details to its report, which xdist sends to the main process."""
    report = yield
    if report.failed and call.excinfo is not None:
        frames = [frame for frame in call.excinfo.traceback if frame.path == item.path]
        statement = str(frames[-1].statement) if frames else ""
        report.failure = [call.excinfo.typename, statement, str(call.excinfo.value)]
    return report


def pytest_runtest_logreport(report) -> None:
    is_outcome = not report.passed or report.when == "call"
    if not is_outcome or "PYTEST_XDIST_WORKER" in os.environ:
        return
    fields = [report.nodeid, report.outcome]
    if report.failed:
        error_type = "CollectError" if report.when == "collect" else "Failed"
        fields += getattr(report, "failure", [error_type, "", report.longreprtext])
    with (Path(__file__).parent / OUTCOMES).open("a") as file:
        print(json.dumps(fields), file=file)


pytest_collectreport = pytest_runtest_logreport


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("release", choices=RELEASES)
    parser.add_argument("--excused", action="store_true")
    arguments, options = parser.parse_known_args()
    excuses = read_excuses(arguments.release)
    with tempfile.TemporaryDirectory() as folder:
        outcomes = run(arguments.release, Path(folder), *options, only_excused=arguments.excused)
    surprises = find_surprises(excuses, outcomes)
    print(dict(Counter(outcome.status for outcome in outcomes)), *surprises, sep="\n")
    return int(bool(surprises))


if __name__ == "__main__":
    sys.exit(main())
