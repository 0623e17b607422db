"""Operators as containers do the main job, stand every fault, and leave nothing behind."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

import grail
from grail.errors import GrailError, QuorumNotReached
from grail_devnet.backend.processes import Process
from grail_devnet.devnet import Devnet

pytestmark = pytest.mark.containers

Left = Callable[[Path], list[str]]


def status_of(process: Process) -> dict[str, str]:
    """What the kernel says of a process."""
    lines = Path(f"/proc/{process.pid}/status").read_text().splitlines()
    return {key: value.strip() for key, _, value in (line.partition(":") for line in lines)}


def check_enclave(devnet: Devnet, name: str) -> None:
    """Nothing but the measured image, no network, no rights, filtered, limited."""
    (process,) = devnet.backend.find_processes(f"{name}/enclave")
    found = status_of(process)
    assert int(found["CapEff"], 16) == int(found["CapBnd"], 16) == 0
    assert (found["NoNewPrivs"], found["Seccomp"]) == ("1", "2")
    root = Path(f"/proc/{process.pid}")
    devices = (root / "net/dev").read_text().splitlines()[2:]
    assert [line.partition(":")[0].strip() for line in devices] == ["lo"]
    (container,) = devnet.backend.client.containers.list(
        filters={"label": [f"grail.name={name}/enclave", f"grail.network={devnet.file.folder}"]}
    )
    own = container.attrs["HostConfig"]
    assert own["ReadonlyRootfs"]
    assert own["PidsLimit"] > 0
    assert own["Memory"] > 0
    places = {each["Destination"]: each["RW"] for each in container.attrs["Mounts"]}
    assert places == {"/image": False, "/config": False, "/module": False, "/run": True}
    listed = container.client.images.get("grail-empty").attrs
    assert listed["Size"] == 0


@pytest.mark.usefixtures("image")
def test_the_main_job_and_every_fault(left: Left) -> None:
    with Devnet(operators=4, quorum=3, containers=True, progress=print) as devnet:
        folder = devnet.file.folder
        assert len(left(folder)) == 11  # a node, the modules, two for each operator, a network
        check_enclave(devnet, "operator-02")
        with grail.connect(devnet.name) as net:
            alice, bob = net.wallet("alice"), net.wallet("bob")
            net.faucet(alice, 5_000_000)
            net.faucet(bob, 1_000_000)

            def peg_in() -> None:
                deposit, deadline = alice.deposit(100_000), time.monotonic() + 120
                net.mine(6)
                while alice.deposits():  # others hear after a moment of who came back
                    assert time.monotonic() < deadline
                    with suppress(QuorumNotReached):
                        alice.peg_in(deposit)
                net.mine()

            peg_in()
            alice.transfer(net.zkbtc, 20_000, bob)
            net.mine()
            bob.peg_out(10_000)
            net.mine()

            for fault in (devnet.pause, devnet.cut):
                fault("operator-03")
                assert any(each.paused for each in devnet.backend.find_processes("operator-03"))
                peg_in()
                devnet.resume("operator-03")
            devnet.partition(["operator-01"])
            peg_in()
            devnet.heal()

            devnet.kill("operator-04")
            assert devnet.backend.get_exit_code("operator-04/enclave") == -signal.SIGKILL
            peg_in()
            devnet.restart("operator-04")
            devnet.kill("operator-01")  # so the one that came back has to sign
            peg_in()
            devnet.restart("operator-01")
            devnet.kill("nsm")
            devnet.restart("nsm")
            devnet.kill("bitcoind")
            with pytest.raises(GrailError):
                net.mine()
            devnet.restart("bitcoind")
            peg_in()
            assert "ready" in devnet.logs("operator-02/enclave")
        devnet.stop()
    assert left(folder) == []
    again = Devnet.start(devnet.name)
    try:
        assert len(left(folder)) == 11
        with grail.connect(devnet.name) as net:
            net.wallet("bob").peg_out(5_000)  # by the keys that the operators had
    finally:
        again.down()
    assert left(folder) == []
    assert not folder.exists()


@pytest.mark.usefixtures("image")
def test_D18_kill_9_of_the_starter_leaves_nothing(left: Left) -> None:
    """Also with a paused operator, which hears nothing any more."""
    code = """
import json, time
from grail_devnet.devnet import Devnet
devnet = Devnet(operators=1, quorum=1, deploy=False, containers=True, progress=lambda _: None)
devnet.pause("operator-01")
print(json.dumps(str(devnet.file.folder)), flush=True)
time.sleep(600)
"""
    with subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, text=True) as one:
        assert one.stdout is not None
        folder = Path(json.loads(one.stdout.readline()))
        assert len(left(folder)) == 5
        one.kill()
    begun = time.monotonic()
    while left(folder):
        assert time.monotonic() - begun < 60, left(folder)
        time.sleep(0.2)
    print(f"nothing is left after {time.monotonic() - begun:.1f} s")


@pytest.mark.nightly
@pytest.mark.usefixtures("image")
def test_a_swap_outlives_one_of_sixteen_operators() -> None:
    """In three zones; it is killed while its vote or its share is on the way."""
    with (
        Devnet(zones=3, containers=True, progress=print) as devnet,
        grail.connect(devnet.name) as net,
    ):
        alice = net.wallet("alice")
        net.faucet(alice, 5_000_000)
        deposit = alice.deposit(1_000_000)
        net.mine(6)
        alice.peg_in(deposit)
        net.mine()
        token = alice.issue(1_000_000).token
        pool = alice.create_pool(net.zkbtc, 100_000, token, 500_000).pool
        net.mine()
        with ThreadPoolExecutor(1) as other:
            swapping = other.submit(alice.swap, pool, net.zkbtc, 10_000)
            time.sleep(1)
            devnet.kill("operator-07")
            assert swapping.result().amount_out > 0


@pytest.mark.usefixtures("image")
def test_K8_an_operator_outlives_the_loss_of_a_zone(left: Left) -> None:
    with Devnet(
        operators=1, quorum=1, replicas=2, zones=2, containers=True, progress=print
    ) as devnet:
        folder = devnet.file.folder
        with grail.connect(devnet.name) as net:
            alice = net.wallet("alice")
            net.faucet(alice, 1_000_000)
            deposit, deadline = alice.deposit(500_000), time.monotonic() + 120
            net.mine(6)
            devnet.kill_zone("zone-a")
            while alice.deposits():
                assert time.monotonic() < deadline
                with suppress(GrailError):
                    alice.peg_in(deposit)
    assert left(folder) == []
