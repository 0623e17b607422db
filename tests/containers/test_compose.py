"""An exported network comes up by Docker Compose, with its keys and its chain."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest

import grail
from grail.errors import GrailError, QuorumNotReached
from grail.storage.network_file import load
from grail_devnet.devnet import Devnet
from grail_devnet.export.files import export_devnet
from grail_devnet.export.plan import ExportTarget

pytestmark = pytest.mark.containers


@pytest.mark.usefixtures("image")
def test_the_same_network_comes_up_elsewhere(compose: list[str], tmp_path: Path) -> None:
    with Devnet(operators=4, quorum=3, progress=print) as devnet:
        with grail.connect(devnet.name) as net:
            alice = net.wallet("alice")
            net.faucet(alice, 2_000_000)
            deposit = alice.deposit(1_000_000)
            net.mine(6)
        devnet.stop()
    out = tmp_path / "moved"
    _file, steps = export_devnet(devnet.folder, out, "compose", ExportTarget())
    for step in steps[:2]:
        subprocess.run(step.split(), cwd=out, check=True)
    try:
        subprocess.run([*compose, "up", "--detach", "--wait"], cwd=out, check=True)
        with grail.connect(load(out / "seed" / "lab")) as net:
            alice = net.wallet("alice")
            while alice.deposits():
                try:
                    alice.peg_in(deposit)
                except QuorumNotReached as exc:  # they hear of each other after some seconds
                    print(exc)
            net.mine()
        listed = subprocess.run(
            [*compose, "ps", "--format", "json"], cwd=out, check=True, capture_output=True
        )
        states = [json.loads(line)["Health"] for line in listed.stdout.splitlines()]
        assert states.count("healthy") == 3 + 2 * 4  # an enclave has no check of its own
    except (GrailError, subprocess.CalledProcessError):
        subprocess.run([*compose, "ps", "--all"], cwd=out, check=False)
        subprocess.run([*compose, "logs", "--tail=5"], cwd=out, check=False)
        raise
    finally:
        subprocess.run([*compose, "down", "--volumes", "--rmi=all"], cwd=out, check=True)
        Devnet.start(devnet.name).down()
