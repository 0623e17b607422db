"""The fixtures that everybody's tests have, used by a project of one's own."""

from __future__ import annotations

from contextlib import AbstractContextManager
from typing import Self

import pytest

import grail
from grail_devnet import devnet as module
from grail_devnet import pytest_plugin

pytest_plugins = ["pytester"]

TESTS = """
import pytest
from grail.errors import QuorumNotReached

def test_one(net):
    net.wallet("alice").pay(1_000, net.wallet("bob"))
    assert len(net.wallets()) == 2
    net.funds = 0  # for this test alone

def test_two(net, operators):
    alice = net.wallet("alice")
    assert alice.balance().sats == 100_000_000
    operators.kill("operator-01/enclave")

def test_three(net, operators):
    assert net.wallets() == []
    net.close()

def test_that_fails(net, operators):
    deposit = net.wallet("alice").deposit(1_000_000)
    net.mine(6)
    operators.kill("operator-04")
    operators.kill("operator-03/enclave")
    net.wallet("alice").peg_in(deposit)
"""


def test_each_test_has_a_network_and_a_failure_has_the_operators_logs(
    pytester: pytest.Pytester,
) -> None:
    pytester.makepyfile(TESTS)
    done = pytester.runpytest_inprocess("-p", "grail_devnet.pytest_plugin", "-p", "no:randomly")
    done.assert_outcomes(passed=3, failed=1)
    done.stdout.fnmatch_lines(["*operators' logs*", "operator-03:", "*the enclave is down*"])


def test_a_refusal_ends_at_the_line_of_the_test(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        def test_that_pays_too_much(net):
            net.wallet("alice").pay(200_000_000, net.wallet("bob"))
        """
    )
    plugin = ("-p", "grail_devnet.pytest_plugin")
    done = pytester.runpytest_inprocess(*plugin)
    done.stdout.fnmatch_lines(["E *more plain sats are needed*"])
    done.stdout.no_fnmatch_line("*sync_calls.py*")
    done.stdout.no_fnmatch_line("*operators' logs*")  # nobody had asked them
    whole = pytester.runpytest_inprocess(*plugin, "--full-trace")
    whole.stdout.fnmatch_lines(["*sync_calls.py*"])


def test_a_quick_network_has_one_operator(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        def test_peg_in(net):
            deposit = net.wallet("alice").deposit(1_000_000)
            net.mine(6)
            assert net.wallet("alice").peg_in(deposit).signers == 1
        """
    )
    plugin = ("-p", "grail_devnet.pytest_plugin", "--grail-network=quick")
    pytester.runpytest_inprocess(*plugin).assert_outcomes(passed=1)


def test_a_failed_test_on_a_quick_network_does_not_end_the_run(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        def test_first(net):
            assert net.wallet("alice").balance().sats == 1

        def test_second(net):
            assert net.wallet("alice").balance().sats == 100_000_000
        """
    )
    plugin = ("-p", "grail_devnet.pytest_plugin", "--grail-network=quick")
    done = pytester.runpytest_inprocess(*plugin)
    done.assert_outcomes(passed=1, failed=1)
    done.stdout.fnmatch_lines(["*transactions of this test*", "*alice*"])


def test_logs_that_cannot_be_read_do_not_end_the_run(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        def test_first(net, operators, monkeypatch):
            monkeypatch.setattr(type(operators), "logs", lambda *_: 1 / 0)
            assert False

        def test_second(net):
            pass
        """
    )
    plugin = ("-p", "grail_devnet.pytest_plugin", "--grail-network=quick")
    done = pytester.runpytest_inprocess(*plugin)
    done.assert_outcomes(passed=1, failed=1)
    done.stdout.fnmatch_lines(["*operators' logs*", "not available: ZeroDivisionError*"])


def test_the_released_fixture_starts_a_whole_devnet(monkeypatch: pytest.MonkeyPatch) -> None:
    """Sixteen operators, which `Devnet` has when it is told nothing else."""
    told: list[dict[str, object]] = []

    class Recorded:
        def __init__(self, **options: object) -> None:
            told.append(options)

        def __enter__(self) -> Self:
            return self

        def __exit__(self, *_: object) -> None: ...

    monkeypatch.setattr(module, "Devnet", Recorded)
    next(pytest_plugin.devnet.__wrapped__())
    assert [set(options) for options in told] == [{"progress"}]


def test_all_files_of_a_session_share_one_devnet(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    started: list[object] = []

    class Counted(AbstractContextManager[None]):
        def __init__(self, **_: object) -> None:
            started.append(self)

        def __exit__(self, *_: object) -> None: ...

    monkeypatch.setattr(module, "Devnet", Counted)
    uses = "def test_it(devnet): pass"
    pytester.makepyfile(test_one=uses, test_two=uses)
    pytester.runpytest_inprocess("-p", "grail_devnet.pytest_plugin").assert_outcomes(passed=2)
    assert len(started) == 1


QUICK = ("-p", "grail_devnet.pytest_plugin", "-p", "no:randomly", "--grail-network=quick")


def test_a_module_shares_the_chosen_network_and_a_lacking_call_skips(pytester) -> None:
    pytester.makepyfile(
        """
        def test_first(module_net):
            assert len(module_net.session.file.operators) == 1
            module_net.wallet("alice")

        def test_second(module_net):
            assert len(module_net.wallets()) == 1

        def test_lacking(module_net):
            module_net.network.partition(["operator-01"])

        def test_mistyped(module_net):
            module_net.network.partitoin
        """
    )
    done = pytester.runpytest_inprocess(*QUICK, "-rs")
    done.assert_outcomes(passed=2, skipped=1, failed=1)
    done.stdout.fnmatch_lines(
        ["*transactions of this test*", "none", "SKIPPED*partition works on a devnet*"]
    )
    done.stdout.no_fnmatch_line("*had no effect*")


def test_pytest_says_when_no_test_used_the_chosen_network(pytester) -> None:
    pytester.makepyfile("def test_it(): pass")
    pytester.runpytest_inprocess(*QUICK).stdout.fnmatch_lines(["*quick had no effect*"])
    pytester.runpytest_inprocess(*QUICK[:-1]).stdout.no_fnmatch_line("*had no effect*")


def test_the_fixture_is_a_simulation(pytester):
    pytester.makepyfile("""
        def test_pays(net):
            net.wallet("alice").pay(5_000, net.wallet("bob"))
            assert net.wallet("alice").balance().sats == 99_995_000

        def test_fee(net):
            assert net.wallet("alice").pay(5_000, "alice").fee

        def test_operators(operators):
            pass
    """)
    pytester.runpytest("--grail-network=simulate").assert_outcomes(passed=1, skipped=2)
    assert pytester.runpytest("--grail-network=simulate", "--grail-coverage").ret == 4


def test_a_broken_invariant_fails_a_test_only_with_the_option(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        """
        import grail

        class Tally(grail.PooledApp):
            count: grail.U64 = 0

            @grail.action
            def add(self, tx):
                self.count += 1

            @grail.invariant
            def stays_zero(self, step):
                return self.count == 0

        def test_add(net):
            alice = net.wallet("alice")
            alice.use(alice.deploy(Tally).add())

        def test_without_the_fixture():
            grail.simulate()
        """
    )
    # pytester unloads the modules that a run imports, so all runs must share these.
    grail.simulate(invariants=True)
    plugin = ("-p", "grail_devnet.pytest_plugin")
    pytester.runpytest_inprocess(*plugin, "--grail-network=simulate").assert_outcomes(passed=2)
    result = pytester.runpytest_inprocess(*plugin, "--grail-network=simulate", "--grail-invariants")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["E *InvariantBroken*stays_zero*", "--grail-invariants*1 test*"])
    result.stdout.no_fnmatch_line("*checker.py*")
    result = pytester.runpytest_inprocess(*plugin, "--grail-invariants")
    assert result.ret == pytest.ExitCode.USAGE_ERROR
