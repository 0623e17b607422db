"""A failed assertion prints wallets and balances as tables."""

import pytest

# pytester unloads the modules that a run imports first.
import grail_devnet.networks_for_tests  # noqa: F401

pytest_plugins = ["pytester"]

TESTS = r"""
from types import SimpleNamespace

def test_balance(net):
    world = SimpleNamespace(alice=net.wallet("alice"), bob=net.wallet("bob"))
    assert world.alice.balance().sats == 1

def test_comparison(net):
    assert net.wallet("alice").balance() == net.wallet("bob").balance()

def test_undo(net):
    alice = net.wallet("alice")
    with net.undo():
        alice.pay(5_000, net.wallet("bob"))
        assert not alice.name

def test_string(net):
    alice = net.wallet("alice")
    assert not "one\ntwo"
"""


@pytest.mark.parametrize("verbosity", ["-q", "-vv"])
def test_tables_have_real_line_breaks_and_strings_stay_escaped(pytester, verbosity):
    pytester.makepyfile(TESTS)
    plugin = ("-p", "grail_devnet.pytest_plugin", "--grail-network=simulate")
    failures = pytester.inline_run(*plugin, verbosity).getfailures()
    balance, comparison, undo, string = (each.longrepr.reprcrash.message for each in failures)
    assert "\\n" not in balance + comparison + undo
    assert "<wallet alice, simulated>.balance" in balance
    assert ["sats", "100,000,000"] in [line.split() for line in balance.splitlines()]
    assert "99,995,000" in undo
    assert string.endswith("'one\\ntwo'")


def test_an_assert_on_an_item_prints_the_wallet_that_it_names(pytester):
    pytester.makepyfile("""
        def test_item(net):
            alice, bob = net.wallet("alice"), net.wallet("bob")
            bob.issue(1_287, "USD")
            assert bob.balance()["USD"] == 1
    """)
    [failure] = pytester.inline_run("--grail-network=simulate").getfailures()
    assert "1,287" in failure.longrepr.reprcrash.message
    assert "alice" not in failure.longrepr.reprcrash.message
