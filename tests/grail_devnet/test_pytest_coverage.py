"""`pytest --grail-coverage` in a project of one's own."""

from __future__ import annotations

import os
import re
from pathlib import Path

import pytest

import grail.contract.measure.coverage  # noqa: F401 -- pytester would unload the SDK's modules
import grail_devnet.networks_for_tests  # noqa: F401

pytest_plugins = ["pytester"]
pytestmark = pytest.mark.devnet

OPTIONS = ("-p", "grail_devnet.pytest_plugin", "--grail-network=quick")

CACHE = os.environ.get("XDG_CACHE_HOME") or str(Path.home() / ".cache")

APP = """
import grail

class Base(grail.PooledApp):
    count: grail.U64 = 0

class {name}(Base):
    @grail.action
    def add(self, tx, n: grail.U64):
        tx.require(n != 0, "nothing")
        self.count += n
"""

TESTS = """
import pytest, grail, idle
from tally import Tally

@pytest.mark.parametrize("n", [0, 1])
def test_add(net, n):
    alice = net.wallet("alice")
    app = alice.deploy(Tally)
    net.mine()
    try:
        alice.use(app.add(n))
    except grail.errors.Unsatisfied:
        assert n == 0
"""


@pytest.fixture
def project(pytester, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", CACHE)  # pytester's new home has no Bitcoin node
    pytester.makepyfile(TESTS, tally=APP.format(name="Tally"), idle=APP.format(name="Idle"))
    return pytester


def shares(done):
    return re.findall(r"(\w+)[,:] (\d+ of \d+) cases", done.stdout.str())


def test_an_app_that_no_test_deploys_fails_the_threshold(project):
    more = ("--grail-coverage-fail-under=50.1", "--grail-coverage-lcov=out/lcov.info")
    done = project.runpytest_inprocess(*OPTIONS, *more)
    done.assert_outcomes(passed=2)
    assert done.ret == pytest.ExitCode.TESTS_FAILED
    assert shares(done) == [("Idle", "0 of 4"), ("Tally", "4 of 4"), ("total", "4 of 8")]
    lcov = (project.path / "out/lcov.info").read_text()
    assert re.findall(r"SF:(.*)", lcov) == ["idle.py", "tally.py"]
    assert re.findall(r"LH:(.*)", lcov) == ["0", "2"]


@pytest.mark.parametrize(
    "options",
    [
        [],
        pytest.param(["-n", "2"], marks=pytest.mark.nightly),
        pytest.param(["--grail-network=local"], marks=pytest.mark.nightly),
        pytest.param(["--grail-network=devnet"], marks=pytest.mark.nightly),
    ],
)
def test_the_counts_are_the_same_however_the_tests_run(project, options):
    run = project.runpytest_subprocess if options else project.runpytest_inprocess
    more = ("--grail-coverage-source=tally.py", "--grail-coverage-fail-under=100")
    done = run(*OPTIONS, *more, *options)
    assert done.ret == pytest.ExitCode.OK
    done.stdout.re_match_lines([r"deploy +\d+ +2 ", r"add +\d+ +1 ", r" +\d+ +1 +1 +nothing"])


NAMESAKES = """
import pytest, grail, tally, twin, idle

def limited(most):
    class Tally(tally.Base):
        @grail.action
        def add(self, tx, n: grail.U64):
            tx.require(n <= most, "too much")
            self.count += n
    return Tally

class Replaced(idle.Idle):
    @grail.action
    def add(self, tx, n: grail.U64):
        self.count += n

def test_add(net):
    alice = net.wallet("alice")
    classes = (tally.Tally, twin.Tally, limited(9), limited(0), Replaced)
    first, _, large, small, replaced = map(alice.deploy, classes)
    net.mine()
    for app in (first, large, replaced):
        alice.use(app.add(1))
    for call in (first.add(0), small.add(1)):
        with pytest.raises(grail.errors.Unsatisfied):
            alice.use(call)
"""


def test_calls_count_only_for_the_class_that_ran(project):
    project.makepyfile(NAMESAKES, twin=APP.format(name="Tally"))
    done = project.runpytest_inprocess(*OPTIONS, "--grail-coverage")
    done.assert_outcomes(passed=1)
    found = re.findall(
        r"(\w+)\.py: (\w+)(?: \(limited, (\S+), \w+\))?, (\d+ of \d+)", done.stdout.str()
    )
    assert [(file[:5], *rest) for file, *rest in found] == [
        ("idle", "Idle", "", "0 of 3"),
        ("tally", "Tally", "", "4 of 4"),
        ("test_", "Replaced", "", "2 of 2"),
        ("test_", "Tally", "most=0", "2 of 4"),
        ("test_", "Tally", "most=9", "3 of 4"),
        ("twin", "Tally", "", "1 of 4"),
    ]


def test_an_app_that_does_not_compile_is_named_with_its_error(pytester):
    typo = APP.format(name="Typo").replace("+= n", "+= self.cuont")
    pytester.makepyfile("import typo\ndef test_nothing(): pass", typo=typo)
    done = pytester.runpytest_inprocess(*OPTIONS, "--grail-coverage")
    report = done.stdout.str().partition("coverage of apps")[2].lstrip("= \n")
    assert re.match(r"Typo.*typo\.py:.*cuont", report)
    assert done.ret == pytest.ExitCode.OK


def test_a_threshold_fails_where_no_app_was_found(pytester):
    pytester.makepyfile("def test_nothing(): pass")
    assert pytester.runpytest_inprocess(*OPTIONS, "--grail-coverage").ret == 0
    assert pytester.runpytest_inprocess(*OPTIONS, "--grail-coverage-fail-under=1").ret == 1


@pytest.mark.parametrize("option", ["fail-under=101", "fail-under=nan", "source=nowhere.py"])
def test_a_wrong_option_ends_before_any_test(pytester, option):
    done = pytester.runpytest_inprocess(*OPTIONS, f"--grail-coverage-{option}")
    assert done.ret == pytest.ExitCode.USAGE_ERROR


def test_a_run_under_coverage_py_is_told_that_its_figures_mislead(pytester, monkeypatch):
    pytester.makepyfile("def test_nothing(): pass")
    monkeypatch.delenv("COVERAGE_RUN", raising=False)
    pytester.runpytest_inprocess(*OPTIONS).stdout.no_fnmatch_line("coverage.py counts*")
    monkeypatch.setenv("COVERAGE_RUN", "true")
    pytester.runpytest_inprocess(*OPTIONS).stdout.fnmatch_lines(["*--grail-coverage shows*"])
