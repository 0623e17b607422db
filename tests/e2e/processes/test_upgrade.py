"""A newer version continues a network that an older one made, and moves it to its own enclave."""

from __future__ import annotations

import json
import os
import shutil
from importlib import import_module
from pathlib import Path

import pytest
from drivers.shell import grail, told

import grail_enclave
from grail.connection.connection import connect
from grail.errors import Unavailable
from grail.storage.network_file import find
from grail_devnet.aws.kms_keys import KmsKey
from grail_devnet.devnet import Devnet
from grail_devnet.image.changed import copy_with_change
from grail_devnet.network.impostor import CHANGED
from grail_devnet.network.restart import format_upgrade_advice
from grail_devnet.network.upgrade import Upgrade

pytestmark = [pytest.mark.devnet, pytest.mark.usefixtures("state")]


def newer(folder: Path) -> str:
    """The path of modules where another version of the enclave is installed."""
    package = Path(grail_enclave.__file__).parent
    shutil.copytree(package, folder / package.name, ignore=shutil.ignore_patterns("__pycache__"))
    with (folder / package.name / "group" / "signer.py").open("a") as file:
        file.write("\n# a newer version\n")
    return os.pathsep.join(filter(None, (str(folder), os.environ.get("PYTHONPATH", ""))))


def test_K12_a_stored_network_moves_to_the_build_of_a_newer_version(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """First it goes on with the build that it was made with: nobody accepted another one yet."""
    with Devnet("old", operators=1, quorum=1, progress=str) as net:
        with connect(net.file, progress=False) as client:
            alice = client.wallet("alice")
            client.faucet(alice, 1_000_000)
            deposit = alice.deposit(500_000)
            client.mine(6)
            alice.peg_in(deposit)
            client.mine()
            (before,) = client.roster.as_dict()["images"]
        key = net.file.operators[0].key
        net.stop()
    monkeypatch.setenv("PYTHONPATH", newer(tmp_path))
    assert told("devnet", "start", "--name", "old")["operators"][0]["key"] == str(key)
    assert not format_upgrade_advice(find("old"))  # this process still has the earlier version
    assert told("roster", "--network", "old")["images"] == [before]
    assert told("devnet", "upgrade", "--name", "old")["operators"][0]["key"] == str(key)
    (after,) = told("roster", "--network", "old")["images"]
    assert after != before
    assert "grail devnet upgrade --name old" in format_upgrade_advice(find("old"))
    assert "lock" not in format_upgrade_advice(find("old"))  # its locks expire
    done = grail("peg-out", "100000", "--wallet", "alice", "--network", "old", "--json")
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["txid"]
    assert grail("devnet", "down", "--name", "old").returncode == 0


def test_an_operator_that_left_the_roster_does_not_block_an_upgrade(tmp_path, monkeypatch):
    with Devnet("left", operators=4, quorum=3, progress=str) as net:
        net.change_roster(remove=["operator-02"], add=1, progress=str)
        net.stop()
    monkeypatch.setenv("PYTHONPATH", newer(tmp_path))
    try:
        told("devnet", "start", "--name", "left")
        (before,) = told("roster", "--network", "left")["images"]
        told("devnet", "upgrade", "--name", "left")
        (after,) = told("roster", "--network", "left")["images"]
        assert after != before
        retired = told("devnet", "retire", "operator-02", "--name", "left")["retired"]
        assert retired == ["operator-02"]
    finally:
        grail("devnet", "down", "--name", "left")


@pytest.mark.nightly
def test_an_operator_that_cannot_seal_under_the_next_key_goes_on_as_before() -> None:
    """Here its enclave refuses the key, because no quorum has accepted the key's second build."""
    with Devnet(operators=1, quorum=1, progress=str) as net:
        (operator,) = net.file.operators
        keys = KmsKey.load_operator_keys(net.folder.kms, operator.name)
        image = copy_with_change(net.folder.image, net.folder.build(2), CHANGED, b"# next\n")
        with pytest.raises(Unavailable):
            net._portal.call(Upgrade(net.file, net.backend, image).move, [operator])
        assert KmsKey.load_operator_keys(net.folder.kms, operator.name) == keys
        assert net._portal.call(net._make_roster_change().newest).keys == (operator.key,)


def test_a_devnet_without_zkbtc_is_not_stopped_for_an_upgrade():
    try:
        told("devnet", "up", "--name", "bare", "--operators", "1", "--no-deploy")
        manager = find("bare").manager
        assert grail("devnet", "upgrade", "--name", "bare").returncode == 2
        assert (find("bare").manager, find("bare").running) == (manager, True)
    finally:
        grail("devnet", "down", "--name", "bare")


def test_a_failed_upgrade_starts_a_running_devnet_again(monkeypatch):
    lifecycle = import_module("grail_devnet.cli.lifecycle")  # in its package, the name is a `Typer`
    run_manager = lifecycle.run_manager

    def fail_to_upgrade(name, *options, **display):
        if "--upgrade" in options:
            raise Unavailable("the quorum did not accept the build")
        run_manager(name, *options, **display)

    monkeypatch.setattr(lifecycle, "run_manager", fail_to_upgrade)
    try:
        told("devnet", "up", "--name", "kept", "--operators", "1")
        with pytest.raises(Unavailable):
            lifecycle.upgrade(name="kept")
        assert grail("devnet", "mine", "--name", "kept").returncode == 0
    finally:
        grail("devnet", "down", "--name", "kept")
