"""CI records its CPU time, and leaves out only the work that it may."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from harness.rotation import rotate

ROOT = Path(__file__).resolve().parents[1]


def write_script(path, body):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o700)


@pytest.fixture
def run_ci(tmp_path):
    """Run the real `.ci/run` and Makefile with fake tools, which log the crate's builds and tests."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    shutil.copy(ROOT / "Makefile", tmp_path)
    fakes = ".venv/bin/python .venv/bin/ruff .venv/bin/mypy .tools/bin/uv bin/rustc bin/cc bin/c++"
    fakes += " .ci/other-python"
    sources = "sdk/native/src/lib.rs sdk/native/Cargo.lock uv.lock setup.py tests/test_other.py"
    for name in f"{fakes} {sources}".split():
        write_script(tmp_path / name, "")
    write_script(tmp_path / "bin/cargo", '[ "$1" != test ] || { echo test >>log; [ -z "$FAIL" ]; }')
    write_script(
        tmp_path / ".ci/setup",
        '[ -z "$CRATE_LIBRARY" ] || [ -e "$CRATE_LIBRARY" ] || echo build | tee "$CRATE_LIBRARY" >>log',
    )
    subprocess.run(["git", "init", "-q"], cwd=tmp_path, check=True)

    def run_ci(command=(tmp_path / ".ci/run",), **variables):
        env = {"PATH": f"{tmp_path}/bin:{os.environ['PATH']}", "HOME": str(tmp_path)} | variables
        (tmp_path / "log").write_text("")
        result = subprocess.run(command, cwd=tmp_path, env=env, check=False)
        assert bool(result.returncode) == ("FAIL" in variables)
        return (tmp_path / "log").read_text().split()

    return run_ci


def test_an_unchanged_crate_is_tested_until_it_passes(run_ci, tmp_path):
    assert run_ci(FAIL="1") == ["build", "test"]
    assert run_ci() == ["test"]
    write_script(tmp_path / "tests/test_other.py", "echo changed")
    assert run_ci() == []
    assert run_ci(RUSTFLAGS="-Copt-level=1") == ["build", "test"]


@pytest.mark.parametrize(
    "file",
    [
        "sdk/native/src/lib.rs",
        "sdk/native/src/new.rs",
        "sdk/native/Cargo.lock",
        "uv.lock",
        "setup.py",
        "bin/rustc",
        "bin/c++",
    ],
)
def test_a_changed_crate_lock_file_or_toolchain_builds_and_tests_again(run_ci, tmp_path, file):
    run_ci()
    write_script(tmp_path / file, "echo changed")
    assert run_ci() == ["build", "test"]


def test_a_new_version_of_the_project_keeps_the_crate_but_one_of_a_dependency_does_not(
    run_ci, tmp_path
):
    lock = 'name = "grail-pro"\nversion = "{}"\n\nname = "setuptools-rust"\nversion = "{}"\n'
    (tmp_path / "uv.lock").write_text(lock.format("1.0", "1.0"))
    run_ci()
    (tmp_path / "uv.lock").write_text(lock.format("2.0", "1.0"))
    assert run_ci() == []
    (tmp_path / "uv.lock").write_text(lock.format("2.0", "2.0"))
    assert run_ci() == ["build", "test"]


def test_ci_does_not_repeat_the_tests_that_make_test_crate_has_passed(run_ci):
    assert "test" in run_ci(["make", "test-crate"])
    assert "test" not in run_ci()


def test_each_rotating_case_is_in_one_third(monkeypatch):
    def list_cases_in_ci(setting):
        monkeypatch.setenv("ROTATION", setting)
        return "".join(next(iter(case.values)) for case in rotate("abcdefg") if not case.marks)

    thirds = [list_cases_in_ci(part) for part in "012"]
    assert thirds == ["adg", "be", "cf"]
    assert list_cases_in_ci("all") == "abcdefg"
    with pytest.raises(pytest.UsageError):
        list_cases_in_ci("3")


def test_a_run_replaces_the_recorded_times_with_those_of_its_workers(tmp_path):
    (tmp_path / "test_moves.py").write_text("import os\ndef test_it(): os.chdir('/')\n")
    (tmp_path / "times.jsonl").write_text("an earlier run\n")
    env = os.environ | {"PYTHONPATH": str(ROOT / "tests/support")}
    env["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    command = [sys.executable, "-m", "pytest", "-pxdist", "-n1", "--record-times=times.jsonl"]
    command += ["-pharness.time_recorder", "-pharness.times", "--costliest-first=heavy"]
    subprocess.run([*command, "--dist=loadfile"], cwd=tmp_path, env=env, check=True)
    assert json.loads((tmp_path / "times.jsonl").read_text())["test"] == "test_moves.py::test_it"


def test_a_workers_last_test_is_not_charged_for_the_end_of_shared_fixtures(tmp_path):
    (tmp_path / "test_last.py").write_text(
        "import pytest\n"
        "from harness import time_recorder\n"
        "@pytest.fixture(scope='session')\n"
        "def devnet():\n"
        "    yield\n"
        "    read = time_recorder.read_cpu_seconds\n"
        "    time_recorder.read_cpu_seconds = lambda: read() + 600\n"
        "def test_it(devnet): pass\n"
    )
    env = os.environ | {"PYTHONPATH": str(ROOT / "tests/support")}
    env["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    command = [sys.executable, "-m", "pytest", "-pxdist", "-n1", "-pharness.time_recorder"]
    subprocess.run([*command, "--record-times=times.jsonl"], cwd=tmp_path, env=env, check=True)
    assert json.loads((tmp_path / "times.jsonl").read_text())["seconds"] < 600
