"""A failed test's report lists its own transactions, and its devnet can be kept."""

import re
import shlex
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from xml.etree import ElementTree as ET

import pytest
from drivers.shell import grail as run_grail
from drivers.shell import told

import grail
import grail.page.transactions  # pytester unloads the modules that a run imports
from grail.storage.private_files import cache_root, ensure_private_folder
from grail_devnet.failure_evidence import DevnetCopy
from grail_devnet.network import saved_states
from grail_devnet.network.listing import list_devnets

pytest_plugins = ["pytester"]

CACHE = cache_root().parent
"""Has the Bitcoin node. pytester replaces the home folder."""

TESTS = """
import pytest

def test_earlier(module_net):
    module_net.wallet("alice").pay(1_111, module_net.wallet("bob"))

def test_undone(module_net):
    with module_net.undo():
        module_net.wallet("alice").pay(2_222, "bob")
        assert False

@pytest.fixture
def broken(net):
    net.wallet("carol").pay(3_333, net.wallet("dave"))
    net.close()
    raise KeyError

def test_setup(broken):
    pass
"""


def read_reports(pytester, source, kind):
    """Run tests, and return what follows the heading of the transactions in JUnit XML."""
    pytester.makepyfile(source)
    pytester.runpytest_inprocess(f"--grail-network={kind}", "--junitxml=junit.xml")
    cases = ET.parse("junit.xml").iter("testcase")
    return [
        re.split("transactions of this test -+\n", problem.text)[1]
        for case in cases
        for problem in case
    ]


@pytest.mark.parametrize("kind", ["simulate", "quick"])
def test_junit_xml_has_only_the_tests_own_transactions(pytester, kind):
    undone, setup = read_reports(pytester, TESTS, kind)
    [line] = undone.splitlines()
    assert all(word in line for word in ("alice", "2,222 sats", "bob"))
    assert kind == "simulate" or re.search(r"\b[0-9a-f]{64}\b", line)
    assert "dave" in setup
    assert "alice" not in setup


def test_a_long_simulation_shows_its_last_calls(pytester):
    source = """
        import grail

        class Jar(grail.PooledApp):
            @grail.action
            def tip(self, tx, sats: grail.U64):
                tx.pay_in(grail.SATS, sats)

        def test_tips(net):
            alice = net.wallet("alice")
            jar = alice.deploy(Jar, name="JAR")
            for sats in range(1, 101):
                alice.use(jar.tip(sats))
            assert False
    """
    [report] = read_reports(pytester, source, "simulate")
    assert "72 more" in report
    assert re.findall(r"alice.*JAR.tip.* (\d+) sats", report) == [*map(str, range(71, 101))]


def test_a_failed_assert_shows_only_the_operators_new_problems(pytester):
    source = """
        def test_earlier(operators):
            operators.operators.named("operator-01").log.append("ERROR old")

        def test_fails(operators):
            operators.operators.named("operator-01").log.extend(["INFO routine", "ERROR new"])
            assert False
    """
    [report] = read_reports(pytester, source, "quick")
    assert report.endswith("operator-01:\nERROR new")


def test_only_the_first_copy_becomes_a_stopped_devnet_with_wallets(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    folder = ensure_private_folder(tmp_path / "running")
    (ensure_private_folder(folder / "logs") / "operator-01.host.log").write_text("the cause")
    devnet = SimpleNamespace(save=partial(saved_states.save, folder))
    with grail.local(1, proofs=False) as net:
        replace(net.session.file, folder=folder).save()
        net.wallet("alice")
        key = net.session.store.read("wallets/alice.json")
        first = DevnetCopy(devnet, net.session.store)
        net.wallet("bob")
        second = DevnetCopy(devnet, net.session.store)
    assert (first.keep_as("failed"), second.keep_as("failed")) == (True, False)
    [kept] = list_devnets()
    assert (kept.name, kept.state) == ("failed", "stopped")
    assert "the cause" in told("devnet", "logs")["lines"]  # as the generated workflow reads them
    assert [path.read_bytes() for path in Path(kept.folder).glob("wallets/*.json")] == [key]
    del first, second
    assert list(saved_states.folder_of("any").parent.iterdir()) == []


@pytest.mark.nightly
def test_two_workers_keep_one_devnet_that_opens_with_its_wallets(pytester, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(CACHE))
    pytester.makepyfile("""
        import pytest

        @pytest.mark.grail_network(operators=1)
        @pytest.mark.parametrize("run", range(4))
        def test_fails(net, run):
            alice = net.wallet("alice")
            alice.transfer(alice.issue(1_000, "TOK").token, 70, net.wallet("bob"))
            assert False
    """)
    earlier = list_devnets()
    result = pytester.runpytest_subprocess("--grail-network=devnet", "--grail-keep-failed", "-n2")
    result.assert_outcomes(failed=4)
    [kept] = [entry for entry in list_devnets() if entry not in earlier]
    assert kept.state == "stopped"
    start, page, down = map(shlex.split, re.findall("    grail (.*)", result.stdout.str()))
    assert page == ["devnet", "page", "--name", kept.name]
    try:
        told(*start)
        with grail.connect(kept.name) as net:
            assert net.existing("bob").balance().units("TOK") == 70
        status = run_grail("devnet", "status", "--name", kept.name).stdout
        cookie = Path(re.search(r"bitcoin-cli -regtest .*-rpccookiefile=(\S+)", status)[1])
        assert cookie.read_text().partition(":")[2] not in status
    finally:
        told(*down)
    assert list_devnets() == earlier
