"""Scripts and tests use one small devnet, see it fail, and follow the hints."""

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from drivers import shell

import grail
from grail.errors import QuorumNotReached, Unavailable
from grail_devnet import Devnet
from grail_devnet import devnet as devnet_module

pytestmark = pytest.mark.devnet
pytest_plugins = ["pytester"]

GUEST_TESTS = """
import pytest

@pytest.mark.parametrize("round", range(2))
def test_new_wallets(net, round):
    assert net.wallets() == []
    net.wallet("alice").pay(50_000, net.wallet("guest"))

@pytest.mark.grail_network(operators=1, automine=True)
def test_this_roster(net):
    assert net.tx_status(net.wallet("alice").deposit(50_000)).state == "confirmed"

@pytest.mark.grail_network(mint=True)
def test_mints(net):
    alice = net.wallet("alice")
    net.mint(net.zkbtc, 5_000, alice)
    assert alice.balance(net.zkbtc) == 5_000

@pytest.mark.grail_network(operators=4)
def test_another_roster(net):
    pass

@pytest.mark.parametrize("call", ["undo().__enter__()", "reorg()", "network"])
def test_disturbs_others(net, call):
    eval(f"net.{call}")

def test_second_connection(net):
    with net.connect() as second:
        second.reorg()

def test_kill(operators):
    operators.kill("operator-01")

def test_fails(net):
    net.wallet("alice")
    assert False
"""


@pytest.fixture(scope="module")
def net(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("s")))
        with (
            Devnet("lab", operators=1, quorum=1, progress=str),
            grail.connect("lab", progress=False, funds=2_000_000) as connection,
        ):
            yield connection


def check_health(*options):
    result = shell.grail("devnet", "health", "--json", *options)
    return result.returncode, json.loads(result.stdout)


def follow_command(hint):
    command = re.search(r"grail ((?:devnet|address) [^`]*)", hint)[1]
    assert shell.grail(*shlex.split(command)).returncode == 0


def test_a_script_finds_the_node_and_all_logs(net):
    code, verdict = check_health("--wait", "60")
    assert (code, verdict["operators"]) == (0, {"operator-01": "can sign"})
    cookie = net.session.file.node_cookie
    assert shell.told("devnet", "status")["node"]["cookie_file"] == str(cookie)
    variables = shell.grail("devnet", "health", "--env").stdout
    assert shlex.split(variables) == [
        f"GRAIL_RPC_URL={net.session.file.node_url}",
        f"GRAIL_RPC_COOKIE_FILE={cookie}",
    ]
    logs = shell.grail("devnet", "logs", "--lines", "10000").stdout
    assert {f"== {each.name} ==" for each in net.network.processes()} <= set(logs.splitlines())
    for secret in (cookie.read_text().partition(":")[2], net.session.file.token):
        assert secret not in logs + json.dumps(verdict)


def test_the_faucet_says_how_to_create_a_wallet(net):
    follow_command(shell.grail("devnet", "faucet", "newcomer").stderr)
    shell.told("devnet", "faucet", "newcomer", "5000")
    assert net.existing("newcomer").balance().sats == 5_000


def test_pytest_only_adds_to_a_running_devnet(net, pytester):
    devnet = net.network
    before = net.wallet("alice").balance().sats, len(net.wallets()), devnet.processes()
    pytester.makepyfile(GUEST_TESTS)
    options = ("-p", "grail_devnet.pytest_plugin", "--grail-keep-failed")
    result = pytester.runpytest_inprocess(*options, "--grail-network=lab")
    result.assert_outcomes(passed=4, skipped=6, failed=1)
    result.stdout.fnmatch_lines(["*faucet paid alice*"])
    result.stdout.no_fnmatch_line("*not available*")
    assert (net.wallet("alice").balance().sats, len(net.wallets()), devnet.processes()) == before
    assert [entry["name"] for entry in shell.told("devnet", "list")["devnets"]] == ["lab"]
    missing = pytester.runpytest_inprocess(*options, "--grail-network=missing")
    assert missing.ret == pytest.ExitCode.USAGE_ERROR


def test_a_dead_operator_is_named_by_health_status_and_errors(net):
    alice = net.wallet("alice")
    deposit = alice.deposit(100_000)
    net.mine(6)
    net.network.kill("operator-01")
    code, verdict = check_health("--wait", "1")
    assert (code, verdict["status"]) == (1, "unhealthy")
    status = shell.grail("devnet", "status")
    assert (status.returncode, status.stdout.split(":")[0]) == (0, "unhealthy")
    with pytest.raises(QuorumNotReached) as caught:
        alice.peg_in(deposit)
    assert 'restart("operator-01")' in verdict["hint"]
    assert verdict["hint"] in caught.value.hint
    net.network.restart("operator-01")
    assert check_health()[0] == 0
    assert alice.peg_in(deposit).signers == 1


def test_a_paused_node_is_named_by_health_and_errors(net):
    net.network.pause("bitcoind")
    try:
        hint = net.network.health().hint
        with pytest.raises(Unavailable) as caught:
            net.portal.call(net.session.node.call, "getblockcount", patience=0.1)
        assert hint in caught.value.hint
        follow_command(hint)
        assert net.network.health().can_sign
    finally:
        net.network.resume("bitcoind")


def test_mining_goes_on_after_the_same_block_was_invalidated(net):
    node = net.network.node
    height = net.travel(200)  # from now on, a block's time does not depend on the clock
    for mine in (net.mine, net.network.mine):
        node.invalidateblock(node.getbestblockhash())
        mine(2)
    assert net.height == height + 2


def test_a_devnet_stays_its_programs_own_after_ctrl_c_in_a_revert(net, monkeypatch):
    """The last test: it deletes the devnet."""
    devnet = net.network
    before = net.snapshot()
    net.mine()

    def interrupt_revert():
        async def interrupt(*_):
            raise KeyboardInterrupt

        with monkeypatch.context() as patch:
            patch.setattr(devnet_module, "resume", interrupt)
            with pytest.raises(KeyboardInterrupt):
                net.revert(before)

    interrupt_revert()
    with pytest.raises(Unavailable) as caught:
        net.mine()
    assert "net.revert" in caught.value.hint
    net.revert(before)
    assert (net.height, devnet.folder.find_manager().pid) == (before.height, os.getpid())
    interrupt_revert()
    devnet.down()
    assert not devnet.folder.path.exists()


@pytest.mark.nightly
@pytest.mark.usefixtures("state")
def test_the_script_of_the_guide_passes_and_leaves_only_its_log(tmp_path):
    guide = (Path(__file__).resolve().parents[3] / "docs/how-to/testing.md").read_text()
    section = guide.partition("### Share one devnet between steps")[2]
    script = section.split("```console\n")[1].split("```")[0]
    (tmp_path / "test_it.py").write_text("def test_it(net):\n    net.wallet('alice')\n")
    env = os.environ | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
    result = subprocess.run(
        ["bash", "-c", script], cwd=tmp_path, env=env, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    assert "== operator-04/enclave ==" in (tmp_path / "devnet.log").read_text()
    assert shell.told("devnet", "list")["devnets"] == []
