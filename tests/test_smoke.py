"""`make smoke`, on a project of stand-in tests."""

import subprocess
import sys
import threading
from pathlib import Path

import pytest
import smoke_files
from smoke import run_smoke
from smoke_files import SmokeFiles

pytestmark = pytest.mark.usefixtures("interruptible_children")

SUPPORT = Path(__file__).resolve().parent / "support"

SETTINGS = """
[pytest]
addopts = -p harness.time_recorder -p harness.seeding -p harness.smoke_cases
markers =
    nightly
    containers
    long
"""

PRELUDE = """
import os, pathlib, signal, pytest
def log(text):
    with open("ran", "a") as file:
        print(text, file=file)
"""

HANGS = """
    try:
        pathlib.Path("hangs").touch()
        while os.path.exists("hang"):
            signal.pause()
    finally:
        log("cleaned")
"""


class StopWhenHanging(threading.Event):
    """Stands for a Ctrl-C that comes while a test hangs."""

    def __init__(self, root):
        super().__init__()
        self.marker = root / "hangs"

    def wait(self, timeout=None):
        if self.marker.exists():
            self.set()
        return super().wait(timeout)


class Project:
    def __init__(self, root):
        self.root = root
        self.write("pytest.ini", SETTINGS)
        self.write_script(".ci/engine", 'exec "$@"')
        self.write_script(".ci/newest", "echo newest >>ran")

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def write_script(self, name, body):
        self.write(name, f"#!/bin/sh\n{body}\n")
        (self.root / name).chmod(0o700)

    def add(self, name, body="", mark="nightly"):
        folder = "tests/containers" if mark == "containers" else "tests"
        test = f"@pytest.mark.{mark}\ndef test_it():\n    log({name!r})\n    {body}\n"
        self.write(f"{folder}/test_{name}.py", PRELUDE + test)

    def take_log(self):
        log = self.root / "ran"
        words = log.read_text().split() if log.exists() else []
        log.unlink(missing_ok=True)
        return words

    def smoke(self, *words, seed=1, commit="first", stop=None):
        smoke = SmokeFiles(self.root, seed, stop or threading.Event())
        return run_smoke(smoke, words, commit=commit, workers=1), self.take_log()


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTHONPATH", str(SUPPORT))
    monkeypatch.delenv("REQUIRE", raising=False)
    return Project(tmp_path)


def test_one_case_of_each_nightly_function_runs_at_a_small_size(project):
    cases = """
@pytest.mark.parametrize("case", [
    "daily",
    pytest.param("long", marks=[pytest.mark.nightly, pytest.mark.long]),
    *(pytest.param(name, marks=pytest.mark.nightly) for name in "ab"),
])
def test_cases(case):
    log(case)
    assert float(os.environ["SCALE"]) < 0.01
"""
    project.write("tests/test_cases.py", PRELUDE + cases)
    project.add("box", mark="containers")
    assert project.smoke() == (0, ["box", "a", "newest"])
    assert project.smoke("cases", seed=2) == (0, ["b"])
    assert (project.root / "build/times/smoke/tests-test_cases.py.jsonl").read_text()


def test_a_run_continues_after_a_failure_and_starts_again_once_all_has_passed(project, capsys):
    project.add("bad", "assert False")
    project.add("good")
    assert project.smoke() == (1, ["bad", "good", "newest"])
    assert "make smoke SEED=1 ONLY=tests/test_bad.py" in capsys.readouterr().out
    project.add("bad")
    assert project.smoke(commit="second") == (0, ["bad"])
    output = capsys.readouterr().out
    assert "2 of the files passed on first" in output
    assert "tests: 2 passed, 0 failed" in output
    project.add("new")
    assert project.smoke() == (0, ["bad", "good", "new", "newest"])


def test_an_interrupted_file_cleans_up_and_runs_again(project):
    project.add("a")
    project.add("b", HANGS)
    project.write("hang", "")
    assert project.smoke(stop=StopWhenHanging(project.root)) == (1, ["a", "b", "cleaned"])
    project.add("b")
    assert project.smoke() == (0, ["b", "newest"])


def test_a_file_that_hangs_fails(project, monkeypatch, capsys):
    project.add("a", HANGS)
    project.write("hang", "")
    monkeypatch.setattr(smoke_files, "MAX_FILE_SECONDS", 0)
    assert project.smoke("test_a")[0] == 1
    assert "0 passed, 1 failed, 0 not run" in capsys.readouterr().out


def test_only_repeats_a_file_that_has_passed_and_rejects_an_unknown_name(project):
    project.add("a")
    project.add("b")
    assert project.smoke("test_b") == project.smoke("test_b") == (0, ["b"])
    with pytest.raises(SystemExit, match="'nothing'"):
        project.smoke("newest", "nothing")


def test_a_missing_engine_and_a_skip_are_named(project, monkeypatch, capsys):
    project.add("box", mark="containers")
    project.add("a", "pytest.skip('no tool')")
    project.write_script(".ci/engine", "exit 1")
    assert project.smoke("box", "test_a") == (0, ["a"])
    output = capsys.readouterr().out
    assert "engine: tests/containers/test_box.py" in output
    assert "skipped in tests/test_a.py: no tool" in output
    monkeypatch.setenv("REQUIRE", "engine")
    assert project.smoke("box") == (1, [])


def test_the_seed_fixes_all_random_inputs_and_a_failure_prints_it(project, monkeypatch):
    draws = """
import random
from hypothesis import given, settings, strategies as st
from harness.seeds import read_seed
pytestmark = pytest.mark.nightly
@settings(max_examples=5, derandomize=False)
@given(st.binary(min_size=8, max_size=8))
def test_property(value): log(value.hex())
def test_campaign():
    for number in (read_seed(), random.random(), hash("text")): log(number)
    assert False
"""
    project.write("tests/test_draws.py", PRELUDE + draws)
    monkeypatch.setenv("PYTEST_PLUGINS", "_hypothesis_pytestplugin")
    first, again, other = (project.smoke("draws", seed=seed)[1] for seed in (7, 7, 8))
    assert first == again
    assert all(ours != theirs for ours, theirs in zip(first[-4:], other[-4:], strict=True))
    log = project.root / "build/smoke/seed-7/tests-test_draws.py.log"
    assert "\nSEED=7 SCALE=" in log.read_text()


def test_an_invalid_seed_is_rejected(monkeypatch):
    monkeypatch.setenv("SEED", "seven")
    command = [sys.executable, SUPPORT.parent / "campaigns/smoke.py"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 2
    assert "'seven'" in result.stderr
