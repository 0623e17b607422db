"""The marker `grail_network`, in a user's project."""

import pytest

# pytester unloads the modules that a run imports first.
import grail_devnet.networks_for_tests  # noqa: F401
from grail.storage.private_files import cache_root

pytest_plugins = ["pytester"]

CACHE_HOME = cache_root().parent


@pytest.fixture(autouse=True)
def _keep_cache(monkeypatch):
    """pytester changes HOME, which would hide the cached keys and bitcoind."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(CACHE_HOME))


def run_tests(pytester, network):
    plugin = ("-p", "grail_devnet.pytest_plugin", "--strict-markers")
    return pytester.runpytest_inprocess(*plugin, f"--grail-network={network}")


@pytest.mark.devnet
@pytest.mark.parametrize("network", ["quick", pytest.param("devnet", marks=pytest.mark.nightly)])
def test_a_marker_chooses_the_network_and_a_missing_operator_names_it(pytester, network):
    pytester.makepyfile("""
        import pytest

        pytestmark = pytest.mark.grail_network(operators=1, quorum=1)

        @pytest.mark.grail_network(operators=2, automine=True)
        def test_marked(net):
            alice = net.wallet("alice")
            height = net.height
            deposit = alice.deposit(1_000_000)
            net.mine(5)
            assert alice.peg_in(deposit).signers == 2
            assert net.height == height + 7
            assert net.session.automine

        def test_missing_operator(net, operators):
            operators.kill("operator-06/host")
    """)
    result = run_tests(pytester, network)
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines([f"E *--grail-network={network}*grail_network(operators=6)*"])


def test_a_files_marker_applies_to_both_fixtures_and_a_tests_only_to_net(pytester):
    pytester.makepyfile("""
        import pytest

        pytestmark = pytest.mark.grail_network(automine=True)

        def count_blocks(net):
            alice = net.wallet("alice")
            height = net.height
            alice.pay(5_000, alice)
            return net.height - height

        @pytest.mark.grail_network(automine=False)
        def test_override(net):
            assert count_blocks(net) == 0

        def test_inherit(net, module_net):
            assert count_blocks(net) == count_blocks(module_net) == 1

        @pytest.mark.grail_network(automine=False)
        def test_conflict(module_net):
            pass
    """)
    result = run_tests(pytester, "simulate")
    result.assert_outcomes(passed=2, errors=1)
    result.stdout.fnmatch_lines(["*setup of test_conflict*", "*pytestmark*"])


def test_an_invalid_marker_fails_only_its_test(pytester):
    pytester.makepyfile("""
        import pytest

        mark = pytest.mark.grail_network
        MARKS = [mark(4), mark(operator=4), mark(automine="no"), mark(quorum=2), mark(quorum=4)]

        @pytest.mark.parametrize("case", [pytest.param(0, marks=each) for each in MARKS])
        def test_marked(net, case):
            pass
    """)
    result = run_tests(pytester, "simulate")
    result.assert_outcomes(passed=1, errors=4)
    result.stdout.fnmatch_lines(["*(4,)*", "*operator=*", "*automine='no'*", "*quorum 2 of 4*"])


def test_a_marker_runs_cheats_in_a_simulation_and_an_unmarked_test_is_reported(pytester):
    pytester.makepyfile("""
        import pytest

        def test_unmarked(net):
            net.mint(net.zkbtc, 500, "alice")

        def test_second_connection(net):
            with net.connect() as second:
                second.mint(net.zkbtc, 500, "alice")

        @pytest.mark.grail_network(mint=True)
        def test_opted_in(net):
            net.mint(net.zkbtc, 500, net.wallet("alice"))
            assert net.receipts[-1].txid

        @pytest.mark.grail_network(mint=True)
        def test_opted_in_for_another_token(net):
            alice = net.wallet("alice")
            net.mint(alice.issue(5, "GOLD").token, 500, alice)

        @pytest.mark.grail_network(simulate=True)
        def test_marked(net):
            alice = net.wallet("alice")
            net.mint(net.zkbtc, 500, alice)
            assert alice.balance()[net.zkbtc] == 500

        @pytest.mark.grail_network(simulate=True)
        def test_no_network_can_run_it(net):
            net.reorg(1)
    """)
    result = run_tests(pytester, "quick")
    result.assert_outcomes(passed=2, skipped=2, failed=2)
    result.stdout.fnmatch_lines(["2 tests *simulate=True*", "FAILED *test_no_network_can_run_it*"])


def test_a_marker_keeps_a_test_out_of_a_simulation(pytester):
    pytester.makepyfile("""
        import pytest

        pytestmark = pytest.mark.grail_network(simulate=False)

        def test_net(net):
            assert False

        def test_module_net(module_net):
            assert False
    """)
    run_tests(pytester, "simulate").assert_outcomes(skipped=2)
