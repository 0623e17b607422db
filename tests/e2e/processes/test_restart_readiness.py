"""After `restart`, a devnet's operators sign at once, wherever a quorum is possible."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

import grail
from grail_devnet import Devnet
from grail_devnet.network import fault_controls

pytestmark = [pytest.mark.devnet, pytest.mark.usefixtures("state")]

PAGE = Path(__file__).resolve().parents[3] / "docs/how-to/testing.md"


@pytest.fixture
def timeouts(monkeypatch):
    """The operators for which a restart has waited in vain."""
    names = []
    wait_for_signers = fault_controls.wait_for_signers

    async def record_timeouts(*args):
        names.extend(await wait_for_signers(*args))

    monkeypatch.setattr(fault_controls, "wait_for_signers", record_timeouts)
    return names


def test_operators_that_restart_one_by_one_sign_at_once(timeouts):
    with (
        Devnet(operators=2, quorum=2, progress=str) as devnet,
        grail.connect(devnet.name, progress=False, funds=1_000_000) as net,
    ):
        alice = net.wallet("alice")
        deposit = alice.deposit(100_000)
        net.mine(6)
        devnet.kill("operator-01")
        devnet.kill("operator-02")
        devnet.restart("operator-01")
        devnet.restart("operator-02")
        assert net.operators().available == 2
        assert alice.peg_in(deposit).signers == 2

        devnet.partition(["operator-01"])
        devnet.kill("operator-01")
        devnet.restart("operator-01")
    assert not timeouts


@pytest.mark.nightly
def test_an_operator_that_missed_a_roster_change_signs_at_once(timeouts):
    with (
        Devnet(operators=4, progress=str) as devnet,
        grail.connect(devnet.name, progress=False, funds=1_000_000) as net,
    ):
        alice = net.wallet("alice")
        first, second = alice.deposit(100_000), alice.deposit(200_000)
        net.mine(6)
        alice.peg_in(first)  # loads the prover, so that the second call is quick
        net.mine()
        devnet.kill("operator-04")
        with pytest.raises(grail.errors.InvalidInput) as caught:
            devnet.change_roster(add=1)
        assert "quorum=4" in caught.value.hint
        devnet.change_roster(add=1, remove=["operator-02"])
        devnet.restart("operator-04")
        devnet.kill("operator-01")
        assert devnet.health().status == "degraded"
        assert alice.peg_in(second).signers == 3
    assert not timeouts


@pytest.mark.nightly
def test_a_restart_before_the_deploy_waits_for_no_roster(timeouts):
    with Devnet(operators=1, quorum=1, deploy=False, progress=str) as devnet:
        devnet.kill("operator-01/host")
        devnet.restart("operator-01")
    assert not timeouts


@pytest.mark.nightly
def test_the_manuals_pytest_examples_pass_on_a_devnet(tmp_path):
    examples = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)
    for number, example in enumerate(examples):
        (tmp_path / f"test_example_{number}.py").write_text(example)
    command = [sys.executable, "-m", "pytest", "--grail-network=devnet"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout
    assert "skipped" not in result.stdout
