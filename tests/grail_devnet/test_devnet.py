"""A running network as other programs of its owner see it, and part it."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from fakes.made_chain import MadeChain

from grail.bitcoin.network import REGTEST, Network
from grail.errors import Unavailable
from grail.protocol.requests.configuration import Configuration
from grail.quorum.transport import Host
from grail.storage.devnet_processes import PROCESSES_FILE as PROCESSES
from grail.storage.network_file import NetworkFile, Operator, start_time
from grail.storage.private_files import ensure_private_folder
from grail.types import OutPoint, Txid, XOnlyKey
from grail_devnet.devnet import Devnet
from grail_devnet.network import handle
from grail_host.runtime.peers import PartitionFile

NAMES = [f"operator-{number:02}" for number in range(1, 7)]


def operator(number: int, folder: Path) -> Operator:
    """One that nobody asks anything."""
    key, url = XOnlyKey(bytes([number]) * 32), f"http://127.0.0.1:{number}"
    return Operator(NAMES[number - 1], key, url, folder / "socket")


@pytest.fixture
def net(tmp_path: Path) -> Iterator[Devnet]:
    """Six operators on file, of a network whose manager is another process."""
    folder = ensure_private_folder(tmp_path / "net")
    ensure_private_folder(folder / "hosts")
    network = Network(REGTEST, OutPoint(Txid(bytes(32)), 0))
    configuration = folder / "configuration.json"
    configuration.write_text(Configuration(network, MadeChain().pinned, bytes(32)).to_json())
    operators = tuple(operator(number, folder) for number in range(1, 7))
    manager = subprocess.Popen(["sleep", "60"])
    try:
        started = start_time(manager.pid) or 0
        NetworkFile(
            "one",
            folder,
            "regtest",
            "http://127.0.0.1:9",
            folder / "cookie",
            configuration,
            operators,
            (manager.pid, started),
            "token",
        ).save()
        with Devnet.attach(folder=folder) as attached:
            yield attached
    finally:
        manager.kill()
        manager.wait()


def reached(net: Devnet, name: str) -> set[str]:
    """The operators that one's host reaches."""
    cut, found = PartitionFile(net.folder.cut(name)), set()
    for other in net.file.operators:
        try:
            cut.check_reachable(Host(other.url, ""))
        except Unavailable:
            continue
        found.add(other.name)
    return found


def test_operators_reach_each_other_within_their_group_alone(net: Devnet) -> None:
    groups = [set(NAMES[:2]), set(NAMES[2:4]), set(NAMES[4:])]
    net.partition(*groups[:2])
    for group in groups:
        for name in group:
            assert reached(net, name) == group
    net.heal()
    assert all(reached(net, name) == set(NAMES) for name in NAMES)


def test_what_the_manager_started_again_is_alive_for_who_asked_it(
    net: Devnet, monkeypatch: pytest.MonkeyPatch
) -> None:
    def started(*_: object) -> None:
        """What the manager does when it is asked: this process stands for the node."""
        log = str(ensure_private_folder(net.file.folder / "logs") / "bitcoind.log")
        node = {"name": "bitcoind/bitcoind", "pid": os.getpid(), "log": log}
        listed = json.dumps([{**node, "started": start_time(os.getpid())}])
        (net.file.folder / PROCESSES).write_text(listed)

    monkeypatch.setattr(handle, "ask_manager", started)
    assert net.processes() == []
    net.restart("bitcoind")
    assert [(each.name, each.alive) for each in net.processes()] == [("bitcoind/bitcoind", True)]


def test_an_attached_devnet_sees_what_another_program_restarted(net: Devnet) -> None:
    log = str(ensure_private_folder(net.file.folder / "logs") / "operator.log")
    for started, expected in ((0, "down"), (start_time(os.getpid()), "active")):
        processes = [
            {"name": f"operator-01/{part}", "pid": os.getpid(), "started": started, "log": log}
            for part in ("enclave", "host")
        ]
        (net.file.folder / PROCESSES).write_text(json.dumps(processes))
        [replica] = net.replicas()["operator-01"]
        assert replica.state == expected
