"""CI runs each test once, unless it is marked for the night or for containers."""

import os
import re
import shutil
import subprocess
import sys
from itertools import product
from pathlib import Path, PurePosixPath
from types import SimpleNamespace

import pytest
from _pytest.mark.expression import Expression
from harness import tiers
from medium_list import choose_medium_tests

ROOT = Path(__file__).resolve().parents[1]


def read_targets_of_ci():
    return re.search(r"^(?:exec )?make (.*)", (ROOT / ".ci/run").read_text(), re.MULTILINE)[1]


def runs_of_ci():
    """Return the marks and the files that each run of pytest in `.ci/run` selects."""
    targets = read_targets_of_ci().split()
    said = subprocess.check_output(["make", "--dry-run", *targets], cwd=ROOT, text=True)
    runs = re.findall(r'pytest .* -m "(.*?)"(.*)', said.replace("\\\n", ""))
    return [(Expression.compile(marks), files.split()) for marks, files in runs]


@pytest.mark.parametrize("has", [*product([False, True], repeat=4)])
def test_each_test_is_in_exactly_one_run(has):
    marks = {name for name, yes in zip(("slow", "medium", "docs", "ext"), has, strict=True) if yes}
    item = SimpleNamespace(
        path=Path(__file__).resolve(),
        name="test_new",
        iter_markers=lambda: [SimpleNamespace(name=name) for name in marks],
        add_marker=lambda mark: marks.add(mark.name),
    )
    tiers.pytest_itemcollected(item)
    runs = [files for wanted, files in runs_of_ci() if wanted.evaluate(lambda n, **_: n in marks)]
    [files] = runs
    needed = r"mark\.ext\b" if "ext" in marks else r"mark\.docs\b" if "docs" in marks else ""
    every = (path for path in tiers.TESTS.rglob("test_*.py") if "records" not in path.parts)
    marked = {str(path.relative_to(ROOT)) for path in every if re.search(needed, path.read_text())}
    assert not files or marked <= {*files}


def test_the_workflow_runs_what_ci_runs():
    workflow = (ROOT / ".github" / "workflows" / "test.yml").read_text()
    assert f"make {read_targets_of_ci()}\n" in workflow


def test_each_list_names_only_what_exists():
    def exists(line):
        path, _, name = line.partition("::")
        found = tiers.TESTS / path
        return found.exists() and (not name or f"def {name}(" in found.read_text())

    lines = *tiers.LISTED, *tiers.MEDIUM, *tiers.QUICK, *tiers.ROTATED, *tiers.FIXED_SIZE
    assert [line for line in lines if not exists(line)] == []


def test_no_list_takes_a_main_flow_out_of_make_test():
    for line in tiers.QUICK:
        path = PurePosixPath(line.partition("::")[0])
        assert (tiers.LISTED | tiers.MEDIUM).isdisjoint({line, *map(str, (path, *path.parents))})


@pytest.mark.parametrize(
    ("functions", "setup_seconds", "kept", "lines"),
    [
        ("a b c d", 0, (), ["f.py::a"]),
        ("a b c", 0, (), ["f.py"]),
        ("a b c d", 2, (), ["f.py"]),
        ("a b c", 2, ("f.py::a",), []),
        ("a b c", 2, ("f.py",), []),
        ("", 0, (), ["f.py"]),
    ],
)
def test_the_medium_list_has_costly_functions_and_files_without_enough_quick_ones(
    functions, setup_seconds, kept, lines
):
    seconds = {name: 0.3 if name == "a" else 0.2 for name in functions.split()}
    assert choose_medium_tests("f.py", seconds, setup_seconds, kept) == lines


def test_a_rotated_file_runs_in_one_third_and_its_threats_in_all(monkeypatch):
    monkeypatch.setattr(tiers, "ROTATED", ("other.py", "test_tiers.py"))

    def list_parts_that_run(name):
        parts = []
        for part in ("0", "1", "2", "all"):
            monkeypatch.setenv("ROTATION", part)
            marks = []
            item = SimpleNamespace(
                path=Path(__file__).resolve(), name=name, add_marker=marks.append
            )
            tiers.pytest_collection_modifyitems(SimpleNamespace(getoption=bool), [item])
            parts += [] if marks else [part]
        return parts

    assert list_parts_that_run("test_many_seeds") == ["1", "all"]
    assert list_parts_that_run("test_" + "P1_a_threat") == ["0", "1", "2", "all"]


def test_no_test_of_a_released_version_rotates():
    assert [line for line in tiers.ROTATED if "released" in line] == []


def test_a_run_in_ci_names_its_skips_and_fails_a_test_that_leaves_its_folder(tmp_path):
    (tmp_path / "test_inner.py").write_text(
        "import os\nfrom harness import skips\n"
        "def test_optional(): skips.lacks('vectors', 'no vectors')\n"
        "def test_required(): skips.lacks('snarkjs', 'no Node.js')\n"
        "def test_outside(tmp_path): tmp_path.parents[1].chmod(0o711)\n"
        "def test_course(): open('course-results.json', 'w').close()\n"
        f"def test_state(): assert os.environ['XDG_STATE_HOME'] != {str(tmp_path)!r}\n"
    )
    env = os.environ | {"CI": "true", "REQUIRE": "snarkjs", "XDG_STATE_HOME": str(tmp_path)}
    env |= {"PYTHONPATH": str(tiers.TESTS / "support"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "--basetemp=inner"]
    command += ["-pharness.skips", "-pharness.own_folders"]
    done = subprocess.run(command, cwd=tmp_path, env=env, stdout=-1, text=True, check=False)
    assert "\n1 skipped: no vectors\n      1 in test_inner.py\n" in done.stdout
    failed = re.findall(r"^(?:FAILED|ERROR) \S+::(\w+)", done.stdout, re.MULTILINE)
    assert failed == ["test_required", "test_outside", "test_course"]


def test_no_test_needs_more_because_a_service_sets_ci():
    asks = re.compile(r"(environ|getenv)\S*[\[(]\"CI\"")
    assert [path for path in tiers.TESTS.rglob("*.py") if asks.search(path.read_text())] == []


@pytest.mark.parametrize("has_vectors", [False, True])
def test_ci_requires_the_vectors_where_they_are(tmp_path, has_vectors):
    (scripts := tmp_path / "clone" / ".ci").mkdir(parents=True)
    shutil.copy(ROOT / ".ci" / "run", scripts)
    (scripts / "setup").symlink_to(shutil.which("true"))
    (scripts.parent / "Makefile").write_text("test test-slow:\n\t@echo $$REQUIRE\n")
    if has_vectors:
        (tmp_path / "shared" / "vectors").mkdir(parents=True)
    shown = subprocess.check_output([scripts / "run"], env={"PATH": os.environ["PATH"]}, text=True)
    assert ("vectors" in shown.split()[-1].split(",")) == has_vectors
